import Bytes
import Cluster
import PeerProtocol
import RESP
import Slots
import Testing

@_spi(Admin) @testable import Engine
@testable import Replication
@testable import Routing

/// Commands that reach the log before an earlier one of their client. They are skipped, and take
/// effect once and in order when their origin has sent everything again.
@Suite struct SkippedCommandTests {
    @Test(arguments: 0..<30)
    func `commands of one client take effect once and in order, whatever happens to runs`(
        seed: UInt64
    ) {
        var random = SeededGenerator(seed: seed)
        let group = LoneGroup()
        var counts = [0, 0, 0, 0]
        var runs: [[UInt8]] = []
        for _ in 0..<400 {
            switch random.below(10) {
            case 0..<5:
                let session = Int(random.below(4))
                counts[session] += 1
                group.send(["APPEND", "k\(session)", "\(counts[session]) "], from: session)
            case 5, 6:
                if let run = group.takeRun(limit: 1 + Int(random.below(100))) { runs.append(run) }
            case 7, 8:
                // Runs are logged in any order, some of them twice, and some answers are lost.
                guard !runs.isEmpty else { continue }
                let at = Int(random.below(UInt64(runs.count)))
                let replies = group.apply(runs[at])
                if random.below(3) > 0 { group.respond(replies) }
                if random.below(3) > 0 { runs.remove(at: at) }
            default:
                if random.below(5) == 0 { group.queue.restart(now: group.now) }
                if random.below(5) == 0, !runs.isEmpty { runs.removeLast() }
            }
        }
        var rounds = 0
        while group.queue.count > 0, rounds < 10 {
            rounds += 1
            group.queue.restart(now: group.now)
            while let run = group.takeRun(limit: 100) { group.respond(group.apply(run)) }
        }
        let left = group.queue.count
        #expect(left == 0)
        let table = group.state.deduplication
        #expect(table.skipped > 0 && table.duplicates > 0)
        for session in counts.indices {
            group.send(["GET", "k\(session)"], from: session)
            let replies = group.apply(group.takeRun()!)
            let expected = (1...counts[session]).map { "\($0) " }.joined()
            #expect(replies.last?.reply == "$\(expected.utf8.count)\r\n\(expected)\r\n")
        }
    }

    @Test func `a read between writes waits for the write before it, and delays no other`() {
        let group = LoneGroup()
        group.delivery.here = LoneGroup.origin
        group.delivery.budget = ReplyBudget(replyLimit: 1 << 20, bytes: 1 << 20, peers: .low)
        func placeRead(_ key: String, after previous: UInt64) -> UInt64 {
            group.delivery.placed.append(
                PackedRequest([Array("GET".utf8), Array(key.utf8)]).request, after: previous,
                before: group.queue.next, flags: [], database: 0)
        }
        func replies(_ run: [UInt8]?) -> [String] {
            group.apply(run!).map { "\($0.sequence) \($0.reply)" }
        }

        let first = group.send(["SET", "a", "1"], from: 1)
        let missing = group.takeRun()
        #expect(placeRead("a", after: first) == 1)
        #expect(placeRead("b", after: 0) == 2)
        let second = group.send(["SET", "b", "2"], from: 2)
        // The first write is missing, so only the second read can be executed.
        #expect(replies(group.takeRun()) == ["2 $-1\r\n", "\(second) +OK\r\n"])
        // No other write need follow.
        #expect(replies(missing) == ["\(first) +OK\r\n", "1 $1\r\n1\r\n"])
        let (isEmpty, bytes) = (group.delivery.placed.isEmpty, group.delivery.placed.byteCount)
        #expect(isEmpty && bytes == 0)
    }

    @Test func `a command for another group's slots says so again when it is repeated`() {
        let group = LoneGroup(slots: SlotRange(HashSlot(0), HashSlot(0)))
        group.send(["SET", "a", "1"], from: 1)
        let run = group.takeRun()!
        for _ in 0..<2 { #expect(group.apply(run).map(\.status) == [.moved]) }
    }

    @Test func `an origin sends everything again when its leader skips a command`() throws {
        let cluster = try EngineCluster.formed()
        let (leader, node) = (cluster.leader()!, cluster.follower())
        let client = try cluster.open(node)
        #expect(cluster.expect(":1\r\n", to: "INCR c\r\n", client) == nil)
        cluster.recording = [:]
        cluster.hold(from: node, to: leader)
        cluster.send("INCR c\r\nINCR c\r\n", client)
        cluster.run(milliseconds: 10)
        let frames = ForwardingTests.frames(
            in: cluster.recording![[node, leader]]!, of: .forward)
        // The leader gets the second command alone, in place of the frame with both.
        let wire = cluster.wires.last { Set($0.ends) == [node, leader] }!
        let forged = try Self.second(of: frames)
        cluster.nodes[leader].process!.engine.receive(
            forged.span, link: wire.link, now: cluster.now)
        cluster.nodes[leader].process!.hasEvents = true
        cluster.heal()
        var reply = ""
        cluster.run {
            reply += cluster.output(client)
            return reply.utf8.count >= 8
        }
        #expect(reply == ":2\r\n:3\r\n")
        #expect(cluster.run(until: cluster.isConverged))
        for node in cluster.nodes { #expect(node.process!.engine.skippedCommands == 1) }
    }

    /// A forward frame whose run has only the second command.
    private static func second(of frames: [UInt8]) throws -> [UInt8] {
        guard let frame = try PeerFrame(in: frames.span) else {
            throw TestError.neverHappened("a forward frame")
        }
        var reader = ByteReader(frame.body)
        let header = try ForwardHeader(from: &reader)
        var run = try RunHeader(from: &reader)
        try #require(run.count == 2)
        _ = try LoggedCommand(from: &reader)
        let rest = reader.remaining
        let second = try reader.readBytes(rest)
        (run.first, run.count) = (run.first + 1, 1)
        var writer = FrameWriter()
        writer.open(.forward)
        header.encode(into: &writer.bytes)
        run.encode(into: &writer.bytes)
        writer.bytes.append(second)
        writer.close()
        return writer.bytes.copyBytes()
    }
}
