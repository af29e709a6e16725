internal import Bytes
internal import PeerProtocol
internal import RESP
internal import Raft

@testable import Simulator

/// Consistent cuts. `CutChecker` judges each one that is logged.
extension Scenario {
    static let cutScenarios: [Scenario] = [
        Scenario(
            "cut-late-hold", "one leader resumes its commits before the other has heard of the cut",
            options: twoCopysets, play: lateHold),
        Scenario(
            "cut-deposed-leader",
            "a leader is replaced between the rounds of a cut, and does not know it",
            options: twoCopysets, play: deposedInCut),
        Scenario(
            "cut-split", "a group is split after a cut has chosen its groups",
            options: twoCopysets, play: splitInCut),
        Scenario(
            "cut-flush",
            "a flush waits for its cut, but not for long, and a late cut gets no label",
            options: twoCopysets, play: flushAfterCut),
        Scenario(
            "cut-idle", "an idle cluster logs no cuts, and a node that is stuck pauses nobody",
            options: twoCopysets, play: idleCuts),
        Scenario(
            "cut-turmoil", "cuts go on among transfers, kills, splits and merges",
            options: {
                var options = twoCopysets()
                (options.groups, options.spansGroups) = (4, true)
                options.workloads.append(.transfers)
                return options
            }, play: cutsInTurmoil),
        Scenario(
            "cut-backup", "a backup's cut waits for no lock, and its snapshots are at its marks",
            options: acrossFourGroups, play: backupCut),
    ]

    private static func twoCopysets() -> SwarmOptions {
        var options = threeNodes()
        (options.nodes, options.groups, options.replicationFactor) = (6, 2, 3)
        options.cutInterval = .milliseconds(200)
        return options
    }

    /// The three leaders. The messages of cuts to the `slow` one can be delayed. Client 1 is at the `fast` one.
    private struct Cast {
        let stage: Stage
        let coordinator: Int
        let fast: (group: UInt32, node: Int)
        let slow: (group: UInt32, node: Int)

        init(_ stage: Stage) throws(ScenarioError) {
            stage.pass(.seconds(3))
            guard let system = stage.leader(of: 0), let first = stage.leader(of: 1),
                let second = stage.leader(of: 2), first != second
            else { throw .precondition("the groups have no leaders of their own") }
            self.stage = stage
            coordinator = system
            fast = second == system ? (2, second) : (1, first)
            slow = second == system ? (1, first) : (2, second)
            try stage.connect(1, to: fast.node)
        }

        var cuts: [Cut] { stage.simulation.cutChecker.cuts }

        func write(to group: UInt32) throws(ScenarioError) {
            let reply = try stage.call(1, ClientCommand("INCR", Scenario.keys[group == 1 ? 0 : 3]))
            try stage.expect(!reply.isError, reply.summary)
        }

        /// Waits until a cut has just been logged, so that no other is in progress.
        func awaitCut() throws(ScenarioError) {
            let count = cuts.count
            try stage.call(1, ClientCommand("SKEIN.SNAPSHOT", "CUT"))
            try stage.wait("a cut") { cuts.count > count }
        }

        func stash() {
            stage.simulation.network.stash(.kinds([.cut]), from: coordinator, to: slow.node)
        }

        func release(first: Int? = nil) {
            stage.simulation.network.releaseStash(
                from: coordinator, to: slow.node, first: first, now: stage.simulation.now)
        }

        /// Lets the next cut's first round reach all but the slow leader.
        func delayHold(after trigger: () -> Void = {}) throws(ScenarioError) {
            func isStashed() -> Bool {
                stage.simulation.network.stashed(from: coordinator, to: slow.node) > 0
            }
            try awaitCut()
            stash()
            trigger()
            try stage.wait("the probe", until: isStashed)
            release(first: 1)
            try stage.wait("the hold", until: isStashed)
            stage.pass(.milliseconds(10))
            stage.met("delayed holds")
        }
    }

