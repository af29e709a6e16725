internal import NIOCore

/// Sends jobs until each has an outcome or the time is over, with growing pauses.
struct Attempts {
    let pool: NodePool
    /// Nil for commands that are never executed once.
    let sessions: OnceSessions?
    let deadline: ContinuousClock.Instant
    var trace: CommandTrace?

    /// - Returns: the jobs, each with an outcome, and the number of attempts after the first.
    func run(_ jobs: [Job]) async -> (jobs: [Job], retries: Int) {
        var jobs = jobs
        var attempt = 0
        var session: OnceSessions.Session?
        while true {
            do {
                try await assignNumbers(&jobs, &session)
                try await send(&jobs)
            } catch {
                // No node can be reached: wait and try again.
                for at in jobs.indices { jobs[at].wait(because: error) }
            }
            if jobs.allSatisfy({ $0.outcome != nil }) { break }
            guard await pause(attempt) else {
                for at in jobs.indices { jobs[at].giveUp() }
                break
            }
            attempt += 1
        }
        if let session { sessions?.giveBack(session) }
        return (jobs, attempt)
    }

    /// Gives numbers to the jobs that are executed once.
    private func assignNumbers(
        _ jobs: inout [Job], _ session: inout OnceSessions.Session?
    ) async throws(SkeinError) {
        guard let sessions else { return }
        let missing = jobs.indices.filter {
            jobs[$0].repetition == .once && jobs[$0].outcome == nil
                && (jobs[$0].number == nil || jobs[$0].needsSession)
        }
        guard !missing.isEmpty else { return }
        if jobs.contains(where: \.needsSession) {
            session = nil
            sessions.forgetIdle()
        }
        var current: OnceSessions.Session
        if let session {
            current = session
        } else {
            do {
                current = try await sessions.borrow(for: jobs.count, before: deadline)
            } catch {
                throw error as? SkeinError ?? .notExecuted("\(error)")
            }
        }
        for at in missing {
            jobs[at].number(current.id, current.next)
            current.next += 1
        }
        session = current
    }

    /// Sends everything that has no outcome over one connection.
    private func send(_ jobs: inout [Job]) async throws(SkeinError) {
        let connection = try await pool.connection()
        var bytes = ByteBuffer()
        var count = 0
        let open = jobs.indices.filter { jobs[$0].outcome == nil && !jobs[$0].needsSession }
        let report = connection.isRESP3 ? trace?.expectReport(from: connection.node) : nil
        // Shared connections keep no order across groups, so a pipeline asks for it.
        let isOrdered = open.count > 1 || open.contains { jobs[$0].writesAllKeys }
        if isOrdered { Command("SKEIN.PIPELINE", "STRICT").encode(into: &bytes) }
        for at in open {
            jobs[at].encode(
                into: &bytes, tag: trace?.tag(token: at == open[0] ? report?.token : nil))
            count += jobs[at].replyCount
        }
        if isOrdered {
            Command("SKEIN.PIPELINE", "GROUP").encode(into: &bytes)
            count += 2
        }
        let delivery = await connection.send(
            Request(bytes: bytes, replyCount: count, trace: report))
        pool.noteReplies(over: connection)
        var replies = delivery.replies.dropFirst(isOrdered ? 1 : 0)
        for at in open {
            jobs[at].take(replies.prefix(jobs[at].replyCount), failure: delivery.failure)
            replies = replies.dropFirst(jobs[at].replyCount)
        }
        if open.contains(where: { jobs[$0].shouldChangeNode }) { pool.avoid(connection.node) }
    }

    /// Waits before the next attempt. False if that would come too late.
    func pause(_ attempt: Int) async -> Bool {
        // Many clients fail together; the random part spreads them.
        let longest = min(1000.0, 5.0 * Double(1 << min(attempt, 10)))
        let pause = Duration.milliseconds(Double.random(in: longest / 2...longest))
        guard ContinuousClock.now + pause < deadline else { return false }
        do {
            try await Task.sleep(for: pause)
            return true
        } catch {
            return false
        }
    }
}
