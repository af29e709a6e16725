import ArgumentParser
internal import DataFiles
import Glibc
import JSONCoding
internal import ToolSupport

/// `skein secret`
struct Secret: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Creates and rotates the keys in cluster-secret-file or encryption-key-file.",
        discussion: """
            A node uses the first key in the file, and accepts all of them. To rotate the cluster \
            secret, run add, promote and retire in this order. After each step, copy the file to \
            all nodes, and wait until every node has logged credentials-reloaded.
            """,
        subcommands: [New.self, Add.self, Promote.self, Retire.self])

    struct New: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Writes a new file with one random key.")

        @Argument(
            help: "The file, which must not exist. Without it, the key is printed.",
            transform: localPath)
        var file: String?

        @OptionGroup var output: Output

        func run() throws {
            guard let file else {
                let text = KeyFile().text
                return Output.result(["contents": .string(text)]) { [String(text.dropLast())] }
            }
            guard access(file, F_OK) != 0 else {
                throw ConnectionError("\(file) exists; 'skein secret add' begins a rotation")
            }
            try save(KeyFile(), to: file)
        }
    }

    struct Add: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Adds a new key, which is accepted but not used yet.")

        @Argument(transform: localPath) var file: String

        @OptionGroup var output: Output

        func run() throws {
            var keys = try KeyFile(reading: file)
            guard keys.add() else {
                throw ConnectionError("\(file) is full; run 'skein secret retire' first")
            }
            try save(keys, to: file)
        }
    }

    struct Promote: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Makes the last key the active one. The others are still accepted.")

        @Argument(transform: localPath) var file: String

        @OptionGroup var output: Output

        func run() throws {
            var keys = try KeyFile(reading: file)
            keys.promote()
            try save(keys, to: file)
        }
    }

    struct Retire: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Removes all keys but the one in use.",
            discussion: """
                Refuses if a node's data directory or archive cannot be opened with the remaining \
                key. It checks the nodes that use the file and that either run on this machine or \
                have a .conf file next to it or in /etc/skein. If it finds no node, or a node is \
                stopped, it saves the old keys in FILE.before-FINGERPRINT. Keep a copy of the old \
                keys for as long as full backups need them.
                """)

        @Argument(transform: localPath) var file: String

        @Option(help: "Also check the node with this configuration file.", transform: localPath)
        var config: [String] = []

        @Flag(help: "Skip the checks, and do not save the old keys.")
        var force = false

        @OptionGroup(title: "Authentication, to ask a running node for its archive") var login:
            Login
        @OptionGroup var output: Output

        func run() throws {
            var keys = try KeyFile(reading: file)
            let previous = keys
            keys.retire()
            if keys != previous, !force {
                let users = try KeyUser.all(of: file, configurations: config)
                do { for user in users { try user.check(remaining: keys, login) } } catch {
                    throw Output.failure(
                        "no key was removed: \(error). --force removes them anyway")
                }
                // Only a running node knows which archive CONFIG SET has named.
                if users.isEmpty || !users.allSatisfy(\.isRunning) {
                    let copy =
                        "\(file).before-\(KeyFile.fingerprint(of: Array(previous.keys.joined())))"
                    try previous.write(to: copy)
                    complain(
                        "note: not all users of the file could be checked, so the old keys are saved in \(copy). Delete it once all nodes are healthy with the new file"
                    )
                }
            }
            try save(keys, to: file)
        }
    }

    private static func save(_ keys: KeyFile, to file: String) throws {
        try keys.write(to: file)
        let fingerprints = keys.keys.map { KeyFile.fingerprint(of: $0) }
        Output.result(["file": .string(file), "fingerprints": JSON(fingerprints)]) {
            fingerprints.enumerated().map {
                "\(file): key \($1) is \($0 == 0 ? "in use" : "accepted")"
            }
        }
    }
}
