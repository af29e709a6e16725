internal import Bytes
internal import Commands
public import NodeCore
public import PeerProtocol
public import Peers
internal import Raft
internal import Replication
internal import Settings
internal import Slots

/// Each leader measures its groups once a second. It reports to all nodes when it becomes leader, and whenever a metric
/// changes significantly, so an idle group causes no traffic. Only `KeyAffinity` is logged.
///
/// Because all nodes get the reports, a new leader of the system group has them at once, any node can serve `skein balance`, and
/// leaderships are balanced without instructions that could be lost.
extension Groups {
    /// Whether it is time for `measureLoads`.
    public mutating func beginsMeasuring(_ context: borrowing NodeContext) -> Bool {
        guard context.now.boot >= measureAt else { return false }
        measureAt = context.now.boot + .seconds(1)
        return replicas.contains(.system)
    }

    /// Reads the meters of the groups that this node leads, and sends the peers the reports that have changed. Returns
    /// those reports.
    public mutating func measureLoads(_ peers: inout Peers, _ context: inout NodeContext)
        -> [LoadReport]
    {
        for group in meters.keys where !replicas.contains(group) || !replicas[group].isLeader {
            meters[group] = nil
        }
        tellFollowerAccesses(&peers)
        var news: [LoadReport] = []
        for group in replicas.ids.data where replicas[group].isLeader {
            if let report = measure(group, &context) { news.append(report) }
        }
        for peer in peers.all { tell(news, to: peer.id, &peers) }
        return news
    }

    /// Reads a group's meter. Returns a report if it is the first or has changed significantly.
    private mutating func measure(_ group: GroupID, _ context: inout NodeContext) -> LoadReport? {
        let term = replicas[group].core.term
        // A leader that still applies old entries does not know the size yet.
        guard let slots = replicas[group].state.slots, !replicas[group].state.isRetired,
            replicas[group].core.log.term(at: replicas[group].state.applied) == term
        else { return nil }
        var meter: LoadMeter
        if let old = meters.removeValue(forKey: group), old.term == term, old.slots == slots {
            meter = old
        } else {
            meter = LoadMeter(
                replicas[group].state.context.keyspace, slots: slots, term: term,
                last: context.cluster.loads[group.raw],
                affinity: replicas[group].state.affinity, now: context.now.boot)
        }
        // Taking an empty window would wake an idle group.
        let window =
            replicas[group].hasAffinityWindow
            ? replicas[group].takeAffinityWindow() : AffinityWindow()
        meter.read(
            replicas[group].state.context.keyspace, scripts: window.scripts, now: context.now.boot)
        meter.affinity.add(window)
        defer { meters[group] = meter }
        logAffinity(of: group, meter, context)
        // After a start, the group looks smaller than it is until its indexes are complete.
        if context.cluster.loads[group.raw] == nil, replicas[group].isBuildingDerivedState {
            return nil
        }
        var report = LoadReport(
            group: group.raw, term: term, lastSlot: slots.last, blocks: meter.blocks,
            scripts: meter.scriptRate)
        report.protected = meter.affinity.protected.intersection(slots.blocks.dropFirst())
        report.notice = notice(of: group, meter, context)
        if let told = meter.told, !report.differs(from: told, slight: context.limits.slightLoad) {
            return nil
        }
        if let notice = report.notice, notice.kind == .keptTogether,
            meter.told?.notice?.kind != notice.kind
        {
            context.log(
                .warning, "split-refused group=\(group) \(Self.explanation(keys: notice.keys))")
        }
        meter.told = report
        return report
    }

    private mutating func logAffinity(
        of group: GroupID, _ meter: LoadMeter, _ context: borrowing NodeContext
    ) {
        guard context.configuration.autoSplit, context.capacity.onDisk == .ample,
            replicas[group].needsEntry(for: meter.affinity)
        else { return }
        let moment = context.moment
        replicas[group].propose(meter.affinity, moment)
    }

    /// Tells a peer that was just linked the metrics of all groups that this node leads.
    func tellLoads(to peer: NodeID, _ peers: inout Peers, _ context: borrowing NodeContext) {
        tell(meters.keys.sorted().compactMap { context.cluster.loads[$0.raw] }, to: peer, &peers)
    }

    private func tell(_ reports: [LoadReport], to peer: NodeID, _ peers: inout Peers) {
        for first in stride(from: 0, to: reports.count, by: LoadReport.perFrameMax) {
            peers.send(.loads, to: peer) {
                for report in reports[first...].prefix(LoadReport.perFrameMax) {
                    report.encode(into: &$0)
                }
            }
        }
    }
}
