public import Bytes

/// Counts of the log thread since the start.
public struct LogStatistics: Sendable {
    public internal(set) var batches: UInt64 = 0
    /// Groups of batches that were synced together.
    public internal(set) var syncs: UInt64 = 0
    /// How long the syncs of the log's files took, by whichever thread.
    public internal(set) var syncTimes = LatencyHistogram()
    /// Whether a segment was deleted while it was being written.
    public internal(set) var isFileDeleted = false
    public internal(set) var segmentsOpened: UInt64 = 0
    /// Files of released segments: reused, and removed.
    public internal(set) var segmentsRecycled: UInt64 = 0
    public internal(set) var segmentsRemoved: UInt64 = 0
    /// Bytes that are waiting to be written.
    public internal(set) var queuedBytes = 0
}
