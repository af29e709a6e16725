public import Bytes
public import Commands
public import NodeCore
internal import PeerProtocol
internal import Peers
internal import RESP
internal import Raft
internal import Replication
internal import Routing
internal import Store

/// What only pipelines need. Their slow commands are bounded, so that other clients wait for one `WorkWindow` or one slice of a
/// connection, and not for its whole pipeline. Their keys are prefetched.
extension Dispatcher {
    /// Backpressure: whether the session must wait for the replies to a full window.
    @inline(__always)
    mutating func holdsForWork(_ session: inout Session, _ context: borrowing NodeContext) -> Bool {
        guard session.pipeline.inFlight == 0 else { return session.pipeline.work.isFull }
        if session.pipeline.work.isFull, let charge = session.pipeline.work.largest {
            costs.lower(charge, now: context.now.boot)
        }
        session.pipeline.work = WorkWindow()
        return false
    }

    /// Adds a command that may be slow to the session's window, after it was queued.
    @inline(never)
    func charge(
        _ request: Request, to session: inout Session, _ router: borrowing Router,
        _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) {
        let request =
            request.dropFirst(
                session.info.lastCommand == CommandTable.onceID ? CommandTable.onceCommandStart : 0)
        guard context.timer != nil, case .found(let spec) = CommandTable.resolve(request),
            spec.mayBeSlow
        else { return }
        var operandBytes: Int?
        if !spec.runsScript, !spec.traits.contains(.unbounded),
            let group = router.group(of: request, spec, context),
            replicas.hasKeys(of: group), replicas[group].hasState
        {
            var bytes = 0
            let database = session.database
            spec.keys.forEachKey(of: request) {
                bytes += replicas[group].state.context.keyspace.bytes(
                    ofKey: request[$0], in: database)
            }
            operandBytes = bytes
        }
        let pendingBytes = session.pipeline.work.pendingBytes
        session.pipeline.work.add(
            costs.estimate(
                spec.costKey(of: request), operandBytes: operandBytes.map { $0 + pendingBytes },
                roundTrip: context.liveness.longestDistance, now: context.now.boot))
        if !spec.flags.contains(.readonly) {
            session.pipeline.work.noteWrite(operandBytes: operandBytes)
        }
    }

    /// Call after a command that may be slow. Returns whether those that were executed in place have used up the session's slice, so
    /// that it must wait for the next turn.
    mutating func yields(_ session: inout Session, _ context: borrowing NodeContext) -> Bool {
        guard let time = context.timer?.takeLast() else { return false }
        session.input.usedTime = session.input.usedTime + time
        guard session.input.usedTime > CommandTimer.slice else { return false }
        session.input.usedTime = Interval(nanoseconds: 0)
        (session.input.yieldedInTurn, lastYield) = (turn, turn)
        return true
    }

    /// Prefetches the keys of the requests from the session's cursor on, which are likely to be read under the lease like the last
    /// one. Returns where those requests end.
    @inline(never)
    func prefetchKeys(
        in input: Span<UInt8>, of session: borrowing Session, _ router: borrowing Router,
        _ replicas: borrowing LocalReplicas
    ) -> Int {
        guard let group = router.onlyDataGroup, replicas.contains(group) else { return input.count }
        var scanner = KeyScanner(offset: session.input.cursor)
        for _ in 0..<Keyspace.expectedKeysMax {
            guard let key = scanner.next(in: input) else { break }
            replicas[group].state.context.keyspace.expect(
                input.extracting(key), in: session.database)
        }
        replicas[group].state.context.keyspace.prefetchExpected()
        return scanner.offset
    }
}

extension Clients {
    /// Whether a session has used up its slice in the turn that has just ended.
    public var hasYieldedSession: Bool { dispatcher.lastYield == dispatcher.turn - 1 }

    /// This node has measured the mean time of a kind of command.
    public mutating func noteCost(_ time: Interval, of key: CostKey, now: Instant) {
        if dispatcher.costs.measured(time, of: key, now: now) {
            dispatcher.costs.news.append((key, time))
        }
    }

    /// Tells all peers what `noteCost` has learned.
    mutating func sendCosts(_ peers: inout Peers) {
        let news = exchange(&dispatcher.costs.news, with: [])
        for peer in peers.all {
            peers.send(.commandCosts, to: peer.id) { bytes in
                for (key, time) in news {
                    bytes.append(littleEndian: key)
                    bytes.append(littleEndian: UInt32(clamping: time.nanoseconds / 1000))
                }
            }
        }
    }

    /// Takes a `commandCosts` frame.
    public mutating func receiveCosts(_ body: Span<UInt8>, _ context: borrowing NodeContext)
        throws(DecodeError)
    {
        var reader = ByteReader(body)
        while reader.remaining > 0 {
            let key: CostKey = try reader.read()
            let time = Interval.microseconds(Int64(try reader.read(UInt32.self)))
            dispatcher.costs.measured(time, of: key, now: context.now.boot)
        }
    }
}
