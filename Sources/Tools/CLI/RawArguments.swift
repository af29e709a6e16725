import ArgumentParser
internal import DataFiles
import Server

/// The process's arguments, before they are parsed.
enum RawArguments {
    /// The options with a value that redis-cli takes in front of its command.
    private static let leadingOptions: Set = [
        "-h", "--host", "-p", "--port", "-u", "--url", "--user", "-a", "--password",
        "--password-file", "--cacert", "--cert", "--key", "--sni", "-n", "--db", "-o", "--output",
    ]

    /// The options, and the directives in `skein config set`, that are followed by a password.
    private static let secretNames: Set = [
        "-a", "--password", "requirepass", "masterauth", "tls-key-file-pass",
    ]

    /// Moves options from in front of the subcommand to behind it, so that `skein -h HOST status` works as redis-cli does.
    static func normalized(_ words: [String]) -> [String] {
        // Also as in redis-cli. Anywhere else, a missing host is more likely a script's empty variable.
        if words == ["-h"] { return ["--help"] }
        var count = 0
        while count < words.count {
            let name = String(words[count].prefix { $0 != "=" })
            guard name == "--tls" || leadingOptions.contains(name) else { break }
            count += name == "--tls" || name != words[count] ? 1 : 2
        }
        guard count < words.count else { return words }
        var rest = Array(words[count...])
        // In front of the first option, because the last one may lack its value.
        let at = rest.firstIndex { $0.hasPrefix("-") } ?? rest.count
        rest.insert(contentsOf: words[..<count], at: at)
        return rest
    }

    /// Overwrites the arguments that contain passwords, so that other users no longer see them in the process list.
    static func hideSecrets(among words: [String]) {
        for (at, word) in words.enumerated() {
            let bytes = word.utf8
            let isSecret =
                at > 0 && secretNames.contains(words[at - 1].lowercased())
                || bytes.starts(with: "-a=".utf8) || bytes.starts(with: "--password=".utf8)
                // A URL with a login.
                || bytes.drop { $0 != UInt8(ascii: "/") }.contains(UInt8(ascii: "@"))
                    && isRemoteLocation(word)
            if isSecret { eraseProcessArgument(at) }
        }
    }
}

/// Parses a positive duration such as `90s`, `15m`, `2h` or `1d`.
func durationSeconds(_ text: String) -> Int? {
    guard let unit = ["s": 1, "m": 60, "h": 3600, "d": 86400][text.suffix(1)],
        let count = Int32(text.dropLast()), count > 0
    else { return nil }
    return Int(count) * unit
}
