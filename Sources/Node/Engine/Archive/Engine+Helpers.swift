internal import Bytes
internal import Cluster
internal import Groups
internal import Membership
internal import NodeCore
internal import Raft
internal import Replication
internal import Settings

/// Which node runs the archiver, and which a standby's follower. The cluster's settings may name one. If they do not, or if
/// that node is silent, the system group's leader does. A host whose process fails names the next node.
///
/// Handing over the system group's leadership would not do: `leader-priority` and `leader-region` would move it back.
extension Engine {
    /// A new process repeats work, so a host that is only slow keeps its own for this long.
    private static let hostSilenceMax = Interval.seconds(3)

    /// Whether the host should run the cluster's one archiver. Only a node with current settings may, so that an outdated
    /// `archive-retention` deletes nothing.
    public var hostsArchiver: Bool {
        guard context.whyNoMember == nil, !context.isLoading else { return false }
        let named = membership.map?.settings.values[Membership.archiverHostKey]
        let host = named.flatMap { UInt16(String(decoding: $0, as: UTF8.self)) } ?? 0
        guard host == context.id.raw else { return standsIn(for: host) }
        return context.now.boot < context.access.confirmedAt + Self.hostSilenceMax
    }

    /// Whether the host should run the standby's one follower.
    public var hostsFollower: Bool {
        guard context.configuration.isStandby, context.whyNoMember == nil else { return false }
        return standbyRecord.node == context.id.raw || standsIn(for: standbyRecord.node)
    }

    /// Whether `host` is silent, and this node leads the system group and has applied all that earlier leaders logged.
    private func standsIn(for host: UInt16) -> Bool {
        if membership.map?.member(host) != nil,
            let heard = context.liveness.lastHeard(from: NodeID(host)),
            context.now.boot < heard + Self.hostSilenceMax
        {
            return false
        }
        guard context.access.isCurrent, !context.isLoading,
            groups.replicas.contains(.system), groups.replicas[.system].isLeader
        else { return false }
        let applied = groups.replicas[.system].state.applied
        let term = groups.replicas[.system].core.term
        return groups.replicas[.system].core.log.term(at: applied) == term
    }

    /// Replaces a process that hangs or fails. Call it once a second.
    mutating func superviseHelpers() {
        let now = context.now.boot
        let archives = context.configuration.archive.isOn && hostsArchiver
        if watchdogs.archiver.expires(isHost: archives, now: now) {
            let next = nextHost
            context.log(.warning, "archiver-replaced next=\(context.name(of: next))")
            if next != context.id {
                store(Array("\(next.raw)".utf8), as: Membership.archiverHostKey)
            }
        }
        if watchdogs.follower.expires(isHost: hostsFollower, now: now) {
            var record = standbyRecord
            record.node = nextHost.raw
            context.log(.warning, "standby-follower-replaced next=\(context.name(of: nextHost))")
            store(record.encoded, as: StandbyRecord.key)
        }
    }

    /// The reachable node with keys that follows this one, in a ring.
    private var nextHost: NodeID {
        let members = membership.map?.holders.filter { !$0.isWitness } ?? []
        let nodes = members.map { NodeID($0.id) }.filter { context.reaches($0) }.sorted()
        return nodes.first { $0 > context.id } ?? nodes.first ?? context.id
    }

    /// Changes one of the cluster's settings. The change may be lost, so the caller must come again.
    mutating func store(_ value: [UInt8], as name: String) {
        let change = ClusterSettings.Change(
            base: membership.map?.settings.version ?? 0, token: context.random.next(),
            values: [name: value])
        groups.replicas.withControl { membership.submit(.configure(change), &$0, &peers, &context) }
    }
}
