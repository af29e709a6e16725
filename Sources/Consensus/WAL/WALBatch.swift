public import Bytes

/// One sealed batch: what the log thread must write, and where.
///
/// The host executes batches strictly in order of their numbers:
/// 1. If `opens` is set: sync the previous segment, create the new segment's file or take a
///    preallocated one, and sync its directory entry.
/// 2. Write `bytes` at `position`.
/// 3. Sync, either at once or when the appendfsync mode says so; batches with `mustSync` always at
///    once.
/// 4. When the sync has returned: write `stateCopy`, if there is one, over its file and sync that;
///    then store `mark`, unsynced. Only now report the batch.
public struct WALBatch: ~Copyable, Sendable {
    /// A segment that this batch opens.
    public struct Opening: Equatable, Sendable {
        public var segment: UInt64
        /// Bytes to preallocate.
        public var capacity: Int
    }

    /// Counts from 1 over the life of the log; reported back through `WALWriter.durable(upTo:)`.
    public let number: UInt64
    /// Where `bytes` go. The offset is 0 if the batch includes its segment's header.
    public let position: WALPosition
    public let opens: Opening?
    /// The batch holds a vote, a term, a node record or something else that must not be lost in any
    /// appendfsync mode.
    public let mustSync: Bool
    public var bytes: ByteBuffer
    /// Identity of the log.
    public var log: UInt64 = 0
    /// The log's small state after this batch, if the batch changes it.
    public var stateCopy: WALStateCopy?

    /// What to store once everything up to this batch is durable.
    public var mark: WALMark { WALMark(log: log, segment: position.segment, batch: number) }
}
