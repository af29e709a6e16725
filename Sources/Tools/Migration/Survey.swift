internal import RDB
internal import ToolSupport

/// What some RDB files contain, found by reading them completely before anything is written.
struct Survey {
    /// What a node needs for a key beside its name and value, in bytes.
    private static let keyOverhead = 80

    private var types: [String: (keys: Int, bytes: Int)] = [:]
    private var expiringCount = 0
    private var libraryCount = 0
    /// See `RDBReader.searchNames`.
    private(set) var searchNames: Set<[UInt8]> = []
    /// By reason.
    private var unsupported: [String: (keys: Int, example: String)] = [:]

    var keyCount: Int { types.values.reduce(0) { $0 + $1.keys } }
    /// About the memory of one copy.
    var bytes: Int { types.values.reduce(0) { $0 + $1.bytes } }

    /// Reads a file. Returns the database in which a replication stream behind it begins.
    @discardableResult
    mutating func add(_ file: MappedFile, named name: String) throws -> Int {
        var progress = ProgressLine()
        defer { progress.end() }
        do {
            return try file.withBytes { bytes in
                var reader = try RDBReader(bytes)
                var count = 0
                while let record = try reader.next(in: bytes) {
                    add(record)
                    count += 1
                    if count % 1024 == 0 {
                        progress.show(reader.offset, of: bytes.count, "checking \(name)")
                    }
                }
                try reader.verifyEnd(of: bytes)
                searchNames.formUnion(reader.searchNames)
                return reader.streamDatabase
            }
        } catch {
            throw ImportTarget.Refusal(
                description: "nothing was written: \(name) cannot be imported: \(error)")
        }
    }

    private mutating func add(_ record: RDBReader.Record) {
        switch record {
        case .library: libraryCount += 1
        case .unsupported(let name, let reason):
            unsupported[reason, default: (0, String(decoding: name.prefix(80), as: UTF8.self))]
                .keys += 1
        case .key(let key):
            let type = key.value.typeName
            let (keys, bytes) = types[type] ?? (0, 0)
            types[type] = (
                keys + 1, bytes + Self.keyOverhead + key.name.count + key.value.logicalBytes
            )
            if key.expiry != nil { expiringCount += 1 }
        }
    }

    private var unsupportedLines: [String] {
        unsupported.sorted { $0.key < $1.key }.map {
            "  \($1.keys) of \($0), such as '\($1.example)'"
        }
    }

    /// Throws if there are keys that Skein cannot hold.
    func check(skipsUnsupported: Bool) throws {
        guard !unsupported.isEmpty, !skipsUnsupported else { return }
        let lines =
            ["nothing was written: Skein cannot hold these keys:"] + unsupportedLines + [
                "Pass --skip-unsupported to import the others."
            ]
        throw ImportTarget.Refusal(description: lines.joined(separator: "\n"))
    }

    /// Prints the summary by type.
    func print() {
        func row(_ type: String, _ keys: String, _ memory: String) {
            func blanks(_ count: Int) -> String { String(repeating: " ", count: max(1, count)) }
            say(
                type + blanks(20 - type.count - keys.count) + keys + blanks(14 - memory.count)
                    + memory)
        }
        row("type", "keys", "memory")
        for (type, sum) in types.sorted(by: { $0.key < $1.key }) {
            row(type, "\(sum.keys)", "\(FileSize(sum.bytes))")
        }
        row("total", "\(keyCount)", "\(FileSize(bytes))")
        say("with an expiry: \(expiringCount); function libraries: \(libraryCount)")
        if !unsupported.isEmpty { say((["left out:"] + unsupportedLines).joined(separator: "\n")) }
    }
}
