internal import Bytes
internal import Cluster
internal import NodeCore
internal import Raft
internal import Replication
internal import Settings

/// Takes the archive's cuts, one at a time, and logs them in the system group. It lives for one term of that group's
/// leader, so the positions in the log never decrease.
///
/// Cuts are entries and not replicated state, because only the archiver reads them.
struct CutLogger {
    /// An entry whose labels are acknowledged once it is committed.
    private struct Uncommitted {
        let index: LogIndex
        let nodes: [NodeID]
        let labels: [Cut.Label]
    }

    let term: Term
    var attempt: CutAttempt?
    /// The cut that it has proposed last, its `CutAttempt.changes`, and a version of the map that this certainly includes.
    private(set) var newest: (cut: Cut, changes: UInt64, mapVersion: Int)?
    private var mapVersionAtStart = 0
    /// The nodes that have asked for a cut since the last attempt began.
    private var requesters: [NodeID] = []
    /// The next cut is logged even if nothing has changed.
    private var isForced = false
    private var uncommitted: [Uncommitted] = []
    private var dueAt = Instant(nanoseconds: .min)
    private var retryAt = Instant(nanoseconds: .min)

    init(term: Term) { self.term = term }

    /// When the next attempt begins; nil while one is in progress or being logged.
    var beginsAt: Instant? {
        guard attempt == nil, uncommitted.isEmpty else { return nil }
        return requesters.isEmpty ? max(dueAt, retryAt) : retryAt
    }

    mutating func request(by node: NodeID) {
        if !requesters.contains(node) { requesters.append(node) }
    }

    /// Logs that commands went ahead without a cut. Their node repeats this until it is acknowledged.
    mutating func logMissed(
        _ labels: [Cut.Label], of node: NodeID, _ system: inout Replica, _ moment: Moment
    ) {
        for label in labels where uncommitted.count < CutMessage.labelsMax {
            if uncommitted.contains(where: { $0.labels.contains(label) }) { continue }
            var payload = ByteBuffer()
            label.encode(into: &payload)
            guard system.propose(.missedCut, payload.readable, moment) else { return }
            uncommitted.append(
                Uncommitted(index: system.core.lastIndex, nodes: [node], labels: [label]))
        }
    }

    mutating func proceed(
        _ replicas: inout LocalReplicas, _ context: inout NodeContext, _ counts: inout Cuts.Counts,
        _ mail: inout CutMail
    ) {
        acknowledge(upTo: replicas[.system].core.commit, &mail)
        let now = context.now.boot
        if let beginsAt, beginsAt <= now { begin(replicas, &context, &mail) }
        attempt?.checkDeadline(now: now, &mail)
        guard let outcome = attempt?.outcome else { return }
        var isTaken = false
        if case .taken(let cut) = outcome {
            guard replicas[.system].state.applied >= cut.positions[0].index else { return }
            isTaken = log(cut, &replicas[.system], context.moment)
        }
        attempt = nil
        if isTaken {
            counts.taken += 1
        } else {
            counts.failed += 1
            dueAt = now
            // As long as the pause may have been, so that failing cuts cannot stop the writes.
            retryAt = now + Cuts.pause(context)
        }
    }

    private mutating func begin(
        _ replicas: borrowing LocalReplicas, _ context: inout NodeContext, _ mail: inout CutMail
    ) {
        if context.clusterTime != nil, let groups = Self.groups(replicas[.system]) {
            attempt = CutAttempt(
                of: groups, guests: requesters, pause: Cuts.pause(context), replicas, &context,
                &mail)
        }
        guard attempt != nil else {
            retryAt = context.now.boot + Cuts.retryInterval
            return
        }
        if !requesters.isEmpty { isForced = true }
        requesters = []
        mapVersionAtStart = replicas[.system].state.mapVersion
        dueAt = context.now.boot + context.configuration.archive.interval
    }

    /// Proposes a cut unless it has nothing new. Returns false if it cannot be used.
    private mutating func log(_ cut: Cut, _ system: inout Replica, _ moment: Moment) -> Bool {
        // A split or merge is in the map before it is in its groups' logs. So the map shows one that the cut overlaps.
        guard Self.groups(system) == cut.positions.map(\.group) else { return false }
        let changes = attempt?.changes ?? 0
        if let newest, !isForced, cut.labels.isEmpty, newest.mapVersion == system.state.mapVersion,
            newest.changes == changes, newest.cut.positions.map(\.term) == cut.positions.map(\.term)
        {
            return true
        }
        var payload = ByteBuffer()
        cut.encode(into: &payload)
        guard system.propose(.cut, payload.readable, moment) else { return false }
        uncommitted.append(
            Uncommitted(
                index: system.core.lastIndex, nodes: attempt?.nodes ?? [], labels: cut.labels))
        newest = (cut, changes, mapVersionAtStart)
        isForced = false
        return true
    }

    private mutating func acknowledge(upTo commit: LogIndex, _ mail: inout CutMail) {
        while let entry = uncommitted.first, entry.index <= commit {
            uncommitted.removeFirst()
            for node in entry.nodes where !entry.labels.isEmpty {
                mail.append((node, CutMessage(kind: .logged, labels: entry.labels)))
            }
        }
    }

    /// The groups of a cut by the applied map, which the node's own may be ahead of or behind.
    private static func groups(_ system: borrowing Replica) -> [GroupID]? {
        guard let bytes = system.state.map, let map = try? ClusterMap(decoding: bytes.span) else {
            return nil
        }
        return Cuts.dataGroups(of: map).map { [GroupID.system] + $0 }
    }
}
