internal import Bytes
internal import Cluster
internal import Commands
internal import Configuration
internal import PeerProtocol
internal import Raft
internal import Replication
internal import Store

/// Each leader measures its groups once a second. It tells all nodes when it begins to lead, and whenever a figure has
/// changed notably, so an idle group causes no traffic. Only `KeyAffinity` is logged.
extension NodeState {
    /// How long a new leader of the system group waits for the figures of a group. It may have lost its majority.
    private static let loadPatience = Interval.seconds(30)
    /// How long a move waits for a node that is down, before the replica goes elsewhere.
    private static let receiverPatience = Interval.seconds(5)

    private var slightLoad: GroupLoad {
        GroupLoad(bytes: limits.slightBytes, rate: limits.slightRate)
    }

    mutating func measureLoads(now: ClockReading) {
        guard loads.beginsMeasuring(at: now.boot), replicas.contains(.system) else { return }
        for group in loads.meters.keys where !replicas.contains(group) || !replicas[group].isLeader
        {
            loads.meters[group] = nil
        }
        var news: [LoadReport] = []
        for group in replicas.ids.data where replicas[group].isLeader {
            guard let report = measure(group, now: now) else { continue }
            news.append(report)
            loads.note(report)
            leadsTooMany = true
        }
        for index in peers.links.openIndices where peers.links[index].peer != nil {
            tell(news, over: index)
        }
        suggestSplit(now: now)
        if loads.mustPlan, replicas[.system].isLeader { roster.check(at: now.boot) }
    }

    /// Reads a group's meter. Returns a report if there is something to tell.
    private mutating func measure(_ group: GroupID, now: ClockReading) -> LoadReport? {
        let term = replicas[group].core.term
        // A leader that still applies old entries does not know the size yet.
        guard let slots = replicas[group].state.slots,
            replicas[group].core.log.term(at: replicas[group].state.applied) == term
        else { return nil }
        var meter: LoadMeter
        if let old = loads.meters.removeValue(forKey: group), old.term == term, old.slots == slots {
            meter = old
        } else {
            meter = LoadMeter(
                replicas[group].state.context.keyspace, slots: slots, term: term,
                rate: loads.reports[group.raw]?.load.rate ?? 0,
                affinity: replicas[group].state.affinity, now: now.boot)
        }
        let load = meter.read(replicas[group].state.context.keyspace, now: now.boot)
        defer { loads.meters[group] = meter }
        updateAffinity(of: group, &meter, now: now)
        var report = LoadReport(group: group.raw, term: term, lastSlot: slots.last, load: load)
        report.notice = notice(of: meter)
        if let told = meter.told, !load.differs(from: told.load, slight: slightLoad),
            report.notice?.kind == told.notice?.kind
        {
            return nil
        }
        if let notice = report.notice, notice.kind == .keptTogether,
            meter.told?.notice?.kind != notice.kind
        {
            log(.warning, "split-refused group=\(group) \(Self.explanation(keys: notice.keys))")
        }
        meter.told = report
        return report
    }

    private mutating func updateAffinity(
        of group: GroupID, _ meter: inout LoadMeter, now: ClockReading
    ) {
        // Both calls that change the replica would wake an idle group.
        if replicas[group].hasAffinityWindow {
            meter.affinity.add(replicas[group].takeAffinityWindow())
        }
        guard configuration.autoSplit, room.onDisk == .ample,
            replicas[group].needsEntry(for: meter.affinity)
        else { return }
        let moment = moment(now)
        replicas[group].propose(meter.affinity, moment)
    }

    /// Tells a peer that was just linked the figures of all groups that this node leads.
    mutating func tellLoads(over index: Int) {
        let reports = loads.reports
        tell(loads.meters.keys.sorted().compactMap { reports[$0.raw] }, over: index)
    }

    private mutating func tell(_ reports: [LoadReport], over index: Int) {
        guard !reports.isEmpty, !peers.links[index].isClosing else { return }
        for first in stride(from: 0, to: reports.count, by: LoadReport.perFrameMax) {
            peers.links.send(.loads, over: index) {
                for report in reports[first...].prefix(LoadReport.perFrameMax) {
                    report.encode(into: &$0)
                }
            }
        }
    }

    mutating func hearLoads(_ body: Span<UInt8>) throws(DecodeError) {
        var reader = ByteReader(body)
        while reader.remaining > 0 { loads.note(try LoadReport(from: &reader)) }
        leadsTooMany = true
    }

    // MARK: For the planner

    /// What decides where replicas and leaders belong.
    var conditions: Conditions {
        var conditions = Conditions()
        conditions.slight = slightLoad
        conditions.loads = loads.reports.mapValues(\.load)
        conditions.priorities = prioritiesOfHealthyNodes
        if configuration.maxMemory > 0 { conditions.memoryLimits[id.raw] = configuration.maxMemory }
        for peer in peers.all {
            if let limit = peer.hello?.maxMemory, limit > 0 {
                conditions.memoryLimits[peer.id.raw] = limit
            }
        }
        for group in routes.ids.data { conditions.leaders[group.raw] = leader(of: group)?.raw }
        return conditions
    }

    /// The same, with all that may hold a move back for now.
    func conditions(for map: ClusterMap, now: Instant) -> Conditions {
        var conditions = conditions
        conditions.resting = loads.resting(at: now)
        conditions.filled = loads.filled(at: now)
        for peer in peers.all where !peers.isLinked(peer.id) || peer.space != .ample {
            conditions.unavailable.insert(peer.id.raw)
            if peers.isLinked(peer.id) || peer.unlinkedSince + Self.receiverPatience <= now {
                conditions.stalled.insert(peer.id.raw)
            }
        }
        if room.onDisk != .ample {
            conditions.unavailable.insert(id.raw)
            conditions.stalled.insert(id.raw)
        }
        // After a restart of all nodes, mere counting would undo what the figures have brought about.
        if !loads.covers(map), let since = replicas[.system].core.leadsSince {
            conditions.awaitsLoads = now < since + Self.loadPatience
        }
        return conditions
    }

    var prioritiesOfHealthyNodes: [UInt16: Int] {
        var priorities: [UInt16: Int] = [:]
        if room.onDisk == .ample, !snapshots.isLoading {
            priorities[id.raw] = configuration.leaderPriority
        }
        for peer in peers.all where peer.watch.wellSince != nil {
            priorities[peer.id.raw] = liveness.priority(of: peer.id)
        }
        for witness in witnesses { priorities[witness.raw] = nil }
        return priorities
    }
}
