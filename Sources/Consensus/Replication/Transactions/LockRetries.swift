internal import DequeModule
internal import Raft

/// Decides, on a leader, which commands of the `LockQueue` are logged again.
struct LockRetries {
    /// The commands that are being logged again, with their `triedAt` at that time.
    private var inFlight: [LockQueue.CommandID: LogIndex] = [:]

    /// The commands whose keys are free, in order. Each counts as in flight only after `noteLogged`.
    mutating func takeDue(_ state: borrowing ReplicatedState) -> [(
        command: LockQueue.Command, wasLogged: Bool
    )] {
        let logged = exchange(&inFlight, with: [:])
        var due: [(command: LockQueue.Command, wasLogged: Bool)] = []
        var dueIDs = Set<LockQueue.CommandID>()
        // Of the earlier commands that stay in the queue, or will take locks.
        var claims = LockQueue.Claims()
        func isFree(_ command: LockQueue.Command) -> Bool {
            guard command.previous == 0 else {
                let previous = LockQueue.CommandID(
                    origin: command.id.origin, number: command.previous)
                return !state.lockQueue.contains(previous) || dueIDs.contains(previous)
            }
            if state.transactions.blocks(command.footprint) { return false }
            return !command.isStep || !claims.overlap(command.footprint)
        }
        for command in state.lockQueue.commands {
            let wasLogged = logged[command.id] == command.triedAt
            let isDue = wasLogged || isFree(command)
            if !isDue || command.isStep { claims.add(command.footprint) }
            guard isDue else { continue }
            due.append((command, wasLogged))
            dueIDs.insert(command.id)
        }
        return due
    }

    mutating func noteLogged(_ command: LockQueue.Command) {
        inFlight[command.id] = command.triedAt
    }
}
