import Bytes
import Cluster
import Raft
import Slots
import Snapshotting

@_spi(Admin) @testable import Engine
@testable import Groups
@testable import Membership
@testable import NodeCore
@testable import Routing

/// Calls into single parts, for tests that need a situation which no input produces at will.
extension Engine {
    /// Pretends that the host has measured this much memory.
    mutating func setProcessMemory(_ bytes: Int) {
        var facts = HostFacts()
        facts.memoryBytes = bytes
        context.diagnostics.update(facts, now: Instant(nanoseconds: 0))
        membership.noteProcessMemory(bytes, &peers, &context)
    }

    /// Adds an empty group that the map does not name.
    mutating func addGroup(_ group: GroupID) {
        groups.addReplica(
            group, slots: SlotRange.even(groups: 1)[0], restored: .fresh(), &peers, &context)
        handleEvents()
    }

    /// Acts as if a new map had dropped the group.
    mutating func retireGroup(_ group: GroupID) {
        router.retiredGroups.append(group)
        context.needsFullTurn = true
    }

    mutating func reportDivergence(of group: GroupID, at index: LogIndex) {
        groups.diverged(group, at: index, &peers, &context)
    }

    mutating func load(_ snapshot: StoredSnapshot, into group: GroupID) {
        groups.snapshots.beginLoading(
            snapshot, into: group, isAtStart: false, &groups.replicas, &peers, &context)
    }

    var health: HealthVerdict { ClusterHealth(groups.replicas, context).verdict }
}
