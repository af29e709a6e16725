import Foundation
import Protos
import Skein
import SwiftProtobuf
import Testing

@testable import EtcdAPI

/// A feed and a stream over a history in memory. The test decides when each of them reads.
private final class Rig: WatchOutput {
    var isWritable = true
    var oldest: Int64 = 1
    /// The changes in one reply.
    var slice = Int.max
    private(set) var revision: Int64 = 1
    private var history: [(revision: Int64, key: Key, value: [UInt8])] = []
    private var responses: [WatchResponse] = []
    let feed = Feed(revision: 1) { revision in .with { $0.revision = revision } }
    private(set) lazy var stream = WatchStream(feed, self)

    init() { feed.adopt(readable: KeySet([.all])) }

    func send(_ response: WatchResponse) { responses.append(response) }
    func send(encoded parts: [[UInt8]]) {
        send(try! WatchResponse(serializedBytes: parts.reduce([], +)))
    }
    func needsHistory() {}

    /// Writes the keys, one for each letter, in one revision.
    func put(_ keys: String, bytes: Int = 1) {
        revision += 1
        let value = [UInt8](repeating: 0, count: bytes)
        history += keys.utf8.map { (revision, [$0], value) }
    }

    func watch(
        _ key: String, to end: String = "", from start: Int64 = 0,
        _ more: (inout WatchCreateRequest) -> Void = { _ in }
    ) throws {
        var request = WatchCreateRequest()
        (request.key, request.rangeEnd, request.startRevision) = (
            Data(key.utf8), Data(end.utf8), start
        )
        more(&request)
        try stream.create(request, at: revision)
        #expect(responses.popLast()?.created == true)
    }

    func reply(to cursor: HistoryCursor) throws -> Fields {
        let all = history.filter {
            $0.revision >= cursor.revision && cursor.keys.covers(KeyRange(key: $0.key))
        }
        let taken = all.dropFirst(Int(cursor.skip)).prefix(slice)
        let next = taken.endIndex < all.count ? all[taken.endIndex].revision : revision + 1
        let skip = all[..<taken.endIndex].count { $0.revision == next }
        let events = taken.map { change -> Reply in
            let pair = Reply.array(
                [.bytes(change.key), .bytes(change.value)]
                    + [2, change.revision, 1, 0].map(Reply.integer))
            return .array([pair, cursor.withPrevious ? pair : .null])
        }
        return try Fields(
            .array([revision, 1, next, Int64(skip), oldest].map(Reply.integer) + [.array(events)]))
    }

    func readFeed() throws {
        if let cursor = feed.nextRead() { try feed.receive(reply(to: cursor)) }
    }
    func readHistory() throws {
        if let cursor = stream.nextRead() { try stream.receive(reply(to: cursor)) }
    }

    func settle() throws {
        while feed.revision < revision { try readFeed() }
        while stream.nextRead() != nil { try readHistory() }
    }

    func takeResponses() -> [WatchResponse] { exchange(&responses, with: []) }

    /// The new responses, each with its watcher's id. An event is its key and revision, and `'` if it has a previous pair.
    func take() -> [String] {
        takeResponses().map { response in
            var words = response.events.map {
                "\(UnicodeScalar($0.kv.key[0]))\($0.kv.modRevision)\($0.hasPrevKv ? "'" : "")"
            }
            if response.canceled {
                words = [
                    response.cancelReason == WatchStream.denial
                        ? "denied" : "compacted \(response.compactRevision)"
                ]
            }
            if words.isEmpty { words = ["progress \(response.header.revision)"] }
            return "\(response.watchID): " + words.joined(separator: " ")
                + (response.fragment ? " ..." : "")
        }
    }
}

@Suite struct WatchTests {
    private let rig = Rig()

    @Test func `progress follows the events of a watcher that is behind`() throws {
        rig.put("a")
        try rig.readFeed()
        try rig.watch("a", from: 1) { $0.progressNotify = true }
        rig.stream.requestProgress(at: 2)
        rig.stream.notifyProgress()
        try rig.settle()
        #expect(rig.take() == ["0: a2", "-1: progress 2"])
    }

    @Test func `a new watcher of a quiet key gets progress, once the feed has reached the request`()
        throws
    {
        try rig.watch("a")
        rig.stream.requestProgress(at: 1)
        rig.put("b")
        rig.stream.requestProgress(at: 2)
        #expect(rig.take() == ["-1: progress 1"])
        try rig.readFeed()
        #expect(rig.take() == ["-1: progress 2"])
    }

    @Test func `a watcher of the future hears nothing that would let it resume earlier`() throws {
        try rig.watch("a", from: 4) { $0.progressNotify = true }
        rig.put("a")
        try rig.readFeed()
        rig.stream.requestProgress(at: 2)
        rig.stream.notifyProgress()
        rig.put("a")
        rig.put("a")
        try rig.readFeed()
        #expect(rig.take() == ["0: a4", "-1: progress 4"])
    }

