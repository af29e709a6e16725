import ArgumentParser
internal import DataFiles
import Glibc
import JSONCoding
internal import ToolSupport

/// `skein secret`
struct Secret: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Makes and rotates the file of cluster-secret-file or encryption-key-file.",
        discussion: """
            A node uses the first key in the file, and accepts all. To rotate the cluster secret, run add, promote and retire \
            in this order. After each, copy the file to all nodes, and wait until all have logged credentials-reloaded.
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
            abstract: "Begins to use the last key. The others are still accepted.")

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
            abstract: "Removes all keys but the one in use.")

        @Argument(transform: localPath) var file: String

        @OptionGroup var output: Output

        func run() throws {
            var keys = try KeyFile(reading: file)
            keys.retire()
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
