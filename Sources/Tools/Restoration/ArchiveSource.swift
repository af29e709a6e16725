public import ArchiveFormat
public import Archiver
public import Replay

/// Feeds a replay from an archive. Other threads fetch, verify and decrypt the next objects meanwhile.
public struct ArchiveSource: ReplaySource {
    /// Objects that are being fetched, or wait in memory.
    private static let readAheadMax = 4

    private let reader: ArchiveReader
    private let onRead: (Int) -> Void

    /// - Parameter onRead: gets the size in bytes of each object that the replay has consumed.
    public init(_ reader: ArchiveReader, onRead: @escaping (Int) -> Void = { _ in }) {
        self.reader = reader
        self.onRead = onRead
    }

    public func read(_ base: ArchivedBase, _ body: ([UInt8]) throws -> Void) throws {
        // Entries are commands, and floating-point results differ between architectures.
        guard reader.identity.architecture == ArchiveIdentity.architecture else {
            throw ArchiveError.refused(
                "the archive was written on \(reader.identity.architecture), and can be replayed only there"
            )
        }
        try Self.readAhead(base.parts) { [reader] in
            try reader.part($0)
        } then: { _, bytes in
            try body(bytes)
            onRead(bytes.count)
        }
    }

    public func read(_ chunks: [ChunkSummary], _ body: (Chunk) throws -> Void) throws {
        try Self.readAhead(chunks) { [reader] in
            try reader.chunk($0)
        } then: { summary, chunk in
            try body(chunk)
            onRead(summary.bytes)
        }
    }

    private static func readAhead<Name: Sendable, Object: Sendable>(
        _ names: [Name], fetch: @escaping @Sendable (Name) throws -> Object,
        then body: (Name, Object) throws -> Void
    ) throws {
        var unrequested = names[...]
        var jobs: [BackgroundJob<Object>] = []
        defer { for job in jobs { _ = try? job.wait() } }
        for name in names {
            while jobs.count < readAheadMax, let next = unrequested.popFirst() {
                jobs.append(BackgroundJob { try fetch(next) })
            }
            try body(name, try jobs.removeFirst().wait())
        }
    }
}
