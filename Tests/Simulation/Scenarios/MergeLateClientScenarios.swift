internal import Bytes
internal import PeerProtocol
internal import RESP

@testable import Simulator

/// Commands that reach a parent of a merge after it has retired, or never.
extension Scenario {
    static let mergeLateClientScenarios: [Scenario] = [
        Scenario(
            "merge-client-late-commands",
            "commands of every kind reach a retired parent, and none is overtaken by a later one",
            options: withShortLinger, play: lateCommands),
        Scenario(
            "merge-client-late-commands-by-group", "the same with pipeline-order group",
            options: inGroupOrder(withShortLinger), play: lateCommands),
        Scenario(
            "merge-client-one-parent",
            "a write to all groups reaches one parent only: no key is swapped twice, and a library is loaded",
            options: withShortLinger, play: writeToOneParent),
        Scenario(
            "merge-client-dropped",
            "a parent is dropped before it replies: a write is uncertain and not repeated, a read goes on",
            options: withShortLinger, play: parentNeverReplies),
        Scenario(
            "merge-client-orphan", "locks are released although their home group has been dropped",
            options: { weighing(nodes: 4, groups: 4, factor: 1) }, play: orphanOfDroppedGroup),
        Scenario(
            "merge-client-flush",
            "FLUSHALL during a merge reaches one parent late, and still deletes all keys",
            options: withShortLinger, play: flushDuringMerge),
    ]

    /// Two adjacent groups with different leaders: the lower one, its leader, and that of the upper one.
    private static func neighbors(_ stage: Stage) throws(ScenarioError) -> (UInt32, Int, Int) {
        for _ in 0..<20 {
            for group in 1...3 as ClosedRange<UInt32> {
                if let lower = stage.leader(of: group), let upper = stage.leader(of: group + 1),
                    lower != upper
                {
                    return (group, lower, upper)
                }
            }
            let leader = try stage.waitForLeader()
            stage.kill(leader)
            stage.start(leader)
            stage.pass(.seconds(1))
        }
        throw .precondition("one node leads all groups")
    }

    private static func release(from origin: Int, to leader: Int, _ stage: Stage) {
        stage.met("late frames", times: stage.simulation.network.stashed(from: origin, to: leader))
        stage.simulation.network.releaseStash(from: origin, to: leader, now: stage.simulation.now)
    }

    private static func lateCommands(_ stage: Stage) throws(ScenarioError) {
        let others = [
            ["SCAN", "0"], ["WAIT", "1", "0"], ["SKEIN.CHANGES", "k:"], ["EVAL", "return 1", "0"],
            ["SKEIN.SESSION", "OPEN"],
        ]
        for (lower, upper) in [(1, 2), (5, 3), (6, 4)] as [(UInt32, UInt32)] {
            guard let first = stage.leader(of: lower), let second = stage.leader(of: upper),
                let origin = stage.nodes.first(where: { $0 != first && $0 != second })
            else { throw .precondition("no leader") }
            let list = key("list", in: 2 * Int(upper) - 2)
            for client in 1...6 { try stage.connect(client, to: origin) }
            for node in stage.others(than: origin) {
                stage.simulation.network.stash(
                    .kinds([.forward, .forwardRead, .confirmedRead]), from: origin, to: node)
            }
            stage.send(1, ClientCommand("RPUSH", list, "first"))
            for (client, words) in zip(2..., others) { stage.send(client, ClientCommand(words)) }
            stage.pass(.milliseconds(10))
            for node in stage.others(than: origin) {
                stage.simulation.network.dropStash(from: origin, to: node)
            }
            try stage.merge(lower, upper)
            let earlier = stage.replies(1)
            stage.met("writes that were repeated after the merge", times: earlier.isEmpty ? 1 : 0)
            stage.send(1, ClientCommand("RPUSH", list, "second"))
            let lengths = earlier + (try stage.awaitReplies(1))
            try stage.expect(lengths == [.integer(1), .integer(2)], "the list grew to \(lengths)")
            for (client, words) in zip(2..., others) {
                let reply = try stage.awaitReplies(client).first
                try stage.expect(reply?.isError == false, "\(words): \(reply?.summary ?? "")")
            }
            try stage.awaitMergesEnd()
        }
    }

