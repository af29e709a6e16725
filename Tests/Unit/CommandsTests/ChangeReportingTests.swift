import Bytes
import RDB
import RESP
import Search
import Store
import Testing

@testable import Commands

/// WATCH misses a conflict if a command changes a key without reporting it.
@Suite struct ChangeReportingTests {
    private static let start = Instant(nanoseconds: 0)

    /// A key of each kind; `none` is missing.
    private static let fixtures = [
        "filter": "BF.ADD K 1",
        "none": "", "number": "SET K 10", "mortal": "SET K abc PX 5000", "list": "RPUSH K 1 2",
        "json": #"JSON.SET K $ [2,"s",true]"#,
        "single": "RPUSH K 1", "hash": "HSET K f 1", "set": "SADD K 1 2", "zset": "ZADD K 1 1 2 2",
        "timed": "HSET K f 1 g 2;HPEXPIRE K 5000 FIELDS 1 f", "hll": "PFADD K 1",
        "stream": "XADD K 1-1 f v;XGROUP CREATE K g 0;XREADGROUP GROUP g c STREAMS K >",
    ].sorted { $0.key < $1.key }

    /// `K` and `L` stand for keys of all kinds.
    private static let writes = """
        APPEND K x; DECR K; DECRBY K 2; GETDEL K; GETEX K PX 9; GETEX K PERSIST; GETEX K PXAT 1; GETSET K x; INCR K;\
        INCRBY K 2; INCRBYFLOAT K 1.5; MSET K x L y; MSETNX K x L y; PSETEX K 9 x; SET K x; SET K x NX; SET K x XX GET;\
        INCREX K; INCREX K BYFLOAT 1 PX 9; INCREX K PXAT 1; INCREX K UBOUND 0; INCREX K UBOUND 0 SATURATE; SET K x IFNE y;\
        SET K x PXAT 1; SETEX K 9 x; SETNX K x; SETRANGE K 1 x; LINSERT K BEFORE 1 x; LMOVE K L LEFT LEFT;\
        LMPOP 1 K LEFT; LPOP K; LPOP K 5; LPUSH K x; LPUSHX K x; LREM K 0 1; LSET K 0 x; LTRIM K 1 1; RPOP K;\
        RPOPLPUSH K L; RPUSH K x; RPUSHX K x; BLMOVE K L LEFT LEFT 0; BLMPOP 0 1 K LEFT; BLPOP K 0; BRPOP K 0;\
        BRPOPLPUSH K L 0; HDEL K f; HINCRBY K f 1; HINCRBYFLOAT K f 1.5; HMSET K f x; HSET K f x; HSETNX K n x;\
        HEXPIRE K 9 FIELDS 1 f; HPEXPIRE K 9 FIELDS 1 f; HEXPIREAT K 1 FIELDS 1 f; HPEXPIREAT K 2000000 FIELDS 1 f;\
        HPERSIST K FIELDS 1 f; HGETDEL K FIELDS 1 f; HGETEX K PX 9 FIELDS 1 f; HGETEX K PERSIST FIELDS 1 f;\
        HGETEX K PXAT 1 FIELDS 1 f; HSETEX K PX 9 FIELDS 1 f x; HSETEX K PXAT 1 FIELDS 1 f x; SADD K x;\
        JSON.SET K $ 1; JSON.SET K $[0] 1; JSON.MSET K $[0] 1 L $ 1; JSON.MERGE K $ {}; JSON.DEL K; JSON.FORGET K $[0];\
        JSON.CLEAR K; JSON.TOGGLE K $.*; JSON.NUMINCRBY K $.* 2; JSON.NUMMULTBY K $.* 2; JSON.NUMPOWBY K $.* 2;\
        JSON.STRAPPEND K $.* "x"; JSON.ARRAPPEND K $ 1; JSON.ARRINSERT K $ 0 1; JSON.ARRPOP K; JSON.ARRTRIM K $ 0 0;\
        SDIFFSTORE K L; SINTERSTORE K L; SUNIONSTORE K L; SMOVE K L 1; SPOP K; SPOP K 1; SPOP K 5; SREM K 1;\
        ZADD K 5 1; ZADD K GT CH 5 x; ZDIFFSTORE K 1 L; ZINCRBY K 1 1; ZINTERSTORE K 1 L; ZUNIONSTORE K 1 L;\
        ZMPOP 1 K MIN; ZPOPMAX K; ZPOPMIN K 5; ZRANGESTORE K L 0 0; ZREM K 1; ZREMRANGEBYLEX K - +;\
        ZREMRANGEBYRANK K 0 0; ZREMRANGEBYSCORE K 0 1; BZMPOP 0 1 K MIN; BZPOPMAX K 0; BZPOPMIN K 0;\
        BF.RESERVE K 0.1 9; BF.ADD K x; BF.MADD K x 1; BF.INSERT K ITEMS x; BF.LOADCHUNK K 2 x;\
        BITOP NOT K L; SETBIT K 0 1; SETBIT K 99 0; BITFIELD K SET u8 0 7; BITFIELD K SET u8 99 0;\
        BITFIELD K OVERFLOW FAIL INCRBY u2 99 9; PFADD K; PFADD K x; PFMERGE K L; GEOADD K 1 1 1;\
        GEORADIUS L 0 0 30000 km STORE K; GEORADIUSBYMEMBER L 1 30000 km STORE K;\
        GEOSEARCHSTORE K L FROMMEMBER 1 BYRADIUS 30000 km; XADD K 2-2 f v; XADD K MAXLEN 0 2-2 f v; XDEL K 1-1;\
        XTRIM K MAXLEN 0; XSETID K 9-9; XGROUP CREATE K h 0 MKSTREAM; XGROUP SETID K g 5; XGROUP DESTROY K g;\
        COPY K L REPLACE; COPY K L DB 1; DEL K; UNLINK K; EXPIRE K 9; EXPIRE K -1; EXPIREAT K 9999; PEXPIRE K 9;\
        PEXPIREAT K 1; MOVE K 1; PERSIST K; RENAME K L; RENAMENX K L; SORT L STORE K; RESTORE K 0 DUMP REPLACE;\
        RESTORE K 1 DUMP REPLACE ABSTTL; FLUSHDB; FLUSHALL; SWAPDB 0 1; DELEX K; DELEX K IFEQ 10; DELIFEQ K 10;\
        RESTORE-ASKING K 0 DUMP REPLACE; MSETEX 2 K x L y PX 9; XDELEX K IDS 1 1-1; XACKDEL K g IDS 1 1-1;\
        SKEIN.DELIFSAME K SAME; SKEIN.INDEX DELETE 1 K; SKEIN.LOAD K L 0 0 HEADER PIECE
        """.split(separator: ";")

