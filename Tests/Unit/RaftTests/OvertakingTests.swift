import Bytes
import Testing

@testable import Raft

/// Two histories that were both committed, in a mode that may lose entries
/// (`RaftCore+Overtaking.swift`).
@Suite struct OvertakingTests {
    private let now = Instant(nanoseconds: 1_000_000_000)
    private let liveness = PairLiveness(
        node: NodeID(3), boot: 1, peers: [NodeID(1), NodeID(2)], promise: .milliseconds(300),
        now: Instant(nanoseconds: 0))

    /// A replica whose entries up to 10 are committed and in a snapshot, all of term 2, and whose
    /// log begins after `base`.
    private func replica(base: LogIndex, mayLose: Bool = true) -> RaftCore {
        var configuration = RaftConfiguration(
            id: NodeID(3), members: [NodeID(1), NodeID(2), NodeID(3)])
        configuration.mayLoseEntries = mayLose
        var restored = RestoredGroup()
        restored.term = 2
        restored.firstIndex = base + 1
        restored.precedingTerm = base == 0 ? 0 : 2
        restored.lastIndex = 12
        restored.termStarts = [TermStart(index: base + 1, term: 2)]
        for index in base + 1...12 {
            restored.tail.appendRecord(
                index: index, term: 2, kind: .noop, payload: [UInt8]().span)
        }
        restored.snapshotIndex = 10
        restored.snapshotTerm = 2
        return RaftCore(configuration, restored: restored, seed: 1, now: now)
    }

    /// Repair left an empty log after entry 5 of an unknown term, and a peer's snapshot of that entry became durable.
    @Test func `a replica restarts from a snapshot that its repaired log has not recorded`() {
        var restored = RestoredGroup()
        (restored.term, restored.firstIndex, restored.lastIndex) = (4, 6, 5)
        (restored.snapshotIndex, restored.snapshotTerm) = (5, 4)
        let core = RaftCore(
            RaftConfiguration(id: NodeID(3), members: [NodeID(1), NodeID(2), NodeID(3)]),
            restored: restored, seed: 1, now: now)
        #expect(core.commit == 5)
        #expect(core.log.lastTerm == 4)
    }

    /// An append without entries from the leader of term 5.
    private func append(
        _ index: LogIndex, _ term: Term, commit: LogIndex, to core: inout RaftCore
    ) throws -> RaftEffects {
        var effects = RaftEffects()
        let append = RaftMessage.Append(
            previousIndex: index, previousTerm: term, commit: commit, readRound: 0,
            wantsReply: true)
        try core.receive(
            RaftMessage(term: 5, body: .append(append)), entries: [UInt8]().span, from: NodeID(1),
            now: now, liveness: liveness, effects: &effects)
        return effects
    }

    private func endTurn(_ core: inout RaftCore, _ effects: inout RaftEffects) {
        core.endTurn(now: now, liveness: liveness, effects: &effects)
        core.checkInvariants()
        if let ticket = effects.io.last?.ticket {
            core.durable(upTo: ticket, now: now, liveness: liveness, effects: &effects)
            core.endTurn(now: now, liveness: liveness, effects: &effects)
        }
    }

    private func reply(in effects: RaftEffects) -> RaftMessage.AppendReply? {
        for outbound in effects.messages {
            if case .appendReply(let reply) = outbound.message.body { return reply }
        }
        return nil
    }

    @Test func `an entry that the leader has not committed proves no loss`() throws {
        var core = replica(base: 7)
        for (index, term) in [(9, 3), (7, 3), (6, 3), (4, 5)] as [(LogIndex, Term)] {
            var effects = try append(index, term, commit: index - 1, to: &core)
            endTurn(&core, &effects)
            let isKept = !effects.overtaken && !core.isOvertaken && effects.messages.isEmpty
            #expect(isKept, "\(index)@\(term)")
        }
        let (contradictions, term) = (core.contradictions, core.term)
        #expect(contradictions == 4)
        #expect(term == 2)
    }

    @Test func `a different committed entry proves a loss, even before the log starts`() throws {
        for (index, term) in [(9, 3), (7, 3), (6, 3), (4, 5)] as [(LogIndex, Term)] {
            var core = replica(base: 7)
            let effects = try append(index, term, commit: index, to: &core)
            let (isNoted, followed) = (effects.overtaken && core.isOvertaken, core.term)
            #expect(isNoted, "\(index)@\(term)")
            #expect(followed == 5)
        }
        // An entry of the same or an earlier term may well lie before the start.
        for term in [1, 2] as [Term] {
            var core = replica(base: 7)
            let effects = try append(6, term, commit: 6, to: &core)
            let isNoted = effects.overtaken || core.contradictions > 0
            #expect(!isNoted)
        }
    }

    @Test func `a mode that loses nothing never discards a committed history`() throws {
        var core = replica(base: 7, mayLose: false)
        var effects = try append(9, 3, commit: 9, to: &core)
        endTurn(&core, &effects)
        let isKept = !effects.overtaken && effects.messages.isEmpty && core.contradictions == 1
        #expect(isKept)
        // Nothing is known from before the log's start, so the leader is told where that is.
        effects = try append(6, 3, commit: 6, to: &core)
        endTurn(&core, &effects)
        let reply = reply(in: effects)
        #expect(reply?.rejected == true && reply?.hintIndex == 7)
        let isOvertaken = core.isOvertaken
        #expect(!isOvertaken)
    }

