internal import Bytes
internal import Cluster
internal import CommandTasks
@_spi(Admin) internal import Engine
internal import Groups
internal import Membership
internal import NodeCore
internal import PeerProtocol
internal import Raft
internal import Replication
internal import Sessions
internal import Settings
internal import Slots
internal import Snapshotting
internal import Tiering

/// The reply to SKEIN.STATUS, which `NodeStatus` parses. It works even when no group is available, and separates what
/// the node knows first-hand (`self`, `replica`, `reader`, `region`, `notice`, `traffic`, `archive`, `search` and `tenant` lines) from its possibly
/// stale map (`member`, `group` and `policy` lines).
enum StatusReport {
    typealias Line = ClusterReport.Line

    static func lines(_ engine: borrowing Engine, for user: [UInt8], secure: Bool) -> [Line] {
        var lines = [ownLine(engine)]
        guard let map = engine.membership.map else { return lines }
        let reached = engine.context.reachedNodes()
        let copysets = Copysets(map)
        for member in map.members {
            let flags = [
                ("witness", member.isWitness), ("drained", member.isDrained),
                ("leaving", member.isLeaving),
            ]
            lines.append(
                Line(
                    texts: [
                        ("kind", "member"), ("name", member.name), ("host", member.host),
                        ("flags", flags.filter(\.1).map(\.0).joined(separator: ",")),
                        ("zone", member.zone), ("host-label", member.machine),
                        ("region", member.region),
                    ],
                    numbers: [
                        ("number", Int(member.id)),
                        ("port", engine.context.clientPort(of: member, secure: secure)),
                        ("copyset", copysets.number(of: member.id)),
                        ("heard", reached.contains(NodeID(member.id)) ? 1 : 0),
                    ]))
        }
        lines.append(groupLine(0, slots: "", voters: map.systemVoters, parent: nil, map))
        let usesPolicies = map.usesPolicies
        for group in map.groups {
            lines.append(
                groupLine(
                    group.id, slots: group.slots.text,
                    voters: group.placement.voters, parent: group.parent, map))
            let load = engine.context.cluster.loads[group.id]?.load ?? GroupLoad()
            lines[lines.count - 1].texts.append(("target", list(group.placement.target)))
            lines[lines.count - 1].numbers += [("bytes", load.bytes), ("rate", load.rate)]
            lines[lines.count - 1].texts.append(("readers", list(group.placement.readers)))
            if usesPolicies, let violation = map.policyViolation(of: group) {
                lines[lines.count - 1].texts.append(("violation", violation))
            }
            if let status = engine.groups.readerStatus(of: GroupID(group.id), engine.context) {
                lines.append(
                    Line(
                        texts: [("kind", "reader"), ("state", status.rawValue)],
                        numbers: [("number", Int(group.id))]))
            }
        }
        if usesPolicies { lines += [policyLine(map)] + regionLines(map, engine.context) }
        for group in engine.groups.replicas.ids {
            lines.append(replicaLine(group, engine, reached: reached))
        }
        for group in engine.groups.replicas.ids.data where engine.groups.replicas[group].isLeader {
            guard
                let notice = engine.groups.meters[group].flatMap({
                    engine.groups.notice(of: group, $0, engine.context)
                })
            else {
                continue
            }
            let what =
                notice.kind == .keptTogether ? "not split" : "split for its size or for memory"
            let keys = engine.showsKeys(to: user) ? notice.keys : Engine.hiddenKeys
            let text =
                "\(what): the keys \(keys) are used together; \(Groups.affinityRemedy)"
            lines.append(
                Line(
                    texts: [("kind", "notice"), ("text", text)],
                    numbers: [("number", Int(group.raw))]))
        }
        lines.append(trafficLine(map, engine, for: user))
        if let archive = InfoReport.archiveFields(engine) {
            let keys = engine.context.access.secrets.archiveFingerprints.joined(separator: ",")
            let baseTime = Int(engine.archive?.meter.progress.baseTime ?? 0)
            lines.append(
                Line(
                    texts: [("kind", "archive"), ("keys", keys)] + archive.texts,
                    numbers: archive.numbers + [("last_base_ms", baseTime)]))
        }
        if let standby = InfoReport.standbyFields(engine) {
            lines.append(
                Line(texts: [("kind", "standby")] + standby.texts, numbers: standby.numbers))
        }
        for (_, service) in engine.clients.services.reversed() {
            lines += service.status(engine.groups.replicas, engine.context)
        }
        return lines
    }

