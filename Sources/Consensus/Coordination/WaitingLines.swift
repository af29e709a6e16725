internal import Bytes
internal import Commands

/// The clients that wait in blocking commands for keys of several groups. They hold no locks.
///
/// Clients that wait for the same things form a line. The groups' leaders tell when there is something (a *peek*), and
/// then the first client tries again. So one element wakes one client per node.
struct WaitingLines {
    struct Subject: Hashable {
        let database: Int
        /// A blocking command for each key.
        let peeks: [[Word]]
    }

    final class Line {
        let subject: Subject
        let keys: [Word]
        var jobs: [UInt64] = []
        /// The round of its peeks; nil while its first job tries.
        var round: UInt32?

        init(_ subject: Subject, keys: [Word]) {
            self.subject = subject
            self.keys = keys
        }
    }

    fileprivate var bySubject: [Subject: Line] = [:]
    fileprivate var byRound: [UInt32: Line] = [:]

    var jobCount: Int { bySubject.values.reduce(0) { $0 + $1.jobs.count } }

    func isPeeking(_ round: UInt32) -> Bool { byRound[round] != nil }

    func checkInvariants() {
        invariant(bySubject.values.allSatisfy { !$0.jobs.isEmpty }, "a line without clients")
        invariant(byRound.count == bySubject.values.count { $0.round != nil }, "peeks for no line")
    }
}

extension Coordinator {
    /// Ends a blocking command's wait, or the one that would follow its attempt. False if the job is no such command.
    ///
    /// - Parameter reply: instead of nil.
    public func endWait(of number: UInt64, with reply: [UInt8]? = nil) -> Bool {
        guard let job = jobs[number], job.waitsUntil != nil else { return false }
        job.waitsUntil = Instant(nanoseconds: .min)
        job.unserved = reply
        // Only a command that has yet to look at its keys gets what is there. The client may have closed its connection.
        if job.hasWaited { job.isAbandoned = true }
        if case .waiting = job.phase { wait(job) }
        return true
    }

    /// The job's client is gone.
    public func abandon(_ number: UInt64) {
        if endWait(of: number) { jobs[number]?.isAbandoned = true }
    }

    /// A blocking command has found nothing.
    func wait(_ job: Job) {
        guard let until = job.waitsUntil, environment.now < until else {
            return finish(job, job.unserved ?? .nullArray(job.version))
        }
        job.phase = .waiting
        job.hasWaited = true
        watchDeadline(of: job)
        if let line = job.line { return peek(line) }
        let peeks = job.commands[0].peeks
        let subject = WaitingLines.Subject(database: job.database, peeks: peeks.map(\.command))
        let line = lines.bySubject[subject] ?? WaitingLines.Line(subject, keys: peeks.map(\.key))
        lines.bySubject[subject] = line
        line.jobs.append(job.number)
        job.line = line
        if line.jobs.count == 1 { peek(line) }
    }

    func leaveLine(_ job: Job) {
        guard let line = job.line.take(), let at = line.jobs.firstIndex(of: job.number) else {
            return
        }
        line.jobs.remove(at: at)
        if line.jobs.isEmpty {
            endPeeks(line)
            lines.bySubject[line.subject] = nil
        } else if at == 0, line.round == nil {
            peek(line)
        }
    }

    /// Some key may have something, or has moved to another group.
    func peeked(round: UInt32) {
        guard let line = lines.byRound[round], let job = jobs[line.jobs[0]] else { return }
        endPeeks(line)
        job.phase = .new
        due.append { [unowned self] in start(job) }
    }

    private func peek(_ line: WaitingLines.Line) {
        invariant(line.round == nil, "a line peeks twice")
        let round = nextRound()
        line.round = round
        lines.byRound[round] = line
        for (key, command) in zip(line.keys, line.subject.peeks) {
            outbox.append(
                .peek(
                    command, environment.group(of: key), round: round,
                    database: line.subject.database))
        }
    }

    private func endPeeks(_ line: WaitingLines.Line) {
        guard let round = line.round.take() else { return }
        lines.byRound[round] = nil
        outbox.append(.endPeeks(round: round))
    }
}

extension Command {
    /// For each key that this blocking command waits for, one that waits for that key alone.
    fileprivate var peeks: [(key: Word, command: [Word])] {
        var awaited: [Int] = []
        inspect { spec.forEachAwaitedKey(of: $0) { awaited.append($0) } }
        return awaited.map { position in
            let key = words[position]
            switch spec.awaits {
            case .list: return (key, [word("BLPOP"), key, word("0")])
            case .sortedSet: return (key, [word("BZPOPMIN"), key, word("0")])
            case .stream: return (key, reading(stream: position))
            }
        }
    }
}
