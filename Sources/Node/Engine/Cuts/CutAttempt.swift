internal import Bytes
internal import NodeCore
internal import Raft
internal import Settings

/// One attempt to take a cut, at its coordinator. Each round begins when all participants have replied to the one before.
struct CutAttempt {
    enum Outcome {
        case taken(Cut)
        case failed
    }

    private struct Participant {
        let node: NodeID
        var positions: [Cut.Position] = []
        var hasReplied = false
    }

    /// Nil while it is in progress.
    private(set) var outcome: Outcome?
    /// `CutMessage.changes` of all participants.
    private(set) var changes: UInt64 = 0
    private let id: UInt64
    private let mark: [UInt8]
    private let pause: Interval
    private var participants: [Participant]
    private var awaited = CutMessage.Kind.ready
    private var deadline: Instant
    private var cut = Cut(time: 0, positions: [])

    var nodes: [NodeID] { participants.map(\.node) }

    /// Begins an attempt; nil if a group has no leader that this node reaches.
    ///
    /// - Parameters:
    ///   - groups: ascending.
    ///   - guests: nodes that take part for their labels, even if they lead nothing.
    ///   - pause: for how long a leader may stop committing.
    init?(
        of groups: [GroupID], guests: [NodeID] = [], mark: [UInt8] = [], pause: Interval,
        _ replicas: borrowing LocalReplicas, _ context: inout NodeContext, _ mail: inout CutMail
    ) {
        var all: [Participant] = []
        for guest in guests where context.reaches(guest) { all.append(Participant(node: guest)) }
        for group in groups {
            guard let leader = replicas.leader(of: group, context), context.reaches(leader) else {
                return nil
            }
            let at = all.firstIndex { $0.node == leader } ?? all.count
            if at == all.count { all.append(Participant(node: leader)) }
            all[at].positions.append(Cut.Position(group: group, index: 0, term: 0))
        }
        id = context.random.next()
        self.mark = mark
        self.pause = pause
        participants = all
        deadline = context.now.boot + pause + pause
        ask(.probe, for: .ready, &mail)
    }

    /// How long both rounds may take together. The second one waits for the disks.
    static func timeout(pause: Interval, _ context: borrowing NodeContext) -> Interval {
        context.liveness.scaled(pause)
            + Interval(nanoseconds: 4 * context.configuration.electionTimeout.nanoseconds)
    }

    /// Takes a participant's reply. Those to other attempts and rounds are ignored.
    mutating func receive(
        _ reply: CutMessage, from node: NodeID, _ context: borrowing NodeContext,
        _ mail: inout CutMail
    ) {
        guard outcome == nil, reply.attempt == id,
            let at = participants.firstIndex(where: { $0.node == node && !$0.hasReplied })
        else { return }
        if reply.kind == .refused { return fail(&mail) }
        guard reply.kind == awaited else { return }
        let asked = participants[at].positions
        guard reply.positions.map(\.group) == asked.map(\.group),
            awaited == .held || reply.positions == asked
        else { return fail(&mail) }
        participants[at].positions = reply.positions
        participants[at].hasReplied = true
        if awaited == .held { changes &+= reply.changes }
        cut.labels += reply.labels.prefix(CutMessage.labelsMax - cut.labels.count)
        if participants.allSatisfy(\.hasReplied) { endRound(context, &mail) }
    }

    private mutating func endRound(_ context: borrowing NodeContext, _ mail: inout CutMail) {
        switch awaited {
        case .ready:
            deadline = context.now.boot + Self.timeout(pause: pause, context)
            ask(.hold, for: .held, &mail)
        case .held:
            cut.time = context.date
            cut.positions = participants.flatMap(\.positions).sorted { $0.group < $1.group }
            ask(.confirm, for: .confirmed, &mail)
        default: outcome = .taken(cut)
        }
    }

    mutating func checkDeadline(now: Instant, _ mail: inout CutMail) {
        if outcome == nil, deadline <= now { fail(&mail) }
    }

    /// Gives up, and lets the leaders commit again.
    mutating func fail(_ mail: inout CutMail) {
        outcome = .failed
        for node in nodes { mail.append((node, CutMessage(kind: .release, attempt: id))) }
    }

    private mutating func ask(
        _ kind: CutMessage.Kind, for reply: CutMessage.Kind, _ mail: inout CutMail
    ) {
        awaited = reply
        for at in participants.indices {
            participants[at].hasReplied = false
            let message = CutMessage(
                kind: kind, attempt: id, positions: participants[at].positions, pause: pause,
                mark: mark)
            mail.append((participants[at].node, message))
        }
    }
}