    private static func ownLine(_ engine: borrowing Engine) -> Line {
        let state =
            if engine.context.whyNoMember != nil { "outside" } else if engine.context.isShuttingDown
            {
                "stopping"
            } else if engine.groups.snapshots.isLoading {
                "loading"
            } else if engine.context.capacity.onDisk != .ample {
                "disk-\(engine.context.capacity.onDisk)"
            } else if engine.context.capacity.disk.condition != .ok {
                "disk-\(engine.context.capacity.disk.condition)"
            } else if engine.context.diagnostics.host.isDiskNearlyFull {
                "disk-low"
            } else if engine.context.diagnostics.host.isLogDeleted {
                "files-deleted"
            } else if engine.groups.isSnapshotOverdue(engine.context) {
                "snapshot-overdue"
            } else { "up" }
        // Each change of the map increments one of these counters.
        let changes =
            engine.membership.map.map { $0.epoch + $0.revision + UInt64($0.clusterVersion) } ?? 0
        let progress: [(String, Int)] =
            engine.groups.snapshots.replays.progress.map {
                [("loaded-percent", $0.share / 100), ("load-seconds-left", $0.secondsLeft ?? 0)]
            } ?? []
        let refusals = HealthReport.ownRefusals(engine)
        let hasImporter =
            refusals.contains(.importMode)
            && engine.clients.hasImporter(engine.context.access.importID)
        return Line(
            texts: [
                ("kind", "self"), ("refusals", refusals.map(\.rawValue).joined(separator: ",")),
                ("cluster", engine.membership.map.map(PublicID.replicationID) ?? ""),
                (
                    "warnings",
                    HealthReport.ownWarnings(engine).map(\.rawValue).joined(separator: ",")
                ),
                ("state", state), ("reason", engine.context.whyNoMember ?? ""),
                ("relayed", engine.context.diagnostics.host.relayedPeers.joined(separator: ",")),
                ("appendfsync", engine.context.configuration.appendfsync.rawValue),
                ("file-differs", engine.membership.settings.differences.joined(separator: ",")),
                ("secrets", engine.context.access.secrets.fingerprints.joined(separator: ",")),
            ] + storedDirectives(engine) + storage(engine),
            numbers: [
                ("number", Int(engine.membership.id.raw)), ("map-version", Int(clamping: changes)),
                ("settings-version", Int(clamping: engine.membership.map?.settings.version ?? 0)),
                ("replication-factor", engine.membership.map?.replicationFactor ?? 0),
                ("replicas-possible", engine.membership.map?.replicasPossible() ?? 0),
                ("replicas-wanted", engine.context.replicasWanted),
                ("importer", hasImporter ? 1 : 0),
                ("http-port", engine.context.configuration.httpPorts.first ?? 0),
                (
                    "nodes-until-copyset",
                    engine.membership.map.map { Copysets($0).nodesUntilNext } ?? 0
                ),
                ("scarce-hosts", engine.membership.map?.scarceMachines ?? 0),
            ] + progress)
    }

    /// The field is absent while the cluster cannot store directives.
    private static func storedDirectives(_ engine: borrowing Engine) -> [(String, String)] {
        guard let map = engine.membership.map, map.clusterVersion >= ClusterSettings.storedSince
        else { return [] }
        return [("stored", map.settings.storedDirectives.keys.sorted().joined(separator: ","))]
    }

    private static func policyLine(_ map: ClusterMap) -> Line {
        let policy = map.policies.base
        let overrides = map.settings.values["placement-overrides"] ?? []
        var line = Line(
            texts: [
                ("kind", "policy"), ("survive", policy.survive.rawValue),
                ("leader-region", policy.leaderRegions.joined(separator: ",")),
                ("read-regions", policy.readRegions.joined(separator: ",")),
                ("overrides", String(decoding: overrides, as: UTF8.self)),
            ], numbers: [("read-replicas", policy.readersPerRegion)])
        if let unmetRequirement = map.unmetPolicyRequirement {
            line.texts.append(("obstacle", unmetRequirement))
        }
        return line
    }

