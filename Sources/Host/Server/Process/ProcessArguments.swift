internal import CSkein
internal import Directives
internal import Glibc

/// The process's command line arguments, without the program name.
public func processArguments() -> [String] {
    (1..<max(1, skein_argument_count())).compactMap {
        skein_argument($0).map(String.init(cString:))
    }
}

/// Overwrites the values of secret directives in the process's own arguments, which every user of the machine can list.
/// Call this after `processArguments`.
public func hideSecretArguments() {
    var isSecret = false
    for (position, word) in processArguments().enumerated() {
        var kept = 0
        if word.utf8.starts(with: "--".utf8) {
            let name = word.utf8.dropFirst(2).prefix { $0 != UInt8(ascii: "=") }
            isSecret = Directive.isSecret(String(decoding: name, as: UTF8.self))
            kept = name.count + 3
        }
        if isSecret { eraseProcessArgument(position, from: kept) }
    }
}

/// Whether all of them are UTF-8. `processArguments` repairs those that are not.
public func areProcessArgumentsText() -> Bool {
    (1..<max(1, skein_argument_count())).allSatisfy {
        skein_argument($0).flatMap { String(validatingCString: $0) } != nil
    }
}

/// Overwrites an argument, so that the process list no longer shows it.
///
/// - Parameters:
///   - position: its index in `processArguments()`, which returns the overwritten text from then on.
///   - start: how many bytes at its beginning are kept.
public func eraseProcessArgument(_ position: Int, from start: Int = 0) {
    guard let text = skein_argument(Int32(position + 1)), start < strlen(text) else { return }
    memset(
        UnsafeMutablePointer(mutating: text) + start, Int32(UInt8(ascii: "*")), strlen(text) - start
    )
}

/// The version and commit of this build, for `--version`.
public var buildVersion: String {
    BuildVersion.text.split(separator: " ")[1...2].joined(separator: " ")
}
