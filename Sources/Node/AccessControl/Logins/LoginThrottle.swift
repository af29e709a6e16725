internal import Access
internal import Bytes

/// Slows down password guessing, for each pair of address and user.
///
/// After a few failures every attempt waits before it is checked, the right password too: otherwise a guesser would hang up as
/// soon as the reply is late. Only so many attempts wait at once, so more connections do not help.
struct LoginThrottle {
    struct Source: Hashable {
        private let host: Substring
        /// Names share a few buckets, so that invented ones cannot fill the table. Whether a user exists must make no
        /// difference, or the delay would reveal it.
        private let bucket: UInt32

        init(host: Substring, user: Word) {
            self.host = host
            bucket = CRC32C.checksum(user.span) % 64
        }
    }

    private struct Record {
        var failures = 0
        var failedAt: Instant
        /// When each waiting attempt is due.
        var waiting: [Instant] = []
    }

    private static let freeFailures = 10
    private static let waitingMax = 64
    private static let memory = Interval.seconds(60)
    /// At the limit, failures of further sources go unthrottled until records expire.
    private static let recordsMax = 16_384

    private var records: [Source: Record] = [:]

    /// When an attempt that arrives now may be checked; nil if too many are waiting.
    ///
    /// - Parameter delayMax: in milliseconds.
    mutating func admit(_ source: Source, delayMax: Int, now: Instant) -> Instant? {
        guard var record = records[source], record.failures >= Self.freeFailures else { return now }
        record.waiting.removeAll { $0 <= now }
        guard record.waiting.count < Self.waitingMax else { return nil }
        let due =
            now
            + .milliseconds(
                min(Int64(delayMax), 50 * Int64(record.failures - Self.freeFailures + 1)))
        record.waiting.append(due)
        records[source] = record
        return due
    }

    /// Returns the source's number of recent failures.
    mutating func failed(_ source: Source, now: Instant) -> Int {
        guard records[source] != nil || records.count < Self.recordsMax else { return 1 }
        var record = records[source] ?? Record(failedAt: now)
        record.failures += 1
        record.failedAt = now
        records[source] = record
        return record.failures
    }

    /// Forgets the sources that have not failed for a minute.
    mutating func expire(now: Instant) {
        if !records.isEmpty { records = records.filter { now - $0.value.failedAt < Self.memory } }
    }
}
