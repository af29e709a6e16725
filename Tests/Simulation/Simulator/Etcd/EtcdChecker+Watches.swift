internal import RESP

/// Rule 4. A watcher continues at the cursor of its last reply, so exact slices leave neither gaps nor repeats.
extension EtcdChecker {
    mutating func check(_ watch: EtcdWatch, _ call: EtcdCall, _ reply: ParsedReply)
        throws(EtcdAnomaly)
    {
        let slice = EtcdSlice(reply)
        guard leastCompaction(for: call) <= slice.oldest,
            slice.oldest <= max(1, compaction.most.value(before: call.returned))
        else { throw EtcdAnomaly(.compaction, "nobody has compacted to that revision", call) }
        if watch.cursor.revision < slice.oldest {
            guard slice.events.isEmpty else {
                throw EtcdAnomaly(.watch, "there are events behind a gap", call)
            }
            counts[.compactedWatch, default: 0] += 1
            return
        }
        try checkProgress(from: watch.cursor, to: slice.next, call, reply)
        let expected = changes(for: watch, before: slice.next)
        guard slice.events.map({ $0[0] }) == expected.map(\.reply) else {
            let names = expected.prefix(50).map { "\($0.key)@\($0.mod)" }
            throw EtcdAnomaly(.watch, "expected the events \(names)", call)
        }
        for (event, pair) in zip(slice.events, expected) {
            let previous =
                watch.wantsPrevious
                ? model.pairs(in: EtcdRange(pair.key), at: pair.mod - 1).first : nil
            // What a change at the compaction revision has replaced is compacted.
            guard
                event[1] == previous?.reply ?? .null
                    || event[1] == .null && pair.mod == slice.oldest
            else {
                throw EtcdAnomaly(.watch, "\(pair.key)@\(pair.mod) replaced another pair", call)
            }
        }
        counts[expected.isEmpty ? .progress : .event, default: 0] += max(1, expected.count)
    }

    private func checkProgress(
        from cursor: EtcdCursor, to next: EtcdCursor, _ call: EtcdCall, _ reply: ParsedReply
    ) throws(EtcdAnomaly) {
        let end = EtcdCursor(revision: reply.integer(0) + 1)
        guard cursor < end ? cursor < next && next <= end : next == cursor else {
            throw EtcdAnomaly(.progress, "the watcher cannot continue there", call)
        }
        // A WAIT may be behind the leader, but not when it says that nothing has happened.
        if cursor >= end { try checkIsCurrent(call, reply, seeing: reply.integer(0)) }
    }

    private func changes(for watch: EtcdWatch, before end: EtcdCursor) -> [EtcdPair] {
        stride(from: watch.cursor.revision, through: min(end.revision, model.revision), by: 1)
            .flatMap { revision in
                model.changes(of: revision).enumerated().filter { skip, pair in
                    (watch.cursor..<end).contains(EtcdCursor(revision: revision, skip: skip))
                        && watch.covers(pair.key)
                }.map(\.element)
            }
    }
}
