import Bytes
import PeerProtocol
import Raft
import Settings
import Testing

@_spi(Admin) @testable import Engine
@testable import NodeCore
@testable import Routing

/// A request that stays unanswered for a minute holds up nobody else.
@Suite struct HeldRequestTests {
    enum Request: CaseIterable {
        /// The leader's reply is lost, and the origin's replica does not get the entry.
        case write
        /// The leader never gets the fragments.
        case largeWrite
        /// The reply's last piece is lost.
        case largeRead
    }

    @Test(arguments: Request.allCases)
    func `a request that is unanswered for a minute delays no other client`(request: Request)
        throws
    {
        let cluster = try EngineCluster.formed { $0.requestTimeout = .seconds(600) }
        let (leader, node) = (cluster.leader()!, cluster.follower())
        let patient = try cluster.open(node)
        let others = try (0..<2).map { _ in try cluster.open(node) }
        let large = String(repeating: "v", count: 200_000)
        #expect(cluster.expect("+OK\r\n", to: command("SET", "large", large), patient) == nil)
        var count = 0
        func slowest(of rounds: Int) -> Int {
            var slowest = 0
            for _ in 0..<rounds {
                count += 1
                let written = cluster.steps("INCR c\r\n", others[0], until: ":\(count)\r\n")
                let digits = "\(count)"
                let read = cluster.steps(
                    "GET c\r\n", others[1], until: "$\(digits.utf8.count)\r\n\(digits)\r\n")
                slowest = max(slowest, written, read)
            }
            return slowest
        }
        let usual = slowest(of: 50)
        let process = try #require(cluster.nodes[node].process)
        let held = process.engine.router.routes[GroupID(1)].writes.next
        cluster.replace = { frame, from, to in
            from == leader && to == node || request == .largeWrite
                ? Self.rest(of: frame, without: request, held) : frame
        }
        let (text, expected) =
            switch request {
            case .write: ("INCR held\r\n", ":1\r\n")
            case .largeWrite: (command("APPEND", "held", large), ":200000\r\n")
            case .largeRead: ("GET large\r\n", "$200000\r\n\(large)\r\n")
            }
        cluster.send(text, patient)
        cluster.run(milliseconds: 100)
        let end = cluster.now.boot + .seconds(60)
        var worst = 0
        while cluster.now.boot < end {
            worst = max(worst, slowest(of: 40))
            // For a while the held request is the only one.
            cluster.run(milliseconds: 4000)
            let bytes = process.engine.router.routes[GroupID(1)].byteCount
            #expect(bytes < 100_000)
        }
        #expect(worst <= usual)
        // It is sent again now and then, in case it was lost.
        let restarts = process.engine.context.diagnostics.counts[.routesRestarted]
        #expect((1...8).contains(restarts), "\(restarts)")
        #expect(cluster.output(patient) == "")
        cluster.replace = nil
        var reply = ""
        cluster.breakWires(leader, node)
        cluster.run {
            reply += cluster.output(patient)
            return reply.utf8.count >= expected.utf8.count
        }
        #expect(reply == expected)
        #expect(cluster.run(until: cluster.isConverged))
    }

    /// The long reply is lost with the link, and asked for again after both keys have changed. The
    /// short one was already there before: it must not be older than the long one.
    @Test func `a later read of a pipeline never has an older answer`() throws {
        let cluster = try EngineCluster.formed()
        let (leader, node) = (cluster.leader()!, cluster.follower())
        let reader = try cluster.open(node)
        let writer = try cluster.open(leader)
        func set(_ letter: String) {
            let large = String(repeating: letter, count: 200_000)
            #expect(
                cluster.expect(
                    "+OK\r\n", to: command("MSET", "{k}large", large, "{k}small", letter), writer)
                    == nil)
        }
        set("a")
        var isCut = false
        cluster.replace = { frame, from, to in
            guard from == leader, to == node,
                (try? PeerFrame(in: frame.span))?.kind == .readReply
            else { return frame }
            // The replies that overtake the long one arrive.
            isCut = isCut || frame.count > 30_000
            return isCut ? nil : frame
        }
        cluster.send("GET {k}large\r\nGET {k}small\r\n", reader)
        cluster.run(milliseconds: 100)
        #expect(isCut)
        set("b")
        cluster.replace = nil
        cluster.breakWires(leader, node)
        var reply = ""
        let expected = 9 + 200_002 + 7
        cluster.run {
            reply += cluster.output(reader)
            return reply.utf8.count >= expected
        }
        #expect(reply.utf8.count == expected)
        #expect(reply.hasPrefix("$200000\r\nb"))
        #expect(reply.hasSuffix("$1\r\nb\r\n"))
    }

    /// Each refusal has all commands sent again, also the reads whose replies follow it.
    @Test func `reads are answered while the leader refuses writes`() throws {
        let cluster = try EngineCluster.formed { $0.requestTimeout = .seconds(600) }
        let (leader, node) = (cluster.leader()!, cluster.follower())
        let client = try cluster.open(node)
        #expect(cluster.expect("+OK\r\n", to: "MSET {k}a 1 {k}b 2\r\n", client) == nil)
        let process = try #require(cluster.nodes[node].process)
        var refusals = 0
        cluster.replace = { frame, from, to in
            guard from == leader, to == node,
                (try? PeerFrame(in: frame.span))?.kind == .readReply,
                let target = process.engine.router.routes[GroupID(1)].target
            else { return frame }
            refusals += 1
            var writer = FrameWriter()
            writer.open(.forwardRefused, group: GroupID(1))
            let stream = process.engine.router.routes[GroupID(1)].writes.stream
            ForwardRefusedFrame(term: target.term, stream: stream).encode(into: &writer.bytes)
            writer.close()
            return writer.bytes.copyBytes() + frame
        }
        for _ in 0..<10 {
            #expect(
                cluster.expect(
                    "$1\r\n1\r\n$1\r\n2\r\n$1\r\n1\r\n", to: "GET {k}a\r\nGET {k}b\r\nGET {k}a\r\n",
                    client, seconds: 1) == nil)
        }
        #expect(refusals >= 10)
    }

    /// What arrives of a frame.
    private static func rest(
        of bytes: [UInt8], without request: Request, _ held: UInt64
    ) -> [UInt8]? {
        guard let frame = try? PeerFrame(in: bytes.span) else { return bytes }
        switch (request, frame.kind) {
        case (.write, .raft), (.largeWrite, .fragment): return nil
        case (.write, .reply): return try? replies(in: frame.body, without: held)
        case (.largeRead, .readReply): return bytes.count > 30_000 ? nil : bytes
        default: return bytes
        }
    }

    private static func replies(in body: Span<UInt8>, without held: UInt64) throws -> [UInt8] {
        var reader = ByteReader(body)
        var writer = FrameWriter()
        writer.open(.reply, group: GroupID(UInt32(try reader.readVarint())))
        while reader.remaining > 0 {
            let record = try ReplyRecord(from: &reader)
            guard record.sequence != held else { continue }
            ReplyRecord.encode(
                sequence: record.sequence, status: record.status, offset: record.offset,
                bytes: record.bytes, into: &writer.bytes)
        }
        writer.close()
        return writer.bytes.copyBytes()
    }
}
