internal import Bytes
internal import Cluster
internal import Commands
internal import Configuration
internal import PeerProtocol
internal import RESP
internal import Raft
internal import Replication
internal import Snapshot
internal import Store
internal import WAL

/// Founds a cluster from empty directories. Genesis, the first entry of the system group, holds
/// what must be the same on all nodes. Each node that applies it creates the data groups.
extension NodeState {
    private static let foundersPatience = Interval.seconds(10)

    /// Starts the system group. The bootstrap record is durable, so this node may vote.
    mutating func beginSystemGroup(now: ClockReading) {
        liveness.takePart(true)
        addReplica(GroupID.system, slots: nil, restored: .fresh(), now: now)
    }

    /// Proposes genesis if this node leads the system group and there is none yet.
    mutating func considerGenesis(now: ClockReading) {
        guard map == nil, replicas.contains(.system), replicas[.system].state.map == nil,
            replicas[.system].isLeader, replicas[.system].core.committedInTerm,
            replicas[.system].state.applied == replicas[.system].core.commit,
            replicas[.system].core.commit == replicas[.system].core.lastIndex
        else { return }
        // A founder that this process has not met yet may run an older program. If it does not come soon, it may be
        // gone, and the cluster begins with the oldest version.
        let isPatient = now.boot - diagnostics.startedAt < Self.foundersPatience
        guard !isPatient || peers.all.allSatisfy({ $0.hello != nil }) else { return }
        var founders: [ClusterMap.Member] = []
        var version = roster.versions.upperBound
        for member in roster.members {
            guard
                let storeID = standing.admitted.first(where: { $0.node == member.id.raw })?.storeID
            else { invariantFailed("a member without an identity") }
            let hello = peers.hello(of: member.id)
            if member.id != id {
                // A member without a hello here has only talked to an earlier start of this node.
                // Do not wait for it, it may be gone.
                version = min(version, hello?.version ?? roster.versions.lowerBound)
            }
            let zone = member.id == id ? configuration.zone : hello?.zone ?? ""
            founders.append(
                ClusterMap.Member(
                    id: member.id.raw, name: member.name, host: member.host,
                    peerPort: UInt16(member.port),
                    clientPort: member.id == id
                        ? UInt16(configuration.port) : hello?.clientPort ?? 0,
                    storeID: storeID.raw, zone: zone))
        }
        let ranges = SlotRange.even(groups: configuration.initialGroups)
        let groups =
            PlacementPlanner.found(
                ranges, on: founders, replicationFactor: configuration.replicationFactor)
        do throws(DecodeError) {
            let map = try ClusterMap(
                clusterID: (random.next(), random.next()),
                hashSeed: SipHash(key0: random.next(), key1: random.next()),
                clusterVersion: version, members: founders, groups: groups,
                replicationFactor: configuration.replicationFactor)
            var payload = ByteBuffer()
            map.encode(into: &payload)
            _ = replicas[.system].propose(.genesis, payload.readable, moment(now))
        } catch {
            fail("genesis cannot be made: \(error)")
        }
    }

    /// Reacts to a change of the system group's map. After genesis, writes it down and creates the
    /// data groups. Later, handles nodes that came or went.
    mutating func considerAdoption(now: ClockReading) {
        if splits.mustArrange, map != nil {
            splits.mustArrange = false
            arrangeGroups(now: now)
        }
        guard replicas.contains(.system),
            roster.examines(version: replicas[.system].state.mapVersion)
        else { return }
        guard let genesis = replicas[.system].state.map else { return }
        do throws(DecodeError) {
            let map = try ClusterMap(decoding: genesis.span)
            if let known = self.map {
                // A replay of the log passes through older maps, and after a recovery through the
                // old cluster's.
                guard map.clusterID == known.clusterID, map.isNewer(than: known) else {
                    return
                }
                changeNodes(to: map, genesis, now: now)
                return
            }
            guard map.member(id.raw)?.storeID == identity.storeID.raw else {
                fail("genesis names another data directory for this node")
                return
            }
            wal.write(NodeRecord.bound(genesis))
            standing.bind()
            adopt(map)
            arrangeGroups(now: now)
            // Later changes may have been applied together with genesis, so there may be new
            // members.
            if map.epoch > 0 { arrangePeers(now: now) }
            // From now on, liveness accepts the cluster's id.
            peers.announce()
            // Note the starts of peers that were admitted before there was a map: their next hello
            // may be far off.
            for at in peers.indices {
                if let hello = peers[at].hello { noteStart(hello) }
            }
            log(.notice, "genesis groups=\(map.groups.count) members=\(map.members.count)")
        } catch {
            fail("genesis cannot be read: \(error)")
        }
    }
}
