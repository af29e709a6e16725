internal import Bytes
internal import NodeCore
internal import Raft
internal import Settings

/// This node's FLUSHALL and FLUSHDB commands that wait for a cut before them, and those that went ahead without one.
///
/// The node of a waiting flush takes part in both rounds of the cut. If its request only carried the label, a slow cut could be
/// taken after the flush had stopped waiting, and still be listed as the point before it.
struct FlushLabels {
    private static let waitMax = Interval.seconds(1)

    /// At most one for each session, oldest first.
    private var waits: [(session: SessionID, label: Cut.Label, deadline: Instant)] = []
    /// Not logged yet. Beyond `CutMessage.labelsMax`, further ones appear only in the node's own log.
    private var missed: [Cut.Label] = []
    private var sendAt = Instant(nanoseconds: .min)

    var isIdle: Bool { waits.isEmpty && missed.isEmpty }
    var deadline: Instant { isIdle ? .distantFuture : sendAt }
    /// As many of the waiting labels as fit into a cut.
    var waiting: [Cut.Label] { waits.prefix(CutMessage.labelsMax).map { $0.label } }

    func isWaiting(_ session: SessionID) -> Bool { waits.contains { $0.session == session } }

    mutating func add(_ text: String, of session: SessionID, _ context: inout NodeContext) {
        let label = Cut.Label(id: context.random.next(), time: context.date, text: text)
        let half = Interval(nanoseconds: context.configuration.requestTimeout.nanoseconds / 2)
        // A cut takes about seven round trips. The command must not time out meanwhile.
        let wait = min(
            context.liveness.scaled(min(Self.waitMax, half)),
            Interval(nanoseconds: half.nanoseconds * 3 / 2))
        waits.removeAll { $0.session == session }
        waits.append((session, label, context.now.boot + wait))
        sendAt = context.now.boot
    }

    /// Returns the sessions that can continue.
    mutating func logged(_ labels: [Cut.Label]) -> [SessionID] {
        missed.removeAll { labels.contains($0) }
        defer { waits.removeAll { labels.contains($0.label) } }
        return waits.filter { labels.contains($0.label) }.map { $0.session }
    }

    /// Ends the waits that are late, and repeats the requests to the system group's leader.
    mutating func proceed(
        leader: NodeID?, _ context: inout NodeContext, _ counts: inout Cuts.Counts,
        _ mail: inout CutMail
    ) {
        let now = context.now.boot
        guard sendAt <= now else { return }
        sendAt = now + Cuts.retryInterval
        for wait in waits where wait.deadline <= now {
            counts.missed += 1
            context.log(.warning, "cut-missed before=\"\(wait.label.text)\"")
            if missed.count < CutMessage.labelsMax { missed.append(wait.label) }
        }
        waits.removeAll { $0.deadline <= now }
        guard let leader, context.reaches(leader) else { return }
        if !missed.isEmpty { mail.append((leader, CutMessage(kind: .missed, labels: missed))) }
        if !waits.isEmpty { mail.append((leader, CutMessage(kind: .wanted))) }
    }
}
