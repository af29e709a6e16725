internal import Bytes
internal import Commands
internal import RESP
internal import Raft
internal import Store

/// What a leader knows about the entry that it is forming, and so about what the commands in it will do.
struct NextEntry {
    let index: LogIndex
    let term: Term
    /// This node as an origin.
    let leader: Origin
    /// The latest time in an earlier entry. The clock may have fallen behind it.
    let earlierTime: Int64
    /// An entry of this term is committed, and everything committed is applied.
    let isCaughtUp: Bool
    /// Also, every proposed entry that may change keys is applied.
    let isSettled: Bool

    /// Calls `body` with each write that a command executes if it is logged next, and with its database.
    ///
    /// - Returns: false if this leader cannot tell yet.
    func forEachWrite(
        of command: borrowing LoggedCommand, from origin: Origin,
        _ state: borrowing ReplicatedState, _ body: (Request, CommandSpec, Int) -> Void
    ) throws(DecodeError) -> Bool {
        let kind = command.kind
        let database = Int(command.database)
        var areWritesKnown = true
        let isKnown = try state.withRequest(of: command, from: origin) { request in
            guard kind == .step else {
                return kind.forEachCommand(of: request, database: database) {
                    write, spec, database in
                    if spec.isWrite { body(write, spec, database) }
                }
            }
            guard let writes = writes(committedBy: TransactionStep.decoding(request[0]).step, state)
            else {
                areWritesKnown = false
                return
            }
            Operation.forEach(in: writes.span) { operation, write, spec, _ in
                if spec.isWrite { body(write, spec, operation.database) }
            }
        }
        return isKnown && areWritesKnown
    }

    /// The list of operations that take effect if a step is proposed now; nil if this leader cannot tell yet.
    func writes(committedBy step: TransactionStep, _ state: borrowing ReplicatedState) -> [UInt8]? {
        guard step.action == .decide || step.action == .commit else { return [] }
        // The coordinator has had replies to all prepare steps, so they are committed.
        guard isCaughtUp else { return nil }
        return state.transactions.parts[step.id]?.writes ?? []
    }
}

extension LoggedCommand {
    /// Calls `body` with each command of validated runs, its origin, and its offset.
    static func forEach(
        inRuns runs: Span<UInt8>, _ body: (borrowing LoggedCommand, Origin, Int) throws -> Void
    ) {
        var reader = ByteReader(runs)
        do {
            while reader.remaining > 0 {
                let header = try RunHeader(from: &reader)
                for _ in 0..<header.count {
                    let start = reader.offset
                    try body(LoggedCommand(from: &reader), header.origin, start)
                }
            }
        } catch {
            invariantFailed("a checked run cannot be read: \(error)")
        }
    }
}

extension ReplicatedState {
    /// Whether a script spans several turns, so that the keys show changes which are in no entry yet.
    var isSpeculating: Bool { context.keyspace.isSpeculating }

    /// See `Replica.logTime`.
    func logTime(at moment: Moment) -> LogTime? {
        guard let clock = moment.clock else { return nil }
        return LogTime(time: max(clock, context.keyspace.logTime), ahead: moment.ahead)
    }

    /// Calls `body` with a command's request, unless replicas will not execute it.
    ///
    /// - Returns: false for a large command whose fragments are not all applied here.
    func withRequest(
        of command: borrowing LoggedCommand, from origin: Origin, _ body: (Request) -> Void
    ) throws(DecodeError) -> Bool {
        guard command.flags.isDisjoint(with: [.abandoned, .growthRefused]) else { return true }
        guard command.flags.contains(.large) else {
            var decoder = ArgumentDecoder()
            _ = try decoder.decode(command.arguments)
            body(decoder.request(over: command.arguments))
            return true
        }
        let kind = command.kind
        let reference = try LargeReference(decoding: command.arguments)
        let isLent: Void? = reassembly.lend(origin: origin, reference) { request in
            if kind.version(for: request) != nil { body(request) }
        }
        return isLent != nil
    }
}