    @Test func `compaction cancels only the slow watchers that have lost something`() throws {
        for key in ["a", "b", "c"] { try rig.watch(key) }
        rig.isWritable = false
        rig.put("a")
        rig.put("b")
        try rig.settle()
        #expect(rig.take() == [])
        (rig.oldest, rig.isWritable) = (3, true)
        try rig.settle()
        #expect(rig.take() == ["0: compacted 3", "1: b3"])
    }

    @Test func `a compaction that overtakes the feed is reported`() throws {
        try rig.watch("a")
        rig.put("a")
        try rig.watch("a")
        rig.put("a")
        rig.oldest = 3
        try rig.settle()
        #expect(rig.take() == ["1: a3", "0: compacted 3"])
    }

    @Test func `a watcher that joins during a read gets its previous pairs`() throws {
        let inFlight = try #require(rig.feed.nextRead())
        try rig.watch("a") { $0.prevKv = true }
        rig.put("a")
        try rig.feed.receive(rig.reply(to: inFlight))
        try rig.settle()
        #expect(rig.take() == ["0: a2'"])
    }

    @Test func `only fragments divide a revision`() throws {
        rig.slice = 1
        try rig.watch("a", to: "z")
        try rig.watch("a", to: "z") { $0.fragment = true }
        rig.put("abc", bytes: 600_000)
        try rig.settle()
        #expect(rig.take().sorted() == ["0: a2 b2 c2", "1: a2 b2 ...", "1: c2"])
    }

    @Test func `a huge revision cancels only the watcher that would get all of it`() throws {
        rig.slice = 1
        try rig.watch("a", to: "z")
        try rig.watch("g")
        rig.put("abcdefg", bytes: Limits.revisionBytesMax / 4)
        try rig.settle()
        #expect(rig.take().sorted() == ["0: compacted 3", "1: g2"])
    }

    @Test func `the feed follows the rights of its user`() throws {
        for key in ["a", "b"] { try rig.watch(key) }
        rig.feed.denied()
        rig.feed.adopt(readable: KeySet([KeyRange(key: Key("b".utf8))]))
        #expect(rig.take() == ["0: denied"])
        try rig.watch("c")
        #expect(rig.feed.nextRead() == nil)
        rig.feed.adopt(readable: KeySet([.all]))
        rig.put("ac")
        try rig.settle()
        #expect(rig.take() == ["2: c2"])
    }

    @Test(arguments: 1...50 as ClosedRange<UInt64>)
    func `in any order of reads, each response tells where to resume`(seed: UInt64) throws {
        var state = seed
        func random(_ bound: Int) -> Int {
            state = state &* 6_364_136_223_846_793_005 &+ 1
            return Int(state >> 33) % bound
        }
        var written: [(revision: Int64, key: String)] = []
        var watchers: [(keys: Range<String>, next: Int64)] = []
        func verify() {
            for response in rig.takeResponses() {
                for id in watchers.indices where [-1, id].contains(Int(response.watchID)) {
                    let (keys, next) = watchers[id]
                    let through = response.header.revision
                    let due = written.filter {
                        keys.contains($0.key) && $0.revision >= next && $0.revision <= through
                    }
                    #expect(
                        through + 1 >= next
                            && response.events.map(\.kv.modRevision) == due.map(\.revision))
                    watchers[id].next = through + 1
                }
            }
        }
        for _ in 0..<120 {
            rig.slice = 1 + random(6)
            switch random(9) {
            case 0, 1:
                let keys = ["a", "b", "c", "ab", "abc"][random(5)]
                rig.put(keys)
                written += keys.map { (rig.revision, String($0)) }
            case 2 where watchers.count < 5:
                let (keys, start) = (
                    ["a"..<"b", "b"..<"d", "a"..<"z"][random(3)],
                    Int64(1 + random(Int(rig.revision) + 2))
                )
                try rig.watch(keys.lowerBound, to: keys.upperBound, from: start) {
                    $0.progressNotify = true
                }
                watchers.append((keys, start))
            case 3: rig.isWritable = random(3) > 0
            case 4: rig.stream.requestProgress(at: rig.revision)
            case 5: rig.stream.notifyProgress()
            case 6: try rig.readFeed()
            default: try rig.readHistory()
            }
            verify()
        }
        rig.isWritable = true
        for _ in 0..<2 { rig.put("~") }
        try rig.settle()
        rig.stream.requestProgress(at: rig.revision)
        verify()
        #expect(watchers.allSatisfy { $0.next == rig.revision + 1 })
    }
}
