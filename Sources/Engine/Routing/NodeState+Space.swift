internal import Bytes
internal import Cluster
internal import Commands
internal import PeerProtocol
internal import Raft
internal import Replication

/// How much room the log's disk has, according to the host.
public enum LogSpace: UInt8, Comparable, Sendable {
    case ample = 0
    /// No further segment can be prepared, or the host's reserve is in use. The open segment can
    /// still be written.
    case low = 1
    /// The log cannot continue until there is room.
    case full = 2

    public static func < (left: LogSpace, right: LogSpace) -> Bool {
        left.rawValue < right.rawValue
    }
}

/// Handles members whose disks are full.
///
/// Every member says in its hello how much room it has. A leader without room transfers leadership
/// to a member that has more. While those with room are a majority of each group, clients notice nothing.
/// When they are not, commands that add data are refused on arrival, before they are queued: the
/// log does not even have room for their refusals. Commands that remove data continue until a
/// majority cannot write at all.
extension NodeState {
    /// How long to wait before a follower is sent a snapshot again that it had no room for.
    static let snapshotRetryTime = Interval.seconds(10)

    /// The log's disk has less or more room than before.
    mutating func logSpaceChanged(to space: LogSpace, now: ClockReading) {
        guard room.changed(to: space, now: now.boot) else { return }
        considerSpace(now: now)
        sendHelloAgain()
        // A new snapshot may make room.
        snapshots.checkSoon()
    }

    /// Transfers leadership to members with more room while this node is short of it. Called once
    /// per turn.
    mutating func considerSpace(now: ClockReading) {
        guard room.mustTransfer(now: now.boot) else { return }
        let better = peers.all.filter { $0.space < room.onDisk && peers.isLinked($0.id) }
            .sorted { $0.space < $1.space }
        let moment = moment(now)
        for group in replicas.ids where replicas[group].isLeader {
            _ = better.first { replicas[group].transferLeadership(to: $0.id, moment) }
        }
    }

    /// Why this node refuses, as the group's leader, commands that add data; nil if it accepts them.
    func growthRefusal(in group: GroupID) -> GrowthRefusal? {
        isAnyoneShortOfRoom && lacksRoom(group, from: .low) ? .disk : room.refusal
    }

    /// Why a command must not be queued at all; nil if it may be.
    ///
    /// - Parameter group: nil for a command over several. Unless all lack room, each of them refuses its own part.
    func diskRefusal(adds: Bool, in group: GroupID?) -> GrowthRefusal? {
        // The usual case: nobody is short of room.
        guard isAnyoneShortOfRoom else { return nil }
        let groups = group.map { [$0] } ?? routes.ids.data
        let isShort =
            !groups.isEmpty && groups.allSatisfy { lacksRoom($0, from: adds ? .low : .full) }
        return isShort ? .disk : nil
    }

    private var isAnyoneShortOfRoom: Bool {
        room.onDisk != .ample || peers.isAnyShortOfRoom
    }

    /// Whether some of the group's voters have so little room or less, and the connected ones with more are no majority.
    private func lacksRoom(_ group: GroupID, from short: LogSpace) -> Bool {
        guard let map else { return false }
        let voters = map.placement(of: group.raw)?.voters ?? map.staying.map(\.id)
        var (isAnyShort, withRoom) = (false, 0)
        for voter in voters {
            guard let space = voter == id.raw ? room.onDisk : peers.space(of: NodeID(voter)) else {
                continue
            }
            if space >= short { isAnyShort = true } else { withRoom += 1 }
        }
        return isAnyShort && withRoom <= voters.count / 2
    }
}

extension TransactionQueue {
    /// Whether one of the queued commands may add data.
    var addsData: Bool {
        tableIDs.contains { CommandTable.all[Int($0)].flags.contains(.denyoom) }
    }

    /// Whether one of them runs a script.
    var runsScript: Bool { tableIDs.contains { CommandTable.all[Int($0)].script != nil } }
}