    /// As in Redis, the state of a stream's consumers and producers is no change for WATCH.
    private static let exempt: Set = [
        "xack", "xautoclaim", "xclaim", "xreadgroup", "xgroup|createconsumer", "xgroup|delconsumer",
        "xnack", "xcfgset", "xidmprecord",
    ]

    private func run(_ line: Substring, _ runner: Runner, _ names: [Substring: [UInt8]]) {
        _ = runner.run(line.split(separator: " ").map { names[$0] ?? Array($0.utf8) })
    }

    private func contents(of key: String, in database: Int, _ runner: Runner) -> [UInt8] {
        runner.context.database = database
        defer { runner.context.database = 0 }
        let times = runner("PEXPIRETIME", key) + runner("HPEXPIRETIME", key, "FIELDS", "1", "f")
        _ = runner("DUMP", key)
        return runner.context.reply.bytes.copyBytes() + times.utf8
    }

    /// A watcher must hear of a changed key, and the last thing that it hears must have the key's present value.
    private func checkLastRecord(of key: String, in database: Int, _ runner: Runner, _ what: String)
    {
        var last: (hasKey: Bool, value: [UInt8]?)?
        let name = Array(key.utf8)
        _ = runner.context.retained.read(name.span, in: database, slots: 0...16383, after: 0) {
            last = ($0.hasKey, $0.hasValue ? $0.value.copied : nil)
            return true
        }
        guard let last else { return _ = Issue.record("\(what) is not retained for \(key)") }
        runner.context.database = database
        defer { runner.context.database = 0 }
        _ = runner("GET", key)
        let reply = runner.context.reply.bytes.copyBytes()
        let isString = reply.first == UInt8(ascii: "$") && reply[1] != UInt8(ascii: "-")
        let value = isString ? Array(reply.drop { $0 != 10 }.dropFirst().dropLast(2)) : nil
        #expect(
            !last.hasKey
                || last.value == (value?.count ?? 0 > RetainedChanges.valueBytesMax ? nil : value),
            "\(what) retains another value for \(key)")
    }

    @Test func `every write command reports the keys that it changes`() throws {
        var catalog = IndexCatalog()
        let schema = ["SCHEMA", "f", "TAG"].map { Array($0.utf8) }
        try catalog.put(IndexDefinition(schema), named: [], time: 0)
        let source = Runner()
        _ = source("SET", "k", "x")
        _ = source("DUMP", "k")
        let dump = Array(
            source.context.reply.bytes.copyBytes().drop { $0 != 10 }.dropFirst().dropLast(2))
        _ = source("XADD", "x", "9", "loaded", "1")
        let stream = source.context.peek(Array("x".utf8).span)!
        var piece: [UInt8] = []
        let header = FrozenValue(stream, in: source.context.keyspace).encode(
            since: nil, pieceBytes: .max
        ) { piece = $0.copied }
        let places = [("K", 0), ("L", 0), ("K", 1), ("L", 1)]
        var effective: Set<String> = []
        for write in Self.writes {
            let words = write.lowercased().split(separator: " ")
            for (kind, fixture) in Self.fixtures {
                for (other, second) in Self.fixtures where words.contains("l") || other == "none" {
                    let runner = Runner()
                    runner.context.keyspace.replace(catalog)
                    for line in fixture.split(separator: ";") { run(line, runner, [:]) }
                    for line in second.split(separator: ";") {
                        run(line, runner, ["K": Array("L".utf8)])
                    }
                    let table = WatchedKeyTable(
                        hash: SipHash(key0: 1, key1: 2), entry: 1, now: Self.start)
                    runner.context.watched = table
                    let before = places.map { contents(of: $0.0, in: $0.1, runner) }
                    for (key, database) in places { register(key, in: database, table) }
                    table.entry = 2
                    for database in 0...1 {
                        runner.context.retained.retain(
                            Span(), in: database, milliseconds: 1000, bytes: 1 << 20, now: 0)
                    }
                    let checksum = runner.context.peek(Array("K".utf8).span).map {
                        runner.context.keyspace.checksum($0)
                    }
                    if words[0] == "skein.load" {
                        (runner.context.importID, runner.context.keyspace.limits.importID) = (1, 1)
                    }
                    run(
                        write, runner,
                        [
                            "HEADER": header, "PIECE": piece, "DUMP": dump,
                            "SAME": Array("\(checksum ?? 0)".utf8),
                        ])
                    for (at, (key, database)) in places.enumerated()
                    where contents(of: key, in: database, runner) != before[at] {
                        effective.formUnion([
                            String(words[0]), words.prefix(2).joined(separator: "|"),
                        ])
                        #expect(
                            verdict(on: key, in: database, table) == .changed,
                            "\(write) on \(kind) and \(other) changed \(key) in silence")
                        checkLastRecord(
                            of: key, in: database, runner, "\(write) on \(kind) and \(other)")
                    }
                }
            }
        }
        let all = CommandTable.all.filter { spec in
            guard case .keyed = spec.scope, case .some = spec.handler else { return false }
            // Tenants have no Redis keys, and a history of their own.
            return spec.isWrite && spec.script == nil && !spec.hasOwnNamespace
        }
        let untested = Set(all.map { $0.name.description }).subtracting(effective).subtracting(
            Self.exempt)
        #expect(untested.isEmpty, "\(untested.sorted())")
    }

    @Test func `a watch outlives one generation, and counts as changed after two`() {
        let table = WatchedKeyTable(hash: SipHash(key0: 1, key1: 2), entry: 1, now: Self.start)
        register("k", in: 0, table)
        table.expire(now: Self.start + .seconds(601))
        #expect(verdict(on: "k", in: 0, table) == .unchanged)
        table.expire(now: Self.start + .seconds(1202))
        #expect(table.isEmpty && verdict(on: "k", in: 0, table) == .changed)
        // The changes in between are unknown, also when somebody watches the key again.
        let key = Array("k".utf8)
        table.register(key.span, in: 0, after: 5, now: Self.start + .seconds(1203))
        #expect(verdict(on: "k", in: 0, table) == .changed)
    }

    private func register(_ key: String, in database: Int, _ table: WatchedKeyTable) {
        let key = Array(key.utf8)
        table.register(key.span, in: database, after: 1, now: Self.start)
    }

    private func verdict(on key: String, in database: Int, _ table: WatchedKeyTable)
        -> WatchedKeyTable.Verdict
    {
        var mark = WatchMark(term: 1, index: 1)
        mark.database = database
        let key = Array(key.utf8)
        return table.verdict(on: key.span, since: mark, applied: table.entry)
    }
}
