public import Bytes

/// Records that were read back from disk for followers, kept until the turn's messages are built.
struct Staging: ~Copyable, Sendable {
    private var bytes = ByteBuffer()
    private var runs: [Run] = []
    /// An earlier turn had the chance to send them; see `forgetOffered`.
    private var isOffered = false

    private struct Run: Sendable {
        var follower: NodeID
        var first: LogIndex
        var last: LogIndex
        var start: Int
        var count: Int
    }

    var isEmpty: Bool { runs.isEmpty }

    /// Splits fetched records into appends for `follower`. The records must have been verified.
    mutating func stage(_ records: Span<UInt8>, for follower: NodeID, maxBytes: Int) {
        forgetOffered()
        let base = bytes.count
        bytes.append(records)
        var walk = EntryRecords(records)
        var start = 0
        while true {
            let before = walk.offset
            guard let entry = walk.nextVerified() else { break }
            let end = walk.offset
            if before == 0 || end - start > maxBytes {
                start = before
                runs.append(
                    Run(
                        follower: follower, first: entry.index, last: entry.index,
                        start: base + before, count: end - before))
            } else {
                runs[runs.count - 1].last = entry.index
                runs[runs.count - 1].count = end - start
            }
        }
    }

    /// The staged append for `follower` that begins with entry `index`.
    func run(for follower: NodeID, from index: LogIndex) -> (last: LogIndex, bytes: Int)? {
        for run in runs where run.follower == follower && run.first == index {
            return (run.last, run.count)
        }
        return nil
    }

    func copyRecords(
        _ entries: ClosedRange<LogIndex>, for follower: NodeID, into buffer: inout ByteBuffer
    ) {
        for run in runs where run.follower == follower && run.first == entries.lowerBound {
            invariant(run.last == entries.upperBound, "a staged append of another length")
            buffer.append(bytes.readable.extracting(run.start..<(run.start + run.count)))
            return
        }
        invariantFailed("staged records went before they were sent")
    }

    /// Call this when the turn's messages are built. The host copies their records before the next
    /// turn ends.
    mutating func offer() { isOffered = !runs.isEmpty }

    /// Drops the records offered in an earlier turn. Those that were not sent are fetched again.
    mutating func forgetOffered() {
        guard isOffered else { return }
        bytes.removeAll(keepingCapacityUpTo: Limits.recordBytesMax)
        runs.removeAll(keepingCapacity: true)
        isOffered = false
    }
}

extension RaftCore {
    /// Requests committed entries that are no longer in memory, for the applier. The host gets the
    /// reply itself and also passes it to `fetched`, to verify it. Returns the id of the fetch.
    ///
    /// Entries in memory are never requested, even if committed. They may have replaced others in
    /// this very turn, and the disk holds the old ones until the turn's operations are written.
    public mutating func requestEntries(
        from index: LogIndex, upTo last: LogIndex, maxBytes: Int, effects: inout RaftEffects
    ) -> UInt64 {
        invariant(
            index >= log.firstIndex && index <= last && last <= commit
                && index < log.firstInMemory,
            "a fetch of nothing")
        lastFetch += 1
        effects.fetches.append(
            LogFetch(
                id: lastFetch, purpose: .apply, from: index,
                upTo: min(last, log.firstInMemory - 1), maxBytes: maxBytes))
        return lastFetch
    }

    /// Requests the next entries for a lagging follower, unless a fetch for it is in progress.
    mutating func fetchEntries(for position: Int, now: Instant, effects: inout RaftEffects) {
        let next = progress[position].next
        invariant(next >= log.firstIndex, "a fetch from before the log's start")
        guard progress[position].fetch == nil else { return }
        if let notBefore = progress[position].fetchNotBefore, now < notBefore { return }
        lastFetch += 1
        progress[position].fetch = lastFetch
        effects.fetches.append(
            LogFetch(
                id: lastFetch, purpose: .follower(peers[position]), from: next,
                upTo: min(log.firstInMemory - 1, durability.index),
                maxBytes: Limits.fetchBytesMax))
    }

    /// Takes entries that were read back from disk. For `.apply` it only verifies them. A reply
    /// about entries that were compacted in the meantime is dropped. A failed read is reported to
    /// `fetchFailed`; it never counts as "no entries" (S6 f).
    ///
    /// - Throws: if the records are damaged or are not the requested entries. The log on disk is
    ///   corrupt then.
    public mutating func fetched(
        _ fetch: LogFetch, records: Span<UInt8>, now: Instant
    ) throws(DecodeError) {
        guard case .follower(let follower) = fetch.purpose else {
            if fetch.from >= log.firstIndex { try verify(fetch, records) }
            return
        }
        // A reply that arrives after this leadership ended is useless.
        guard role == .leader, let position = position(of: follower),
            progress[position].fetch == fetch.id
        else { return }
        progress[position].fetch = nil
        guard fetch.from >= log.firstIndex else { return }
        try verify(fetch, records)
        staging.stage(records, for: follower, maxBytes: configuration.appendBytesMax)
    }

    /// The read for `fetch` failed. It is tried again after `retransmitTimeout`.
    public mutating func fetchFailed(_ fetch: LogFetch, now: Instant) {
        guard case .follower(let follower) = fetch.purpose, role == .leader,
            let position = position(of: follower), progress[position].fetch == fetch.id
        else { return }
        progress[position].fetch = nil
        progress[position].fetchNotBefore = now + configuration.retransmitTimeout
    }

    private func verify(_ fetch: LogFetch, _ records: Span<UInt8>) throws(DecodeError) {
        var walk = EntryRecords(records)
        var index = fetch.from
        while let entry = try walk.next() {
            guard entry.index == index, index <= fetch.upTo else {
                throw .invalid("fetched entry index")
            }
            guard log.term(at: index) == entry.term else {
                throw .invalid("fetched entry term")
            }
            index += 1
        }
        guard index > fetch.from else { throw .invalid("fetched nothing") }
    }
}
