internal import Bytes

/// Why a log cannot be used. The node refuses to start with such a log, or stops if an old entry
/// cannot be read. Nothing is retried.
public enum WALError: Error, Equatable, Sendable {
    /// What is damaged in the file.
    public enum Part: Equatable, Sendable {
        case segmentHeader
        /// The batch with this number, which was once durable.
        case batch(UInt64)
        /// A record in a batch with correct checksums: written wrongly, or by a newer version.
        case record(in: UInt64, StaticText)
        /// An entry that was read from the log long after it was written.
        case entry
    }

    /// Bytes at `position` that were durable are not what was written.
    case damaged(WALPosition, Part)
    /// A segment is missing between others, or the oldest one is.
    case missingSegment(UInt64)
    /// A whole segment that belongs elsewhere: it is from another log or from before a repair, or
    /// its number differs from its file name.
    case foreignSegment(UInt64, reason: StaticText)
    /// A segment of a format version that this build does not know.
    case unknownVersion(segment: UInt64, UInt32)
    /// The operating system cannot read the file; `errno` says why.
    case unreadable(WALPosition, errno: Int32)

    /// Whether bytes are missing or changed, as a failing disk causes it. False for a log that was
    /// written wrongly.
    var isOfDisk: Bool {
        switch self {
        case .damaged(_, .segmentHeader), .damaged(_, .batch), .unreadable: true
        default: false
        }
    }

    /// Whether other copies can replace what is lost. False where the operator can help better:
    /// files of another log or version, or a file without read permission.
    public var canBeRepaired: Bool {
        switch self {
        case .missingSegment: true
        // EIO: the disk itself says that the bytes are lost.
        case .unreadable(_, let errno): errno == 5
        default: isOfDisk
        }
    }

    /// A literal that can be compared.
    public struct StaticText: Equatable, Sendable, ExpressibleByStringLiteral {
        public var text: StaticString
        public init(stringLiteral text: StaticString) { self.text = text }
        public static func == (left: Self, right: Self) -> Bool {
            left.text.description == right.text.description
        }
    }
}

/// The file name of a segment.
public func segmentFileName(_ segment: UInt64) -> String {
    "wal-\(IntegerText.hexadecimal(segment)).log"
}

/// The segment that a file of this name holds; nil for other files.
public func segmentNumber(ofFile name: String) -> UInt64? {
    guard name.hasPrefix("wal-"), name.hasSuffix(".log"), name.utf8.count == 24,
        let number = UInt64(name.dropFirst(4).dropLast(4), radix: 16), number > 0,
        segmentFileName(number) == name
    else { return nil }
    return number
}

extension WALError: CustomStringConvertible {
    /// What is wrong, where, and what to do, in one line.
    public var description: String { "\(problem). \(advice)" }

    /// What is wrong, and where. Use it instead of `description` once the log has been repaired, when the advice no longer applies.
    public var problem: String {
        switch self {
        case .damaged(let position, let part):
            "\(segmentFileName(position.segment)) is damaged at offset \(position.offset): \(part.description)"
        case .missingSegment(let segment):
            "\(segmentFileName(segment)) is missing although the log needs it"
        case .foreignSegment(let segment, let reason):
            "\(segmentFileName(segment)) does not belong here: \(reason.text)"
        case .unknownVersion(let segment, let version):
            "\(segmentFileName(segment)) has format version \(version); this build reads version \(SegmentHeader.version)"
        case .unreadable(let position, let errno):
            "\(segmentFileName(position.segment)) cannot be read at offset \(position.offset) (errno \(errno))"
        }
    }

    private var advice: String {
        switch self {
        case .damaged: "It holds data that was acknowledged as durable. " + Self.replace
        case .missingSegment: "Put the file back if it was moved away. " + Self.replace
        case .foreignSegment:
            "Move this file away, and put back any file that it has replaced. " + Self.replace
        case .unknownVersion: "Start the version of the server that wrote it."
        case .unreadable: "Check the disk and the file's permissions."
        }
    }

    private static let replace =
        "A node with peers is repaired from them, or replaced: started with an empty directory under "
        + "a new identity. A node alone needs a copy of its directory from when it was stopped and "
        + "whole, and loses what came after. Never restore an older copy to a node with peers: a "
        + "node that forgets its votes can lose acknowledged writes."
}

extension WALError.Part {
    var description: String {
        switch self {
        case .segmentHeader: "the segment's header"
        case .batch(let number): "batch \(number)"
        case .record(let number, let what): "a record in batch \(number) (\(what.text))"
        case .entry: "a log entry"
        }
    }
}
