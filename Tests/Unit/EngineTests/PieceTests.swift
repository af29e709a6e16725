import Bytes
import PeerProtocol
import Testing

@_spi(Admin) @testable import Engine
@testable import NodeCore
@testable import Peers
@testable import Routing

/// Commands and replies that an origin and a leader exchange in fragments.
@Suite struct PieceTests {
    private func add(
        _ text: String, at offset: Int, of sequence: UInt64 = 7, from link: UInt64,
        to reply: inout PartialReply
    ) throws -> Bool {
        var bytes = ByteBuffer()
        ReplyRecord.encode(
            sequence: sequence, status: .piece, offset: offset, bytes: Array(text.utf8).span,
            into: &bytes)
        var reader = ByteReader(bytes.readable)
        let record = try ReplyRecord(from: &reader)
        return reply.add(record, from: LinkID(link))
    }

    private func text(_ reply: inout PartialReply) -> String {
        let bytes = reply.take()
        return String(decoding: bytes.copyBytes(), as: UTF8.self)
    }

    @Test func `fragments from one link make one reply`() throws {
        var reply = PartialReply()
        let first = try add("ab", at: 0, from: 1, to: &reply)
        let gap = try add("xx", at: 3, from: 1, to: &reply)
        let second = try add("cd", at: 2, from: 1, to: &reply)
        #expect(first && second && !gap)
        #expect(text(&reply) == "abcd")
    }

    @Test func `fragments of another link or command do not continue a reply`() throws {
        var reply = PartialReply()
        _ = try add("ab", at: 0, from: 1, to: &reply)
        let other = try add("CD", at: 2, from: 2, to: &reply)
        let later = try add("CD", at: 2, of: 8, from: 1, to: &reply)
        #expect(!other && !later)
        _ = try add("AB", at: 0, from: 2, to: &reply)
        let late = try add("cd", at: 2, from: 1, to: &reply)
        let mine = try add("CD", at: 2, from: 2, to: &reply)
        #expect(!late && mine)
        #expect(text(&reply) == "ABCD")
        // No fragment continues a reply that is complete or was dropped.
        let behind = try add("EF", at: 4, from: 2, to: &reply)
        #expect(!behind)
    }

    @Test func `a large command whose fragments are lost restarts, a few times`() {
        var now = Instant(nanoseconds: 1_000_000_000)
        var large = LargeCommand(
            number: 1,
            command: SharedBytes(ByteBuffer(copying: [UInt8](repeating: 1, count: 100).span)),
            session: .none, ticket: 0, flags: [], database: 0, tableID: 0, pieceBytes: 10,
            windowBytes: 40,
            startedAt: now)
        for attempt in 1...3 {
            while let piece = large.nextPiece() { large.advance(past: piece, now: now) }
            large.confirm(upTo: 20, now: now)
            #expect(large.applied == 20 && large.sent == 40)
            // A late confirmation of a fragment, from before the restart.
            large.confirm(upTo: 0, now: now)
            #expect(large.applied == 20)
            now = now + .seconds(2)
            let isSentAgain = large.restartIfStuck(
                timeout: .seconds(1), atMost: .seconds(1), now: now)
            #expect(isSentAgain)
            large.confirm(upTo: 0, now: now)
            #expect(large.isGivenUp == (attempt == 3))
            if attempt < 3 { #expect(large.nextPiece() == 0..<10) }
        }
        #expect(large.nextPiece() == nil)
    }

    @Test func `a peer that accepts no replies does not fill the leader's memory`() throws {
        let cluster = try EngineCluster.formed()
        let leader = try #require(cluster.leader())
        let client = try cluster.open(cluster.follower())
        let value = String(repeating: "v", count: 1 << 20)
        #expect(cluster.expect("+OK\r\n", to: command("SET", "k", value), client) == nil)
        let count = 100
        cluster.hold(from: leader, to: cluster.follower())
        cluster.send(String(repeating: command("GET", "k"), count: count), client)
        cluster.run(milliseconds: 60)
        let links = try #require(cluster.nodes[leader].process)
        var waiting = 0
        for at in 0..<links.engine.peers.links.slotCount {
            waiting += links.engine.peers.links[at].replyBytes
        }
        #expect(waiting >= 60 << 20 && waiting <= 73 << 20, "\(waiting >> 20) MiB wait")
        cluster.heal()
        // The waiting replies follow in order.
        let one = "$\(1 << 20)\r\n".utf8.count + (1 << 20) + 2
        var bytes = 0
        let isWhole = cluster.run(seconds: 30) {
            bytes += cluster.outputBytes(client).count
            return bytes >= one * count
        }
        #expect(isWhole && bytes == one * count, "\(bytes) of \(one * count) bytes")
    }
}
