public import ArchiveFormat

/// Where a replay gets its objects. It names many at once, so that the source can read ahead.
public protocol ReplaySource {
    /// Passes the pieces of a base's snapshot file to `body`, in order.
    func read(_ base: ArchivedBase, _ body: ([UInt8]) throws -> Void) throws
    /// Passes the chunks to `body`, in order.
    func read(_ chunks: [ChunkSummary], _ body: (Chunk) throws -> Void) throws
}