    /// A replica that was overtaken and has no state.
    private func overtaken(base: LogIndex) throws -> RaftCore {
        var core = replica(base: base)
        var effects = try append(9, 3, commit: 9, to: &core)
        core.requireSnapshot(logIsWhole: true, now: now, effects: &effects)
        endTurn(&core, &effects)
        let reply = reply(in: effects)
        #expect(reply?.needsSnapshot == true && reply?.hintIndex == 0)
        return core
    }

    @Test func `a log goes back to a snapshot from before its start`() throws {
        var core = try overtaken(base: 7)
        var effects = RaftEffects()
        let installed = core.install(
            index: 5, term: 1, now: now, liveness: liveness, effects: &effects)
        #expect(installed)
        endTurn(&core, &effects)
        let starts = effects.io.map(\.io)
        #expect(starts == [.start(index: 5, term: 1, keepingRest: false)])
        let (commit, last, needs) = (core.commit, core.lastIndex, core.needsSnapshot)
        #expect(commit == 5)
        #expect(last == 5)
        #expect(!needs)
        let isOver = !core.isOvertaken
        #expect(isOver)
        // Then it continues with the leader's entries.
        effects = try append(5, 1, commit: 5, to: &core)
        endTurn(&core, &effects)
        let reply = reply(in: effects)
        #expect(reply?.rejected == false && reply?.index == 5)
    }

    @Test func `common entries stay in the log but no longer count as committed`() throws {
        var core = try overtaken(base: 4)
        var effects = RaftEffects()
        let installed = core.install(
            index: 6, term: 2, now: now, liveness: liveness, effects: &effects)
        #expect(installed)
        endTurn(&core, &effects)
        let starts = effects.io.map(\.io)
        #expect(starts == [.start(index: 6, term: 2, keepingRest: true)])
        let (commit, last) = (core.commit, core.lastIndex)
        #expect(commit == 6)
        #expect(last == 12)
    }

    @Test func `a replica without a state detects the loss again if it knows the start's term`()
        throws
    {
        var core = replica(base: 7)
        var effects = RaftEffects()
        core.requireSnapshot(logIsWhole: true, now: now, effects: &effects)
        effects = try append(6, 3, commit: 5, to: &core)
        endTurn(&core, &effects)
        // Nothing is proven yet, so it follows, and asks for a snapshot that its log continues.
        var reply = reply(in: effects)
        #expect(reply?.needsSnapshot == true && reply?.hintIndex == 7)
        effects = try append(6, 3, commit: 6, to: &core)
        endTurn(&core, &effects)
        reply = self.reply(in: effects)
        #expect(reply?.needsSnapshot == true && reply?.hintIndex == 0)
        let isOvertaken = core.isOvertaken
        #expect(isOvertaken)
    }

    @Test
    func `a leader shows a follower the contradiction at a limited rate`() {
        let cluster = Cluster(3) { $0.mayLoseEntries = true }
        cluster.isTracing = false
        cluster.time += 500_000_000
        let leader = cluster[1]
        cluster.turn(leader) { replica, now, liveness, effects in
            replica.core.becomePreCandidate(
                .start, now: now, liveness: liveness, effects: &effects)
        }
        func settle() {
            while let at = cluster.network.firstIndex(where: { $0.isRaft }) {
                let envelope = cluster.network.remove(at: at)
                if envelope.to != NodeID(3) { cluster.deliver(envelope) }
                for node in cluster.nodes { cluster.sync(node) }
            }
        }
        settle()
        for _ in 0..<8 { cluster.propose(leader, [1]) }
        settle()
        let (isLeader, last) = (leader.core.role == .leader, leader.core.lastIndex)
        #expect(isLeader)
        #expect(last == 9)
        /// What the leader sends after a refusal by node 3, whose log begins after `hint`.
        func shown(_ refused: LogIndex, hint: LogIndex, term: Term) -> LogIndex? {
            let reply = RaftMessage.AppendReply(
                rejected: true, index: refused, hintIndex: hint, hintTerm: term, readRound: 0,
                commit: hint, followEpoch: 0)
            cluster.deliver(
                Cluster.Envelope(
                    from: NodeID(3), to: NodeID(1),
                    payload: .raft(
                        RaftMessage(term: leader.core.term, body: .appendReply(reply)), records: [])
                ))
            defer { cluster.network.removeAll { $0.to == NodeID(3) } }
            for envelope in cluster.network where envelope.to == NodeID(3) {
                if case .raft(let message, _) = envelope.payload,
                    case .append(let append) = message.body
                {
                    return append.previousIndex
                }
            }
            return nil
        }
        cluster.network.removeAll { $0.to == NodeID(3) }
        let beyond = (
            shown(0, hint: 100, term: 1), shown(9, hint: 100, term: 1)
        )
        #expect(beyond.0 == 9)
        #expect(beyond.1 == nil)
        let inside = shown(0, hint: 6, term: 77)
        #expect(inside == 6)
    }
}
