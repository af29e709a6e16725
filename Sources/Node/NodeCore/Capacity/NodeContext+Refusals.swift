internal import Bytes
internal import Cluster
internal import PeerProtocol
public import Raft
public import Replication

/// Refusals of commands that add data: when the keys take more than `maxmemory` or than the smallest node has, and on a
/// disk that is nearly full. As in Redis they apply to commands with the flag `denyoom`; reads and deletions continue.
///
/// For memory, the leader decides before it proposes, and the refusal takes the command's place in the log. So the
/// order within a session, exactly-once execution and replica consistency need no special handling. Only the arguments
/// stay out of the log. A leader knows its own `maxmemory`; a follower with a lower limit says in its hello when it is full.
///
/// Every member reports its disk space in its hello, and a leader that is short of it transfers leadership. While the
/// members with space are a majority of each group, clients notice nothing. Otherwise commands that add data are
/// refused on arrival, because the log has no space even for their refusals. Deletions continue until a majority cannot
/// write at all.
extension NodeContext {
    /// Why this node refuses, as the group's leader, commands that add data; nil if it accepts them.
    public func growthRefusal(in group: GroupID) -> GrowthRefusal? {
        if isAnyoneShortOfCapacity, lacksCapacity(group, from: .low) { return .disk }
        if cluster.holdsTenants(group) {
            if capacity.hasBeenShort(now: now.boot) { return .disk }
            let isFull = capacity.memory.fullTenantGroups.contains(group) || hasFullFollower(group)
            return isFull ? .memory : nil
        }
        if capacity.refusal == nil, !cluster.peersWithFullMemory.isEmpty, hasFullFollower(group) {
            return .memory
        }
        return capacity.refusal
    }

    /// Why this node refuses commands that add data, for the first group that it leads and refuses them in. A tenant
    /// whose memory is full is reported with the tenant instead.
    public func growthRefusal(asLeaderOf replicas: borrowing LocalReplicas) -> GrowthRefusal? {
        for group in replicas.ids.data where replicas[group].isLeader {
            guard let refusal = growthRefusal(in: group) else { continue }
            if refusal != .memory || !cluster.holdsTenants(group) { return refusal }
        }
        return nil
    }

    /// Whether a peer might, as leader, add more data than this node may hold.
    public var hasLargerPeer: Bool {
        cluster.peers.contains { Self.isLimit(dataBytesMax, below: $0.hello?.maxMemory ?? 0) }
    }

    /// A peer at its `maxmemory` does not count if that is no lower than this node's. Its hello would lag behind deletions. But this
    /// node cannot know what tenants take on a peer, which may have other groups.
    private func hasFullFollower(_ group: GroupID) -> Bool {
        guard !cluster.peersWithFullMemory.isEmpty, let placement = map?.placement(of: group.raw)
        else { return false }
        return cluster.peersWithFullMemory.contains {
            guard let hello = $0.hello else { return false }
            if cluster.holdsTenants(group) { return hello.fullTenantGroups.contains(group.raw) }
            return placement.voters.contains($0.id.raw)
                && (hello.areKeysCrowdedOut
                    || hello.isMemoryFull && Self.isLimit(hello.maxMemory, below: dataBytesMax))
        }
    }

    /// 0 stands for no limit.
    private static func isLimit(_ bytes: Int, below other: Int) -> Bool {
        bytes > 0 && (other == 0 || bytes < other)
    }

    /// Why a command must not be queued at all; nil if it may be.
    ///
    /// - Parameter group: nil for a cross-group command. Unless all groups lack space, each group refuses its own part.
    public func diskRefusal(adds: Bool, in group: GroupID?) -> GrowthRefusal? {
        // The usual case: nobody is short of space.
        guard isAnyoneShortOfCapacity else { return nil }
        let groups = group.map { [$0] } ?? map?.keyGroups.map { GroupID($0.id) } ?? []
        let isShort =
            !groups.isEmpty && groups.allSatisfy { lacksCapacity($0, from: adds ? .low : .full) }
        return isShort ? .disk : nil
    }

    private var isAnyoneShortOfCapacity: Bool {
        capacity.onDisk != .ample || cluster.isAnyPeerShortOfSpace
    }

    /// Whether some voter of the group is at level `short` or worse, and the connected voters with more space are not a
    /// majority.
    private func lacksCapacity(_ group: GroupID, from short: LogSpace) -> Bool {
        guard let map = map else { return false }
        let voters = map.placement(of: group.raw)?.voters ?? map.staying.map(\.id)
        var isAnyShort = false
        var withCapacity = 0
        for voter in voters {
            guard let space = voter == id.raw ? capacity.onDisk : cluster.space(of: NodeID(voter))
            else {
                continue
            }
            if space >= short { isAnyShort = true } else { withCapacity += 1 }
        }
        return isAnyShort && withCapacity <= voters.count / 2
    }
}
