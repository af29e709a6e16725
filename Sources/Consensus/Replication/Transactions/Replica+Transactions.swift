internal import Bytes
internal import Commands
internal import DequeModule
internal import RESP
public import Raft

/// A transaction that has left something in a group.
public struct OpenTransaction {
    public enum Remainder {
        /// Locks, until the group with this id has decided.
        case locks(home: GroupID)
        /// The decision to commit, until these groups have carried it out.
        case decision(others: [GroupID])
    }

    public let id: TransactionID
    public let remainder: Remainder
}

// The leader's part in cross-group transactions.
extension Replica {
    /// Whether the leader must look after transactions from time to time, or after those who have met their locks.
    public var hasTransactions: Bool {
        state.hasLocks || !state.transactions.decisions.isEmpty || !state.lockQueue.isEmpty
            || !waiters.lockedOut.isEmpty
    }

    /// Transactions that hold locks, and commands that wait for them.
    public var lockCounts: (holding: Int, waiting: Int) {
        (state.transactions.parts.count, state.lockQueue.commands.count)
    }

    /// The transactions that `isWanted` chooses by their ids and the log time of their beginning, in order.
    public func openTransactions(where isWanted: (TransactionID, Int64) -> Bool)
        -> [OpenTransaction]
    {
        var open: [OpenTransaction] = []
        for (id, part) in state.transactions.parts where isWanted(id, part.since.time) {
            open.append(OpenTransaction(id: id, remainder: .locks(home: part.home)))
        }
        for (id, decision) in state.transactions.decisions where isWanted(id, decision.time) {
            open.append(OpenTransaction(id: id, remainder: .decision(others: decision.others)))
        }
        return open.sorted { $0.id < $1.id }
    }

    /// Logs the commands of the lock queue again whose turn has come. The parameters are those of `add(run:)`.
    public mutating func retryQueued(
        refusing refusal: GrowthRefusal?, entryBytes: Int, _ moment: Moment
    ) {
        guard !state.lockQueue.isEmpty, core.committedInTerm else { return }
        let (queue, before) = (state.lockQueue, proposals.retried)
        proposals.retried = [:]
        var claims = LockQueue.Claims()
        for command in queue.commands {
            let isInFlight = before[command.id] == command.triedAt
            let isDue = isInFlight || isDue(command, claims)
            if !isDue || command.isStep { claims.add(command.footprint) }
            guard isDue else { continue }
            if !isInFlight {
                var run = ByteBuffer()
                RunHeader(
                    origin: command.id.origin, replied: NumberSet(), first: command.id.number,
                    count: 1
                )
                .encode(into: &run)
                run.append(command.bytes)
                let flags = LoggedCommand.Flags(byte: command.bytes[LoggedCommand.flagsOffset])
                guard
                    add(
                        run: run.readable, queuedAt: nil, refusing: refusal, entryBytes: entryBytes,
                        hasScripts: flags.contains(.scripted), moment)
                else { return }
            }
            proposals.retried[command.id] = command.triedAt
        }
    }

    /// - Parameter claims: of the commands in front of it that stay, or will take locks.
    private func isDue(_ command: LockQueue.Command, _ claims: LockQueue.Claims) -> Bool {
        guard command.previous == 0 else {
            let previous = LockQueue.CommandID(origin: command.id.origin, number: command.previous)
            return !state.lockQueue.contains(previous) || proposals.retried[previous] != nil
        }
        if state.transactions.blocks(command.footprint) { return false }
        return !command.isStep || !claims.overlap(command.footprint)
    }

    /// The list of operations that take effect if a step is proposed now; nil if this leader cannot tell yet.
    func writes(committedBy step: TransactionStep) -> [UInt8]? {
        guard step.action == .decide || step.action == .commit else { return [] }
        // The coordinator has had answers to all stages, so they are committed.
        guard core.committedInTerm, state.applied == core.commit else { return nil }
        return state.transactions.parts[step.id]?.writes ?? []
    }
}