    private static func regionLines(_ map: ClusterMap, _ context: borrowing NodeContext) -> [Line] {
        map.regions.compactMap { region in
            RegionReport.roundTripMicroseconds(to: region, context).map {
                Line(texts: [("kind", "region"), ("name", region)], numbers: [("round-trip", $0)])
            }
        }
    }

    /// The committed entries that a follower lacks, apart from those that are merely in flight to a distant one.
    static func lag(of follower: FollowerStatus, in group: GroupID, _ engine: borrowing Engine)
        -> UInt64
    {
        let commit = engine.groups.replicas[group].core.commit
        let inFlight = engine.groups.replicas[group].core.entriesInTransit(
            to: follower.id, now: engine.context.now.boot, liveness: engine.context.liveness)
        return commit - min(commit, follower.match + inFlight)
    }

    private static func groupLine(
        _ id: UInt32, slots: String, voters: [UInt16], parent: UInt32?, _ map: ClusterMap
    )
        -> Line
    {
        Line(
            texts: [("kind", "group"), ("slots", slots), ("voters", list(voters))],
            numbers: [
                ("number", Int(id)), ("parent", Int(parent ?? 0)),
                ("survive-region", map.mustSurviveRegion(id) ? 1 : 0),
            ])
    }

    private static func replicaLine(
        _ group: GroupID, _ engine: borrowing Engine, reached: Set<NodeID>
    ) -> Line {
        let commit = engine.groups.replicas[group].core.commit
        let members = engine.groups.replicas[group].core.members
        let state =
            if engine.groups.replicas[group].isLoading {
                "loading"
            } else if engine.groups.replicas[group].lacksState {
                "needs a snapshot"
            } else if engine.groups.doubtsLog(of: group, engine.context)
                || !engine.groups.replicas[group].core.isLogWhole
            {
                "repairing its log"
            } else { "" }
        let leads =
            engine.groups.replicas[group].isLeader
            && engine.groups.replicas[group].core.committedInTerm
            && engine.groups.replicas[group].hasState
        // For each follower being replicated to: how many committed entries it lacks.
        let followers = engine.groups.replicas[group].core.followers
            .filter { $0.state == .replicate && reached.contains($0.id) }
            .map { "\($0.id.raw):\(lag(of: $0, in: group, engine))" }
        let fillsWitness = engine.groups.witnessLag(of: group, engine.context).flatMap {
            $0.isCritical ? $0.node : nil
        }
        let unapplied = commit - min(commit, engine.groups.replicas[group].state.applied)
        let witnessFirst =
            engine.groups.replicas[group].isWitness
            ? engine.groups.replicas[group].core.log.firstIndex : 0
        return Line(
            texts: [
                ("kind", "replica"), ("state", state), ("voters", list(members.voters.map(\.raw))),
                ("outgoing", list(members.outgoing.map(\.raw))),
                ("followers", followers.joined(separator: ",")),
            ],
            numbers: [
                ("number", Int(group.raw)),
                ("term", Int(clamping: engine.groups.replicas[group].core.term)),
                ("commit", Int(clamping: commit)), ("unapplied", Int(clamping: unapplied)),
                ("leads", leads ? 1 : 0), ("fills-witness", Int(fillsWitness?.raw ?? 0)),
                ("leader", Int(engine.groups.replicas[group].core.leader?.raw ?? 0)),
                ("witness-first", Int(clamping: witnessFirst)),
            ])
    }

    private static func list(_ nodes: [UInt16]) -> String {
        nodes.map { "\($0)" }.joined(separator: ",")
    }

    /// The fields about tiering; none without it.
    private static func storage(_ engine: borrowing Engine) -> [(String, String)] {
        guard let tier = engine.context.tier else { return [] }
        return [
            ("storage-engine", engine.context.configuration.storage.engine.rawValue),
            ("storage-status", engine.groups.spiller.status.rawValue),
            ("cold-bytes", "\(tier.storedBytes)"), ("hits", "\(tier.statistics.hits)"),
            ("misses", "\(tier.statistics.misses)"),
            ("load-p99", "\(Int(tier.statistics.loadTimes.percentile(0.99)))"),
        ]
    }
}
