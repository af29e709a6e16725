internal import Bytes
public import Store

extension Indexer {
    public enum Served {
        case reply(SliceReply)
        /// A document expires by the clock, but not yet by log time. Ask again when the log has reached the clock.
        case needsTime
        /// Cold values were requested. Ask again when they have been loaded.
        case needsValues
        /// The slice takes too long for `QueryQueue.fast`. Ask again from the other queue.
        case needsSlowQueue
    }

    /// Takes a part of a selection for `SliceRequest.Payload.uploaded`.
    public func upload(_ part: [UInt8], at offset: Int, of id: UInt64) {
        uploads.add(part, at: offset, of: id)
    }

    /// Executes a slice of a query. Its range must be within the keyspace's slots.
    ///
    /// - Parameters:
    ///   - clock: the log time that the read is executed with.
    ///   - limit: the most bytes of values in the reply.
    public func serve(
        _ request: SliceRequest, from keyspace: borrowing Keyspace, clock: Int64, limit: Int
    ) throws(SearchError) -> Served {
        follow(keyspace)
        let start = request.range.lowerBound
        guard let index = indexes.first(where: { $0.id == request.index }) else {
            return .reply(SliceReply(.unknownIndex, next: start))
        }
        let encoded =
            switch request.payload {
            case .inline(let bytes): Optional(bytes)
            case .uploaded(let id): uploads[id]
            }
        let hash = encoded.map { XXH3.hash($0.span) } ?? 0
        let parsing = 50 * (encoded?.count ?? 0)
        if queue != .fast || parsing < SearchLimits.fastOverrun && !slowSelections.contains(hash) {
            var work = Work(
                budget: Work.millisecond * request.effort,
                overrun: queue == .fast ? SearchLimits.fastOverrun : Work.overrunMax)
            defer { chargeQuery(20_000 + parsing + work.spent) }
            do throws(SearchError) {
                let served = try serve(
                    request, encoded, from: index, keyspace, clock: clock, limit: limit, &work)
                if queue == .slow, work.spent < SearchLimits.fastOverrun {
                    slowSelections.remove(hash)
                }
                return served
            } catch {
                guard queue == .fast, error == .tooMuchWork else {
                    if case .uploaded(let id) = request.payload { uploads.take(id) }
                    throw error
                }
            }
            if slowSelections.count >= 1024 { slowSelections = [] }
            slowSelections.insert(hash)
        }
        isTooSlow = true
        return .needsSlowQueue
    }

    /// - Parameter encoded: the selection; nil if its upload was lost.
    private func serve(
        _ request: SliceRequest, _ encoded: [UInt8]?, from index: Index,
        _ keyspace: borrowing Keyspace,
        clock: Int64, limit: Int, _ work: inout Work
    ) throws(SearchError) -> Served {
        let start = request.range.lowerBound
        activate(index)
        // The writes of this turn come first.
        var catchingUp = Work(
            budget: index.isBuilding
                ? Work.millisecond / 2 : max(16 * Work.millisecond, writeBudget.current))
        defer { chargeQuery(catchingUp.spent) }
        index.readPending(from: keyspace, mayGrow: mayGrow, &catchingUp)
        build(index, keyspace, &catchingUp)
        guard request.kind != .status else {
            return status(of: index, in: request.range, keyspace, clock: clock, &catchingUp)
        }
        guard index.isReady || mayGrow else {
            throw SearchError(reply: "OOM A node has no memory for this index")
        }
        guard index.isReady, let encoded, let selection = try? Selection(decoding: encoded.span)
        else { return .reply(SliceReply(.notReady, next: start)) }
        let plan = try Plan(selection, index.definition, seed: keyspace.order)
        var slice = Slice(
            request, RowLoader(plan: plan, limit: limit, mayAwaitValues: mayAwaitValues), keyspace)
        while slice.findWork(), !work.isExhausted, !slice.isFull {
            let position = slice.reply.next
            if expire(at: position, in: index, keyspace, clock: clock, &catchingUp) {
                return .needsTime
            }
            guard index.isReady else { return .reply(SliceReply(.notReady, next: start)) }
            try slice.visit(index.segments[index.place(of: position)], keyspace, &work)
        }
        try slice.finish(index, keyspace, &work)
        awaitsValues = slice.loader.awaitsValues
        if awaitsValues { return .needsValues }
        if case .uploaded(let id) = request.payload { uploads.take(id) }
        var reply = slice.reply
        reply.hasRegainedKeys = index.definition.skipsInitialScan && index.hasScanned
        return .reply(reply)
    }

    /// Takes what has expired out of the segment at a position. Returns whether something there is past due.
    private func expire(
        at position: UInt64, in index: Index, _ keyspace: borrowing Keyspace, clock: Int64,
        _ work: inout Work
    ) -> Bool {
        // Removals may merge the segment with a neighbor, which has expiries of its own.
        while true {
            let at = index.place(of: position)
            if index.noteExpiries(in: at, logTime: keyspace.logTime, clock: clock) { return true }
            guard !index.pending.isEmpty else { return false }
            index.readPending(from: keyspace, mayGrow: mayGrow, &work)
            guard index.pending.isEmpty else { return false }
        }
    }

    private func status(
        of index: Index, in range: Range<UInt64>, _ keyspace: borrowing Keyspace, clock: Int64,
        _ work: inout Work
    ) -> Served {
        var position = range.lowerBound
        while index.isReady, position < range.upperBound {
            if expire(at: position, in: index, keyspace, clock: clock, &work) { return .needsTime }
            position = index.segments[index.place(of: position)].range.upperBound
        }
        var reply = SliceReply(.served, next: range.upperBound)
        for segment in index.segments where range.contains(segment.range.lowerBound) {
            reply.status.add(segment)
        }
        reply.status.isReady = index.isReady
        if reply.status.failures > 0, let (key, reason) = index.lastFailure {
            reply.status.lastFailure = [key, Array(reason.utf8)]
        }
        return .reply(reply)
    }
}
