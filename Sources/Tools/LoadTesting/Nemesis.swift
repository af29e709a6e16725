import Administration
import Bytes
import JSONCoding
internal import ToolSupport

/// Causes the faults of `skein verify`, one at a time. It undoes each before it returns, except a transfer of leadership,
/// which the cluster's own balancing corrects.
struct Nemesis {
    private enum Fault { case transfer, split, killLeader, pauseLeader, killAll }

    /// What it needs of a row of `ClusterAdmin.groups`.
    private struct Shard {
        let number, firstSlot, lastSlot: Int
        let leader: String
        let followers: [String]
        let isSettled: Bool

        init(_ row: JSON) {
            number = row["number"].integer ?? 0
            (firstSlot, lastSlot) = (row["first_slot"].integer ?? 0, row["last_slot"].integer ?? 0)
            leader = row["leader"].plain
            let others = row["down"].elements.map(\.plain) + [leader]
            followers = row["nodes"].elements.map(\.plain).filter { !others.contains($0) }
            isSettled = row["state"].plain == "settled"
        }
    }

    private static let changeSeconds = 30

    private let member: Member
    private let cluster: LocalCluster?
    private let run: VerifyRun
    /// The rest of a shuffled round, so that every fault comes equally often.
    private var planned: [Fault] = []
    private var (attempts, successes) = (0, 0)
    private var leftovers: [String] = []

    /// - Parameter cluster: nil if the nodes are not this program's to kill.
    init(_ member: Member, _ cluster: LocalCluster?, _ run: VerifyRun) {
        (self.member, self.cluster, self.run) = (member, cluster, run)
    }

    var warnings: [String] { leftovers + (attempts == 0 ? ["no fault was caused"] : []) }

    /// A run without the faults that were asked for proves too little.
    var inconclusiveReasons: [String] {
        attempts > 0 && successes == 0
            ? ["all \(attempts) attempts to cause a fault have failed"] : []
    }

    /// Causes the next fault. If that fails, the timeline says why.
    mutating func strike() {
        if planned.isEmpty {
            planned =
                ([.transfer, .split]
                + (cluster == nil ? [] : [.killLeader, .pauseLeader, .killAll])).shuffled()
        }
        attempts += 1
        do {
            guard
                let shard = try shards().filter({ $0.isSettled && !$0.leader.isEmpty })
                    .randomElement()
            else {
                throw ConnectionError("no group is settled")
            }
            try cause(planned.removeLast(), in: shard)
            successes += 1
        } catch {
            run.note(fault: "a fault has failed: \(error)")
        }
    }

    private mutating func cause(_ fault: Fault, in shard: Shard) throws {
        let downtime = Interval.milliseconds(.random(in: 1000...3000))
        switch fault {
        case .transfer:
            guard let heir = shard.followers.randomElement() else {
                throw ConnectionError("group \(shard.number) has no other node to lead it")
            }
            run.note(
                fault:
                    "transfer the leadership of group \(shard.number) from \(shard.leader) to \(heir)"
            )
            _ = try member.administer { try await $0.transfer(shard.number, to: heir).title }
        case .split: try splitAndMerge(shard, after: downtime)
        case .killLeader, .killAll:
            let names = fault == .killAll ? LocalCluster.names : [shard.leader]
            run.note(fault: "kill -9 " + names.joined(separator: ", "))
            for name in names { cluster?.kill(name) }
            run.wait(downtime)
            run.note(fault: "restart " + names.joined(separator: ", "))
            try cluster?.start()
        case .pauseLeader:
            run.note(fault: "pause \(shard.leader)")
            cluster?.setPaused(true, shard.leader)
            run.wait(downtime)
            run.note(fault: "resume \(shard.leader)")
            cluster?.setPaused(false, shard.leader)
        }
    }

    private mutating func splitAndMerge(_ shard: Shard, after pause: Interval) throws {
        run.note(fault: "split group \(shard.number)")
        let split = try member.administer { try await $0.split(shard.number) }
        leftovers.append(
            "the slots \(shard.firstSlot) to \(shard.lastSlot) may still be split: see skein group list"
        )
        _ = try member.administer { _ in try await split.follow(for: Self.changeSeconds) { _ in } }
        run.wait(pause)
        let halves = try shards().filter {
            shard.firstSlot <= $0.firstSlot && $0.lastSlot <= shard.lastSlot
        }
        // The cluster may have merged them, or split them further, by itself.
        if halves.count == 2 {
            run.note(fault: "merge groups \(halves[0].number) and \(halves[1].number)")
            _ = try member.administer {
                try await $0.merge(halves[0].number, with: halves[1].number).follow(
                    for: Self.changeSeconds
                ) { _ in }
            }
        }
        if halves.count <= 2 { leftovers.removeLast() }
    }

    private func shards() throws -> [Shard] {
        try member.administer { try await $0.groups() }["groups"].elements.map(Shard.init).filter {
            $0.number > 0
        }
    }
}