    private static func lateHold(_ stage: Stage) throws(ScenarioError) {
        let cast = try Cast(stage)
        try cast.delayHold()
        let start = stage.simulation.now
        try cast.write(to: cast.fast.group)
        let pause = (stage.simulation.now - start).milliseconds
        try stage.expect(100...200 ~= pause, "commits have paused for \(pause) ms")
        try cast.write(to: cast.slow.group)
        cast.release()
        try cast.awaitCut()
    }

    private static func deposedInCut(_ stage: Stage) throws(ScenarioError) {
        let cast = try Cast(stage)
        let (group, old) = cast.fast
        let followers = stage.others(than: old).filter { stage.reading($0, group) != nil }
        try cast.delayHold()
        for node in followers {
            stage.simulation.network.stash(.groups([group]), from: node, to: old)
        }
        stage.simulation.operate("SKEIN.TRANSFER \(group) \(followers[0])", at: old)
        try stage.wait("a new leader") {
            stage.reading(followers[0], group)?.hasCommittedInTerm == true
        }
        try cast.write(to: cast.slow.group)
        cast.release()
        stage.pass(.milliseconds(20))
        stage.met("unaware leaders", times: stage.reading(old, group)?.isLeader == true ? 1 : 0)
        for node in followers {
            stage.simulation.network.releaseStash(from: node, to: old, now: stage.simulation.now)
        }
        try cast.awaitCut()
    }

    private static func splitInCut(_ stage: Stage) throws(ScenarioError) {
        let cast = try Cast(stage)
        try cast.awaitCut()
        cast.stash()
        try stage.wait("the probe") {
            stage.simulation.network.stashed(from: cast.coordinator, to: cast.slow.node) > 0
        }
        let start = stage.simulation.now
        stage.simulation.operate("SKEIN.SPLIT \(cast.fast.group)", at: cast.fast.node)
        try stage.wait("the split") { stage.reading(cast.fast.node, 3) != nil }
        stage.met(
            "splits within a probe",
            times: stage.simulation.now - start < .milliseconds(280) ? 1 : 0)
        cast.release()
        try stage.wait("a cut with the new group") { cast.cuts.last?.positions.count == 4 }
    }

    private static func flushAfterCut(_ stage: Stage) throws(ScenarioError) {
        let cast = try Cast(stage)
        func labels() -> [String] { cast.cuts.flatMap(\.labels).map(\.text) }
        func end(of group: UInt32) -> UInt64 { stage.simulation.checker.committed[group] ?? 0 }
        let guests = stage.nodes.filter {
            ![cast.coordinator, cast.fast.node, cast.slow.node].contains($0)
        }
        try stage.connect(2, to: guests[0])
        for commands in [["FLUSHALL"], ["FLUSHDB"], ["MULTI", "FLUSHALL", "EXEC"]] {
            try cast.write(to: 1)
            let (before, count) = (end(of: 1), labels().count)
            stage.send(2, commands.map { ClientCommand($0) })
            _ = try stage.awaitReplies(2, within: .milliseconds(150))
            let index = cast.cuts.last { !$0.labels.isEmpty }?.positions[1].index ?? 0
            try stage.expect(
                labels().count == count + 1 && before <= index && index < end(of: 1),
                "no cut is between the write and \(commands)")
        }
        let expected = ["FLUSHALL", "FLUSHDB 0", "FLUSHALL in MULTI"]
        try stage.expect(labels() == expected, "the labels are \(labels())")

        // Until the consistency checks have ended, whose commits would spoil the next cut.
        stage.pass(.seconds(10))
        // The flush reaches the slow leader alone, and its notice nobody. So the cut succeeds, and has half of it.
        try cast.delayHold {
            stage.simulation.network.stash(.kinds([.forward]), from: guests[0], to: cast.fast.node)
            stage.send(2, ClientCommand("FLUSHALL"))
        }
        stage.simulation.network.stash(
            .kinds([.forward, .cut]), from: guests[0], to: cast.coordinator)
        try stage.wait("the flush to give up", within: .milliseconds(1100)) {
            stage.count("cut-missed") == 1
        }
        stage.pass(.milliseconds(20))
        cast.release()
        stage.pass(.milliseconds(20))
        for node in [cast.coordinator, cast.fast.node] {
            stage.simulation.network.releaseStash(
                from: guests[0], to: node, now: stage.simulation.now)
        }
        try stage.expect(try stage.awaitReplies(2) == [.simple("OK")], "the flush has failed")
        try cast.awaitCut()
        try stage.expect(labels() == expected, "a cut after a flush has its label")
    }

