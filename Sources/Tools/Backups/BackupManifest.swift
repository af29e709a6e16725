internal import Bytes
internal import DataFiles
internal import Raft
public import Snapshot

/// The file `manifest` of a backup: what the backup holds, and as of when. It is written last, so a
/// folder without it is not a backup.
///
///     skein-backup 1
///     cluster id=59c0...e1 version=1
///     taken from=10.0.0.2:6379 began=2026-12-18T01:00:00Z ended=2026-12-18T01:02:10Z
///     group 0 slots=- time=- index=14 term=3 keys=0 bytes=301 checksum=7b0c11aa file=g0-...snap
///     group 1 slots=0-16383 time=2026-12-18T01:00:04.120Z index=88123 term=3 keys=91822 ...
///     end 5f3a90c2
///
/// A group's file holds the state after entry `index` of its log; `time` is the log time of that
/// entry. `checksum` is the checksum of the contents in the file's own footer (`SnapshotFormat`),
/// so that files of two backups cannot be mixed up. `end` is a CRC-32C of all lines before it.
/// Lines that begin with # are comments.
///
/// The format leaves space for extensions: a point in time common to all groups would be a new field
/// of `taken`, archived log a new kind of line. A program ignores fields that it does not know, but
/// refuses a backup with unknown kinds of lines, because it would restore something else than
/// intended.
public struct BackupManifest: Equatable, Sendable {
    public struct Group: Equatable, Sendable {
        public var id: SnapshotID
        /// `0-16383`; nil for the system group.
        public var slots: String?
        /// Milliseconds since 1970; 0 if no entry of the group's log had a time yet.
        public var logTime: Int64
        public var keys: Int
        public var fileBytes: Int
        public var checksum: UInt32
    }

    public static let fileName = "manifest"
    private static let title = "skein-backup "
    private static let format = 1

    public var cluster: String
    public var clusterVersion: UInt32
    public var source: String
    /// Seconds since 1970, by the clock of the machine that took the backup.
    public var began: Int64
    public var ended: Int64
    /// The system group first.
    public var groups: [Group]
    /// The operator has confirmed that it may be much smaller than earlier backups: `shrinkage=accepted` in the line `taken`.
    public var acceptsShrinkage = false
    /// Its place among the backups of its directory, in seconds since 1970, if that is not the time in its name. Set if an
    /// earlier backup is dated later, because a clock was wrong: `order=` in the line `taken`.
    public var order: Int64?

    public var fileBytes: Int { groups.reduce(0) { $0 + $1.fileBytes } }
    public var keys: Int { groups.reduce(0) { $0 + $1.keys } }

    public var text: String {
        var lines = [
            Self.title + "\(Self.format)",
            "# Restore it with 'skein restore', check it with 'skein backup verify'.",
            "# Each group is whole as of its own time.",
            "cluster id=\(cluster) version=\(clusterVersion)",
            "taken from=\(source) began=\(UTCTime.text(seconds: began)) ended=\(UTCTime.text(seconds: ended))"
                + (acceptsShrinkage ? " shrinkage=accepted" : "")
                + (order.map { " order=\(UTCTime.text(seconds: $0))" } ?? ""),
        ]
        for group in groups {
            let time = group.logTime > 0 ? UTCTime.text(milliseconds: group.logTime) : "-"
            lines.append(
                "group \(group.id.group.raw) slots=\(group.slots ?? "-") time=\(time) index=\(group.id.index) term=\(group.id.term) keys=\(group.keys) bytes=\(group.fileBytes) checksum=\(IntegerText.hexadecimal(group.checksum)) file=\(group.id.fileName)"
            )
        }
        let body = lines.joined(separator: "\n") + "\n"
        return body + "end \(IntegerText.hexadecimal(CRC32C.checksum(Array(body.utf8).span)))\n"
    }
}

/// Why a manifest cannot be used.
struct ManifestError: Error, CustomStringConvertible {
    let description: String
    init(_ description: String) { self.description = description }
}

extension BackupManifest {
    /// Parses a manifest; throws if anything differs from how it was written.
    init(_ text: String) throws(ManifestError) {
        var lines = text.split(separator: "\n", omittingEmptySubsequences: false)
        guard let title = lines.first, title.hasPrefix(Self.title) else {
            throw ManifestError("it is not a backup manifest")
        }
        guard title.dropFirst(Self.title.count) == "\(Self.format)" else {
            throw ManifestError("\(title): it was written by a newer version of Skein")
        }
        guard lines.popLast() == "", let end = lines.popLast(), end.hasPrefix("end ") else {
            throw ManifestError("it is truncated")
        }
        let body = lines.joined(separator: "\n") + "\n"
        guard end.dropFirst(4) == IntegerText.hexadecimal(CRC32C.checksum(Array(body.utf8).span))
        else {
            throw ManifestError("its checksum is wrong")
        }
        cluster = ""
        clusterVersion = 0
        source = ""
        began = 0
        ended = 0
        groups = []
        for line in lines.dropFirst() where !line.hasPrefix("#") {
            let fields = Fields(line)
            switch fields.kind {
            case "cluster":
                cluster = try fields.text("id")
                clusterVersion = try fields.number("version")
            case "taken":
                source = try fields.text("from")
                began = try fields.time("began") / 1000
                ended = try fields.time("ended") / 1000
                acceptsShrinkage = fields.words.contains("shrinkage=accepted")
                if (try? fields.text("order")) != nil { order = try fields.time("order") / 1000 }
            case "group": groups.append(try Group(fields))
            default: throw ManifestError("it was written by a newer version of Skein: '\(line)'")
            }
        }
        guard groups.first?.id.group == .system else {
            throw ManifestError("it has no line for group 0")
        }
    }

    /// `kind [word] name=value name=value ...`
    fileprivate struct Fields {
        let words: [Substring]
        var kind: Substring { words.first ?? "" }

        init(_ line: Substring) { words = line.split(separator: " ") }

        func text(_ name: String) throws(ManifestError) -> String {
            guard let word = words.first(where: { $0.hasPrefix(name + "=") }) else {
                throw ManifestError("a line '\(kind)' lacks '\(name)'")
            }
            return String(word.dropFirst(name.count + 1))
        }

        func number<T: FixedWidthInteger>(_ name: String, radix: Int = 10) throws(ManifestError)
            -> T
        {
            let text = try text(name)
            guard let number = T(text, radix: radix) else {
                throw ManifestError("'\(name)=\(text)' is not a number")
            }
            return number
        }

        func time(_ name: String) throws(ManifestError) -> Int64 {
            let text = try text(name)
            guard text != "-" else { return 0 }
            guard let time = UTCTime.milliseconds(text) else {
                throw ManifestError("'\(name)=\(text)' is not a time")
            }
            return time
        }
    }
}

extension BackupManifest.Group {
    fileprivate init(_ fields: BackupManifest.Fields) throws(ManifestError) {
        let file = try fields.text("file")
        guard let id = SnapshotID(fileName: file), fields.words.count > 1,
            fields.words[1] == "\(id.group.raw)", try fields.number("index") == id.index,
            try fields.number("term") == id.term
        else { throw ManifestError("'\(file)' is not the file of its group") }
        self.id = id
        let slots = try fields.text("slots")
        self.slots = slots == "-" ? nil : slots
        logTime = try fields.time("time")
        keys = try fields.number("keys")
        fileBytes = try fields.number("bytes")
        checksum = try fields.number("checksum", radix: 16)
    }
}