    private static func writeToOneParent(_ stage: Stage) throws(ScenarioError) {
        try stage.call(1, to: 1, setAll(1))
        let (group, origin, leader) = try neighbors(stage)
        for client in 1...2 { try stage.connect(client, to: origin) }
        try stage.call(1, ClientCommand("SKEIN.PIPELINE", "GROUP"))
        stage.simulation.network.stash(.kinds([.forward]), from: origin, to: leader)
        stage.send(1, ClientCommand("SWAPDB", "0", "1"))
        stage.send(2, ClientCommand("FUNCTION", "LOAD", smallLibrary))
        stage.pass(.milliseconds(20))
        try stage.merge(group, group + 1)
        release(from: origin, to: leader, stage)
        let swapped = try stage.awaitReplies(1).first?.summary ?? ""
        try stage.expect(swapped.contains("UNCERTAIN"), "half a SWAPDB: \(swapped)")
        let left = try stage.call(1, ClientCommand("GET", keys[Int(group) - 1]))
        try stage.expect(left == .null, "a key was swapped twice")
        let loaded = try stage.awaitReplies(2)
        try stage.expect(loaded == [text("l")], "FUNCTION LOAD: \(loaded)")
        for key in keys {
            let reply = try stage.call(2, ClientCommand("FCALL", "f", "1", key))
            try stage.expect(reply == .integer(1), "FCALL: \(reply.summary)")
        }
    }

    private static func orphanOfDroppedGroup(_ stage: Stage) throws(ScenarioError) {
        guard let origin = stage.leader(of: 1), let away = stage.leader(of: 4),
            away != origin, away != stage.leader(of: 2)
        else { throw .precondition("the groups share a node") }
        try stage.connect(1, to: origin)
        stage.simulation.network.stash(.kinds([.reply]), from: away, to: origin)
        stage.send(1, ClientCommand("MSET", keys[0], "1", keys[3], "1"))
        stage.pass(.milliseconds(50))
        stage.met("prepared parts", times: stage.simulation.network.stashed(from: away, to: origin))
        stage.simulation.network.dropStash(from: away, to: origin)
        for node in [away, origin] { stage.kill(node) }
        stage.start(origin)
        try stage.merge(1, 2)
        try stage.awaitMergesEnd()
        stage.start(away)
        stage.pass(.seconds(3))
        let reply = try stage.call(1, to: origin, ClientCommand("INCR", keys[3]))
        try stage.expect(reply == .integer(1), "INCR of the locked key: \(reply.summary)")
    }

    private static func parentNeverReplies(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        guard let origin = stage.others(than: leader).first(where: { $0 != stage.leader(of: 0) })
        else { throw .precondition("no follower") }
        let (list, stream) = (key("list", in: 0), key("stream", in: 0))
        for client in 1...5 { try stage.connect(client, to: origin) }
        // Only this node's commands outlast the parents.
        try stage.call(1, ClientCommand("CONFIG", "SET", "request-timeout", "50000"))
        stage.send(2, ClientCommand("BLPOP", list, "0"))
        stage.send(3, ClientCommand("XREAD", "BLOCK", "0", "STREAMS", stream, "0"))
        stage.pass(.milliseconds(50))
        for node in stage.others(than: origin) { stage.block(from: node, to: origin) }
        stage.send(1, ClientCommand("INCR", keys[0]))
        stage.send(4, ClientCommand("GET", key("absent", in: 0)))
        stage.send(
            5, ClientCommand("SET", key("large", in: 0), String(repeating: "x", count: 40_000)))
        stage.pass(.milliseconds(50))
        stage.isolate(origin)
        // That ends the links, and what they hold back.
        for node in stage.others(than: origin) {
            stage.kill(node, powerCut: true)
            stage.start(node)
        }
        try stage.merge(1, 2)
        try stage.wait("the parents to be dropped", within: .seconds(30)) {
            stage.others(than: origin).allSatisfy { stage.reading($0, 1) == nil }
        }
        try stage.call(6, to: leader, ClientCommand("XADD", stream, "1-1", "f", "v"))
        stage.rejoin(origin)
        for client in 1...5 {
            let reply = try stage.awaitReplies(client, within: .seconds(20)).first
            try stage.expect(
                client <= 2
                    ? reply?.errorText?.hasPrefix("UNCERTAIN") == true : reply?.isError == false,
                "client \(client) got \(reply?.summary ?? "")")
        }
        let count = try stage.call(1, to: origin, ClientCommand("GET", keys[0]))
        try stage.expect(count.number == 1, "one INCR has made \(count.summary)")
        stage.met("commands for a dropped group", times: 5)
    }

    private static func flushDuringMerge(_ stage: Stage) throws(ScenarioError) {
        try stage.call(1, to: 1, setAll(1))
        let (group, origin, leader) = try neighbors(stage)
        try stage.call(1, to: origin, ClientCommand("SKEIN.PIPELINE", "GROUP"))
        try stage.merge(group, group + 1, upTo: .lowerClosed)
        stage.simulation.network.stash(.kinds([.forward]), from: origin, to: leader)
        stage.send(1, ClientCommand("FLUSHALL"))
        try stage.merge(group, group + 1)
        release(from: origin, to: leader, stage)
        let replies = try stage.awaitReplies(1)
        try stage.expect(replies == [.simple("OK")], "FLUSHALL: \(replies.map(\.summary))")
        let size = try stage.call(1, ClientCommand("DBSIZE"))
        try stage.expect(size == .integer(0), "DBSIZE: \(size.summary)")
    }
}