    private static func idleCuts(_ stage: Stage) throws(ScenarioError) {
        let cast = try Cast(stage)
        cast.stash()
        for _ in 0..<50 {
            stage.pass(.milliseconds(20))
            try stage.call(
                1, ClientCommand("INCR", keys[cast.fast.group == 1 ? 0 : 3]),
                within: .milliseconds(50))
        }
        stage.met(
            "probes",
            times: stage.simulation.network.stashed(from: cast.coordinator, to: cast.slow.node))
        cast.release()
        stage.pass(.seconds(1))
        let count = cast.cuts.count
        let before = stage.simulation.checker.committed[cast.fast.group]
        stage.pass(.seconds(10))
        stage.met(
            "consistency checks",
            times: stage.simulation.checker.committed[cast.fast.group] == before ? 0 : 1)
        try stage.expect(
            cast.cuts.count == count, "\(cast.cuts.count - count) cuts of an idle cluster")
        try stage.call(1, ClientCommand("ACL", "SETUSER", "someone"))
        try stage.wait("a cut with the new user", within: .seconds(1)) { cast.cuts.count > count }
        stage.pass(.seconds(1))
        let unasked = cast.cuts.count
        try stage.call(1, ClientCommand("SKEIN.SNAPSHOT", "CUT"))
        try stage.wait("a cut on request", within: .seconds(1)) { cast.cuts.count > unasked }
    }

    private static func cutsInTurmoil(_ stage: Stage) throws(ScenarioError) {
        func awaitCuts() throws(ScenarioError) {
            let count = stage.simulation.cutChecker.cuts.count
            try stage.wait("cuts", within: .seconds(5)) {
                stage.simulation.cutChecker.cuts.count > count + 2
            }
        }
        stage.releaseClients(1...4)
        for group: UInt32 in 0...3 {
            try awaitCuts()
            // Around the beginning of the next one.
            stage.pass(.milliseconds(197 + Int64(group)))
            guard let leader = stage.leader(of: group) else { continue }
            stage.kill(leader, powerCut: true)
            try awaitCuts()
            stage.start(leader)
        }
        let upper = try stage.halve(1)
        try awaitCuts()
        try stage.merge(1, upper)
        try awaitCuts()
        stage.met("cuts", times: stage.simulation.cutChecker.cuts.count)
    }

    private static func backupCut(_ stage: Stage) throws(ScenarioError) {
        func snapshot(_ words: String...) throws(ScenarioError) -> [Int64] {
            let reply = try stage.call(
                2, ClientCommand(["SKEIN.SNAPSHOT"] + words), within: .milliseconds(100))
            try stage.expect(!reply.isError, reply.summary)
            guard case .array(let fields) = reply else { return [] }
            return stride(from: 1, to: fields.count, by: 2).map { fields[$0].number ?? 0 }
        }
        stage.pass(.seconds(3))
        let leader = try stage.waitForLeader()
        let origin = stage.others(than: leader)[0]
        try stage.connect(1, to: origin)
        try stage.connect(2, to: stage.others(than: leader)[1])
        stage.send(1, setAll(1))
        try stage.wait("locks") { stage.simulation.hasOpenTransactions }
        stage.simulation.network.stash(.kinds([.forward]), from: origin, to: leader)
        for group in 1...4 { _ = try snapshot("EXPECT", "\(group)", "name") }
        let marks = try snapshot("MARK", "name")
        stage.met("cuts among locks", times: stage.replies(1).isEmpty ? 1 : 0)
        stage.simulation.network.releaseStash(from: origin, to: leader, now: stage.simulation.now)
        _ = try stage.awaitReplies(1)
        stage.pass(.seconds(2))
        var found: [Int64] = []
        for group in 1...4 { found.append(try snapshot("MARKED", "\(group)", "name")[1]) }
        try stage.expect(found == marks, "the snapshots are at \(found), and the marks at \(marks)")
    }
}
