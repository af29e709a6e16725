public import Bytes
public import Raft
internal import Replication

/// Executes a `ReadStep` on this node's replica of a group, and appends the reply. False if the leader must be asked.
public typealias LocalRead =
    (GroupID, _ step: Span<UInt8>, _ needsLease: Bool, _ reply: inout ByteBuffer) -> Bool

/// Requests of one transaction that are sent together, and their results.
final class ReadRound {
    /// Bytes of all replies to an attempt. Beyond it the job takes locks, where more is allowed.
    static let replyBytesMax = 32 << 20

    /// `done` if all requests were; otherwise what stands most in the way of another try.
    fileprivate(set) var verdict = StepVerdict.done
    fileprivate(set) var replies: [Reply]
    fileprivate(set) var replyBytes = 0
    private var stampBytes = ByteBuffer()
    private var stamps: [(group: GroupID, place: Range<Int>)] = []
    fileprivate var missing: Int
    /// Nil once it has been called.
    fileprivate var then: ((ReadRound) -> Void)?

    /// - Parameter hasReplies: false for validations, which have only verdicts.
    init(count: Int, hasReplies: Bool = true, then: @escaping (ReadRound) -> Void) {
        replies = Array(repeating: [], count: hasReplies ? count : 0)
        missing = count
        self.then = then
    }

    var stampCount: Int { stamps.count }

    /// Lends each stamp to `body`, and drops them.
    func takeStamps(_ body: (GroupID, Span<UInt8>) -> Void) {
        let bytes = stampBytes.take()
        for (group, place) in stamps { body(group, bytes.readable.extracting(place)) }
    }

    fileprivate func keep(stamp: Span<UInt8>, of group: GroupID) {
        if stamps.isEmpty {
            stamps.reserveCapacity(replies.count)
            stampBytes.reserve(replies.count * 2 * stamp.count)
        }
        stamps.append((group, stampBytes.count..<stampBytes.count + stamp.count))
        stampBytes.append(stamp)
    }
}

/// Collects the requests of all transactions into one `ReadStep` per group, and distributes the results.
final class ReadSteps {
    /// Of a step that goes to a leader: what a frame has space for. A longer request gets the verdict `unavailable`.
    private static let bytesMax = 32 << 10

    /// Steps that are kept for reuse, with their buffers.
    private static let sparesMax = 256

    private final class Step {
        var group = GroupID.system
        var needsLeader = false
        /// Any follower may execute it. Predictions should come from the newest state within reach.
        var suitsFollower = false
        var bytes = ByteBuffer()
        var receivers: [(round: ReadRound, position: Int)] = []
    }

    private var spares: [Step] = []
    /// In the order of their first requests.
    private var unsent: [Step] = []
    /// By twice the group's number, plus one if it needs the leader: the step that takes further requests.
    private var open: [Step?] = []
    private var inFlight: [UInt32: Step] = [:]
    /// The rounds that have all their results.
    private var complete: [ReadRound] = []
    private var scratch = ByteBuffer()

    var hasWork: Bool { !unsent.isEmpty || !complete.isEmpty }

    func isInFlight(_ number: UInt32) -> Bool { inFlight[number] != nil }

    /// Adds the request at a position of a round.
    func add(
        _ action: ReadStep.Action, to group: GroupID, needsLeader: Bool, for round: ReadRound,
        at position: Int, _ encode: (inout ByteBuffer) -> Void
    ) {
        var body = scratch.take()
        encode(&body)
        let slot = 2 * Int(group.raw) + (needsLeader ? 1 : 0)
        while open.count <= slot { open.append(nil) }
        let step: Step
        if let last = open[slot], last.bytes.count + body.count + 8 <= Self.bytesMax {
            step = last
        } else {
            step = spares.popLast() ?? Step()
            step.group = group
            step.needsLeader = needsLeader
            step.suitsFollower = !needsLeader
            open[slot] = step
            unsent.append(step)
        }
        if action != .read { step.suitsFollower = false }
        ReadStep.append(action, body.readable, to: &step.bytes)
        step.receivers.append((round, position))
        body.removeAll(keepingCapacityUpTo: Self.bytesMax)
        scratch = body
    }

    /// Executes the steps here where that is possible, and calls `send` for the others. It returns the number under which
    /// the reply will come.
    func flush(_ local: LocalRead, send: (GroupID, [UInt8], _ suitsFollower: Bool) -> UInt32) {
        var reply = scratch.take()
        for step in unsent {
            open[2 * Int(step.group.raw) + (step.needsLeader ? 1 : 0)] = nil
            var bytes = step.bytes.take()
            if local(step.group, bytes.readable, step.needsLeader, &reply) {
                distribute(reply.readable, of: step, otherwise: .unavailable)
                reply.removeAll(keepingCapacityUpTo: Self.bytesMax)
            } else if bytes.count > Self.bytesMax {
                distribute(Span(), of: step, otherwise: .unavailable)
            } else {
                inFlight[send(step.group, bytes.copyBytes(), step.suitsFollower)] = step
            }
            bytes.removeAll(keepingCapacityUpTo: 4 << 10)
            step.bytes = bytes
        }
        unsent.removeAll(keepingCapacity: true)
        scratch = reply
    }

    /// Takes a leader's reply. If it is empty, the verdicts are `gone`: no leader has replied.
    func receive(_ reply: Span<UInt8>, to number: UInt32) {
        guard let step = inFlight.removeValue(forKey: number) else {
            invariantFailed("a reply to a read step that was not sent")
        }
        distribute(reply, of: step, otherwise: .gone)
    }

    /// Calls the continuations of the complete rounds.
    func continueRounds(until mustStop: () -> Bool) {
        var rounds = exchange(&complete, with: [])[...]
        while !mustStop(), let round = rounds.popFirst() { round.then.take()?(round) }
        if !rounds.isEmpty { complete.insert(contentsOf: rounds, at: 0) }
    }

    private func distribute(_ reply: Span<UInt8>, of step: Step, otherwise: StepVerdict) {
        var receivers = exchange(&step.receivers, with: [])
        var next = 0
        ReadStep.forEachResult(in: reply) { verdict, stamp, reply in
            guard next < receivers.count else { return }
            let (round, position) = receivers[next]
            next += 1
            if !stamp.isEmpty { round.keep(stamp: stamp, of: step.group) }
            round.replyBytes += reply.count
            guard round.replyBytes <= ReadRound.replyBytesMax else {
                return finish(round, .unavailable)
            }
            if position < round.replies.count { round.replies[position] = reply.copied }
            finish(round, verdict)
        }
        for (round, _) in receivers[next...] { finish(round, otherwise) }
        receivers.removeAll(keepingCapacity: true)
        step.receivers = receivers
        if spares.count < Self.sparesMax { spares.append(step) }
    }

    private func finish(_ round: ReadRound, _ verdict: StepVerdict) {
        if verdict == .unavailable || round.verdict == .done { round.verdict = verdict }
        round.missing -= 1
        if round.missing == 0 { complete.append(round) }
    }
}
