import ArchiveFormat
import Commands
import PeerProtocol
import RDB
import Raft
import Replay
import Replication
import Snapshot
import Testing

@Suite struct ReplayTests {
    private let history: History

    init() throws { history = try History() }

    /// Splits, merges and splits again. Returns the cuts between, with their contents.
    ///
    /// - Parameter bases: a bit for each write after which its group gets a base.
    @discardableResult
    private func resize(bases: Int = 0) throws -> [(cut: [SnapshotID], strings: String)] {
        var cuts: [(cut: [SnapshotID], strings: String)] = []
        func write(_ line: String, in group: Int, _ strings: String) throws {
            history.run(line, in: group)
            if bases >> cuts.count & 1 == 1 { try history.takeBase(group) }
            cuts.append((history.cut, strings))
        }
        try write("MSET a 1 b 1", in: 1, "a=1 b=1")
        history.split(1)
        try write("INCR a", in: 2, "a=2 b=1")
        try write("INCR b", in: 1, "a=2 b=2")
        history.retire(2)
        history.endChunk()
        history.retire(1)
        try write("COPY a c", in: 3, "a=2 b=2 c=2")
        history.split(3)
        try write("INCR a", in: 4, "a=3 b=2 c=2")
        history.endChunk()
        return cuts
    }

    @Test(arguments: 0..<32)
    func `every cut is reached through splits and merges, whichever bases exist`(bases: Int) throws
    {
        for (cut, strings) in try resize(bases: bases) {
            #expect(try history.replay(cut).strings() == strings)
        }
        var check = ReplayCheck(reading: history)
        try check.check(history.timeline)
        #expect(check.problems == [] && check.comparedCount == bases.nonzeroBitCount)
    }

    @Test func `a replay advances from any cut to any later one`() throws {
        let cuts = try resize()
        for from in cuts.indices {
            for (cut, strings) in cuts[from...] {
                let replay = try history.replay(cuts[from].cut)
                try replay.advance(to: cut, in: history.timeline, from: history)
                #expect(try replay.strings() == strings)
            }
        }
    }

    @Test func `an advance continues after the storage has failed within a merge`() throws {
        let cuts = try resize()
        let replay = try history.replay(cuts[0].cut)
        let chunk = history.chunks.removeValue(forKey: "1")
        #expect(throws: ArchiveError.storage("no reply")) {
            try replay.advance(to: cuts[3].cut, in: history.timeline, from: history)
        }
        history.chunks["1"] = chunk
        try replay.advance(to: cuts[4].cut, in: history.timeline, from: history)
        #expect(try replay.strings() == cuts[4].strings)
    }

    @Test(arguments: [false, true])
    func `a transaction is whole from its decision on, and absent before`(fromBases: Bool) throws {
        func expect(_ strings: String, after group: Int) throws {
            if fromBases { try history.takeBase(group) }
            let replay = try history.replay()
            replay.resolveTransactions()
            #expect(try replay.strings() == strings)
        }
        history.run("MSET a 5 b 5", in: 1)
        history.split(1)
        history.step(.prepare, "DECR b", in: 1)
        try expect("a=5 b=5", after: 1)
        history.step(.prepare, "INCR a", in: 2)
        try expect("a=5 b=5", after: 2)
        history.step(.decide, in: 1)
        try expect("a=6 b=4", after: 1)
        history.step(.commit, in: 2)
        try expect("a=6 b=4", after: 2)
    }

    @Test func `a staged write in a base commits at the time at which it was prepared`() throws {
        history.split(1)
        history.step(.prepare, "SET b 1", in: 1)
        history.step(.prepare, "SET a 1 PX 50", in: 2)
        history.step(.decide, in: 1)
        try history.takeBase(2)
        let replay = try history.replay()
        replay.resolveTransactions()
        #expect(replay.keys.map(\.expiry) == [nil, 1_000_050])
    }

    @Test func `a skipped command is skipped in a new group, too, and only there`() throws {
        let cut = try resize()[2].cut
        history.timeline.skipList = [CommandPosition(group: 2, index: cut[1].index, ordinal: 1)]
        #expect(cut[0].index == cut[1].index)
        #expect(try history.replay(cut).strings() == "a=1 b=2")
    }

    @Test(arguments: ["first chunk", "last chunk", "record", "term", "base"])
    func `damage is reported instead of a state`(damage: String) throws {
        var cut = try resize()[4].cut
        switch damage {
        case "first chunk": history.timeline.chunks.removeFirst()
        case "last chunk": history.timeline.chunks.removeLast()
        case "record": history.chunks["0"]!.runs[0].records[40] ^= 1
        case "term": cut[0].term += 1
        default: history.files = history.files.mapValues { Array($0.dropLast()) }
        }
        do {
            _ = try history.replay(cut)
            Issue.record("the replay has succeeded")
        } catch ArchiveError.damaged {}
    }

    @Test func `verification finds a base to which the log does not lead`() throws {
        let cut = try resize(bases: 0b01000)[0].cut
        history.timeline.skipList = [CommandPosition(group: 1, index: cut[0].index, ordinal: 1)]
        var check = ReplayCheck(reading: history)
        try check.check(history.timeline)
        #expect(check.problems.count == 1 && check.problems[0].contains("differs"))
    }

    @Test func `verification gives up at its memory limit, without blaming the archive`() throws {
        history.run("SETRANGE a 3000000 x", in: 1)
        try history.takeBase(1)
        var check = ReplayCheck(reading: history, memoryBytesMax: 2 << 20)
        #expect(throws: ArchiveError.self) { try check.check(history.timeline) }
        #expect(check.problems == [])
    }

    @Test(arguments: [false, true])
    func `a large value is dumped whole`(expires: Bool) throws {
        history.run("SETRANGE a 3000000 x", in: 1)
        if expires { history.run("PEXPIRE a 7", in: 1) }
        let key = try history.replay().keys[0]
        let payload = key.payload
        let value = try DumpedValue(payload: payload.span).string
        #expect(value?.count == 3_000_001 && value?.last == UInt8(ascii: "x"))
        #expect(key.expiry == (expires ? 1_000_007 : nil))
    }
}
