import Bytes
import RESP
import Store
import Testing

@testable import Commands

/// Replies recorded from redis-server 7.0.15, and from 7.4 where that differs.
@Suite struct `Stream commands` {
    @Test func `add, read and remove entries`() {
        replay(
            #"""
            xadd x 1-1 a 1 b 2 => $3 1-1
            xadd x 1-* a 3 b 4 => $3 1-2
            xadd x 1-2 a 1 => -ERR The ID specified in XADD is equal or smaller than the target stream top item
            xadd x 0-0 a 1 => -ERR The ID specified in XADD must be greater than 0-0
            xadd x 5 c text => $3 5-0
            xadd x 7-7 a => -ERR wrong number of arguments for 'xadd' command
            xadd x 7-7 => -ERR wrong number of arguments for 'xadd' command
            xadd x nomkstream 7-7 a 9 b 007 => $3 7-7
            xadd none nomkstream * a 1 => $-1
            xadd x 18446744073709551616-1 a 1 => -ERR Invalid stream ID specified as stream command argument
            xadd x foo a 1 => -ERR Invalid stream ID specified as stream command argument
            xadd x - a 1 => -ERR Invalid stream ID specified as stream command argument
            xadd x limit 5 9-9 a 1 => -ERR syntax error, LIMIT cannot be used without specifying a trimming strategy
            xadd x maxlen 3 minid 4 9-9 a 1 => -ERR syntax error, MAXLEN and MINID options at the same time are not compatible
            xadd x maxlen -1 9-9 a 1 => -ERR The MAXLEN argument must be >= 0.
            xadd x maxlen = 3 limit 5 9-9 a 1 => -ERR syntax error, LIMIT cannot be used without the special ~ option
            xadd x maxlen ~ 3 limit -5 9-9 a 1 => -ERR The LIMIT argument must be >= 0.
            xlen x => :4
            xlen none => :0
            xrange x - + => *4 *2 $3 1-1 *4 $1 a $1 1 $1 b $1 2 *2 $3 1-2 *4 $1 a $1 3 $1 b $1 4 *2 $3 5-0 *2 $1 c $4 text *2 $3 7-7 *4 $1 a $1 9 $1 b $3 007
            3> xrange x - + => *4 *2 $3 1-1 *4 $1 a $1 1 $1 b $1 2 *2 $3 1-2 *4 $1 a $1 3 $1 b $1 4 *2 $3 5-0 *2 $1 c $4 text *2 $3 7-7 *4 $1 a $1 9 $1 b $3 007
            xrange x 1 1 => *2 *2 $3 1-1 *4 $1 a $1 1 $1 b $1 2 *2 $3 1-2 *4 $1 a $1 3 $1 b $1 4
            xrange x (1-1 (5 => *2 *2 $3 1-2 *4 $1 a $1 3 $1 b $1 4 *2 $3 5-0 *2 $1 c $4 text
            xrange x (18446744073709551615-18446744073709551615 + => -ERR invalid start ID for the interval
            xrange x - (0-0 => -ERR invalid end ID for the interval
            xrange x - + count 2 => *2 *2 $3 1-1 *4 $1 a $1 1 $1 b $1 2 *2 $3 1-2 *4 $1 a $1 3 $1 b $1 4
            xrange x - + count 0 => *-1
            xrange none - + count 0 => *0
            xrange x - + count -1 => *-1
            xrange x - + foo 1 => -ERR syntax error
            xrange x - + count x => -ERR value is not an integer or out of range
            xrevrange x + - count 1 => *1 *2 $3 7-7 *4 $1 a $1 9 $1 b $3 007
            xrevrange x 5 1-2 => *2 *2 $3 5-0 *2 $1 c $4 text *2 $3 1-2 *4 $1 a $1 3 $1 b $1 4
            xdel x 1-2 9-9 5-0 => :2
            xdel x 1-1 foo => -ERR Invalid stream ID specified as stream command argument
            xrange x - + => *2 *2 $3 1-1 *4 $1 a $1 1 $1 b $1 2 *2 $3 7-7 *4 $1 a $1 9 $1 b $3 007
            xinfo stream x => *20 $6 length :2 $15 radix-tree-keys :1 $16 radix-tree-nodes :2 $17 last-generated-id $3 7-7 $20 max-deleted-entry-id $3 5-0 $13 entries-added :4 $23 recorded-first-entry-id $3 1-1 $6 groups :0 $11 first-entry *2 $3 1-1 *4 $1 a $1 1 $1 b $1 2 $10 last-entry *2 $3 7-7 *4 $1 a $1 9 $1 b $3 007
            3> xinfo stream x => %10 $6 length :2 $15 radix-tree-keys :1 $16 radix-tree-nodes :2 $17 last-generated-id $3 7-7 $20 max-deleted-entry-id $3 5-0 $13 entries-added :4 $23 recorded-first-entry-id $3 1-1 $6 groups :0 $11 first-entry *2 $3 1-1 *4 $1 a $1 1 $1 b $1 2 $10 last-entry *2 $3 7-7 *4 $1 a $1 9 $1 b $3 007
            xdel x 1-1 7-7 => :2
            xlen x => :0
            exists x => :1
            type x => +stream
            object encoding x => $6 stream
            xinfo stream x => *20 $6 length :0 $15 radix-tree-keys :0 $16 radix-tree-nodes :1 $17 last-generated-id $3 7-7 $20 max-deleted-entry-id $3 7-7 $13 entries-added :4 $23 recorded-first-entry-id $3 0-0 $6 groups :0 $11 first-entry $-1 $10 last-entry $-1
            xadd x 7-7 a 1 => -ERR The ID specified in XADD is equal or smaller than the target stream top item
            xadd x 7-8 a 1 => $3 7-8
            xsetid x 7-7 => -ERR The ID specified in XSETID is smaller than the target stream top item
            xsetid x 9-1 entriesadded 0 => -ERR The entries_added specified in XSETID is smaller than the target stream length
            xsetid x 9-1 entriesadded 9 maxdeletedid 8-1 => +OK
            xsetid x 9-1 maxdeletedid 9-2 => -ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id
            xsetid x 9-1 entriesadded -2 => -ERR entries_added must be positive
            xsetid x 9-1 foo 2 => -ERR syntax error
            xsetid none 9-1 => -ERR no such key
            xadd x 9-1 a 1 => -ERR The ID specified in XADD is equal or smaller than the target stream top item
            xtrim x maxlen 0 => :1
            xtrim x maxlen => -ERR wrong number of arguments for 'xtrim' command
            xtrim x foo 1 => -ERR syntax error
            xtrim x limit 5 => -ERR syntax error, LIMIT cannot be used without specifying a trimming strategy
            xtrim none maxlen 5 => :0
            set s 1 => +OK
            xadd s 1-1 a 1 => -WRONGTYPE Operation against a key holding the wrong kind of value
            xlen s => -WRONGTYPE Operation against a key holding the wrong kind of value
            xread streams s 0 => -WRONGTYPE Operation against a key holding the wrong kind of value
            """#)
    }

    @Test func `serve readers and consumer groups`() {
        replay(
            #"""
            xadd x 1-1 a 1 => $3 1-1
            xadd x 2-1 a 2 => $3 2-1
            xadd y 3-1 b 3 => $3 3-1
            xread streams x y 0 0 => *2 *2 $1 x *2 *2 $3 1-1 *2 $1 a $1 1 *2 $3 2-1 *2 $1 a $1 2 *2 $1 y *1 *2 $3 3-1 *2 $1 b $1 3
            3> xread streams x y 0 0 => %2 $1 x *2 *2 $3 1-1 *2 $1 a $1 1 *2 $3 2-1 *2 $1 a $1 2 $1 y *1 *2 $3 3-1 *2 $1 b $1 3
            xread count 1 streams x y 0 3-1 => *1 *2 $1 x *1 *2 $3 1-1 *2 $1 a $1 1
            xread streams x none $ $ => *-1
            3> xread streams x $ => _
            xread streams x 1-1 5 => -ERR Unbalanced 'xread' list of streams: for each stream key an ID or '$' must be specified.
            xread streams x => -ERR wrong number of arguments for 'xread' command
            xread count 1 => -ERR wrong number of arguments for 'xread' command
            xread count x streams x 0 => -ERR value is not an integer or out of range
            xread block -1 streams x 0 => -ERR timeout is negative
            xread block 1.5 streams x 0 => -ERR timeout is not an integer or out of range
            xread group g c streams x 0 => -ERR The GROUP option is only supported by XREADGROUP, not by XREAD
            xread noack streams x 0 => -ERR The NOACK option is only supported by XREADGROUP, not by XREAD
            xread foo streams x 0 => -ERR syntax error
            xread streams x > => -ERR The > ID can be specified only when calling XREADGROUP. With XREAD, $ asks for new entries
            xread streams x foo => -ERR Invalid stream ID specified as stream command argument
            xreadgroup group g c streams x > => -NOGROUP No such key 'x' or consumer group 'g' in XREADGROUP with GROUP option
            xreadgroup noack count 1 streams x > => -ERR Missing GROUP option for XREADGROUP
            xgroup create x g 0 => +OK
            xgroup create x g 0 => -BUSYGROUP Consumer Group name already exists
            xgroup create none g 0 => -ERR The XGROUP subcommand requires the key to exist. Add an entry first, or give MKSTREAM to XGROUP CREATE
            xgroup create none g $ mkstream => +OK
            xgroup create x h $ entriesread -2 => -ERR value for ENTRIESREAD must be positive or -1
            xgroup create x h $ foo => -ERR unknown subcommand or wrong number of arguments for 'create'. Try XGROUP HELP.
            xgroup create x h $ entriesread 1 => +OK
            xreadgroup group g c count 1 streams x > => *1 *2 $1 x *1 *2 $3 1-1 *2 $1 a $1 1
            3> xreadgroup group g c count 5 streams x > => %1 $1 x *1 *2 $3 2-1 *2 $1 a $1 2
            xreadgroup group g c streams x > => *-1
            3> xreadgroup group g c streams x > => _
            xreadgroup group g c streams x 0 => *1 *2 $1 x *2 *2 $3 1-1 *2 $1 a $1 1 *2 $3 2-1 *2 $1 a $1 2
            xreadgroup group g c streams x $ => -ERR The $ ID is meaningless in the context of XREADGROUP. Give > for undelivered entries, or an ID for the consumer's pending entries after it
            xreadgroup group g c streams x foo => -ERR Invalid stream ID specified as stream command argument
            xreadgroup group g d streams x 0 => *1 *2 $1 x *0
            xinfo groups x => *2 *12 $4 name $1 g $9 consumers :2 $7 pending :2 $17 last-delivered-id $3 2-1 $12 entries-read :2 $3 lag :0 *12 $4 name $1 h $9 consumers :0 $7 pending :0 $17 last-delivered-id $3 2-1 $12 entries-read :1 $3 lag :1
            3> xinfo groups x => *2 %6 $4 name $1 g $9 consumers :2 $7 pending :2 $17 last-delivered-id $3 2-1 $12 entries-read :2 $3 lag :0 %6 $4 name $1 h $9 consumers :0 $7 pending :0 $17 last-delivered-id $3 2-1 $12 entries-read :1 $3 lag :1
            xdel x 1-1 => :1
            xreadgroup group g c streams x 0 => *1 *2 $1 x *2 *2 $3 1-1 *-1 *2 $3 2-1 *2 $1 a $1 2
            xpending x g => *4 :2 $3 1-1 $3 2-1 *1 *2 $1 c $1 2
            3> xpending x g => *4 :2 $3 1-1 $3 2-1 *1 *2 $1 c $1 2
            xpending x none => -NOGROUP No such key 'x' or consumer group 'none'
            xpending x g - + 10 d => *0
            xpending x g - + 10 nobody => *0
            xpending x g - + => -ERR syntax error
            xpending x g idle 5 - + => -ERR syntax error
            xpending x g - + x => -ERR value is not an integer or out of range
            xclaim x g d 0 1-1 2-1 justid => *1 $3 2-1
            xclaim x g d 0 2-1 retrycount 7 => *1 *2 $3 2-1 *2 $1 a $1 2
            xclaim x g d 0 9-9 force => *0
            xclaim x g d 0 2-1 foo => -ERR Unrecognized XCLAIM option 'foo'
            xclaim x g d x 2-1 => -ERR Invalid min-idle-time argument for XCLAIM
            xclaim x none d 0 2-1 => -NOGROUP No such key 'x' or consumer group 'none'
            xclaim x g d 0 2-1 idle x => -ERR Invalid IDLE option argument for XCLAIM
            xautoclaim x g e 0 - count 1 => *3 $3 0-0 *1 *2 $3 2-1 *2 $1 a $1 2 *0
            3> xautoclaim x g e 0 - justid => *3 $3 0-0 *1 $3 2-1 *0
            xautoclaim x g e 0 (2-1 => *3 $3 0-0 *0 *0
            xautoclaim x g e 0 - count 0 => -ERR COUNT must be > 0
            xautoclaim x g e x - => -ERR Invalid min-idle-time argument for XAUTOCLAIM
            xautoclaim x none e 0 - => -NOGROUP No such key 'x' or consumer group 'none'
            xautoclaim x g e 0 - foo => -ERR syntax error
            xack x g 2-1 2-1 1-1 => :1
            xack x none 2-1 => :0
            xack none g 2-1 => :0
            xack x g foo => -ERR Invalid stream ID specified as stream command argument
            xpending x g => *4 :0 $-1 $-1 *-1
            xgroup createconsumer x g f => :1
            xgroup createconsumer x g f => :0
            xgroup delconsumer x g f => :0
            xgroup delconsumer x g f => :0
            xgroup delconsumer x none f => -NOGROUP No such consumer group 'none' for key name 'x'
            xgroup setid x g 0 => +OK
            xgroup setid x none 0 => -NOGROUP No such consumer group 'none' for key name 'x'
            xgroup setid x g 1-1 entriesread 1 => +OK
            xinfo groups x => *2 *12 $4 name $1 g $9 consumers :3 $7 pending :0 $17 last-delivered-id $3 1-1 $12 entries-read :1 $3 lag :1 *12 $4 name $1 h $9 consumers :0 $7 pending :0 $17 last-delivered-id $3 2-1 $12 entries-read :1 $3 lag :1
            xgroup destroy x g => :1
            xgroup destroy x g => :0
            xgroup destroy missing g => -ERR The XGROUP subcommand requires the key to exist. Add an entry first, or give MKSTREAM to XGROUP CREATE
            xgroup foo x g => -ERR unknown subcommand 'foo'. Try XGROUP HELP.
            xgroup create x => -ERR wrong number of arguments for 'xgroup|create' command
            xinfo consumers x none => -NOGROUP No such consumer group 'none' for key name 'x'
            xinfo groups missing => -ERR no such key
            xinfo stream x foo => -ERR unknown subcommand or wrong number of arguments for 'stream'. Try XINFO HELP.
            xinfo stream x full count => -ERR unknown subcommand or wrong number of arguments for 'stream'. Try XINFO HELP.
            xinfo foo x => -ERR unknown subcommand 'foo'. Try XINFO HELP.
            """#)
    }

    /// The figures are redis-server's, too.
    @Test func `trim whole blocks of entries`() {
        let run = Runner()
        for number in 1...250 { _ = run("XADD", "x", "\(number)", "field", "value \(number)") }
        #expect(run("XINFO", "STREAM", "x").contains("radix-tree-keys\r\n:3\r\n"))
        #expect(run("XTRIM", "x", "MAXLEN", "~", "151") == ":0\r\n")
        #expect(run("XTRIM", "x", "MAXLEN", "~", "150") == ":100\r\n")
        #expect(run("XTRIM", "x", "MAXLEN", "~", "0", "LIMIT", "99") == ":0\r\n")
        #expect(run("XTRIM", "x", "MINID", "~", "201") == ":100\r\n")
        #expect(run("XTRIM", "x", "MINID", "221") == ":20\r\n")
        #expect(run("XTRIM", "x", "MAXLEN", "10") == ":20\r\n")
        #expect(run("XADD", "x", "MAXLEN", "2", "251", "field", "last") == "$5\r\n251-0\r\n")
        #expect(run("XLEN", "x") == ":2\r\n")
        run.context.keyspace.checkInvariants()
    }

    @Test func `take ids from the log's time`() {
        let run = Runner()
        #expect(run("XADD", "x", "*", "a", "1") == "$9\r\n1000000-0\r\n")
        #expect(run("XADD", "x", "*", "a", "1") == "$9\r\n1000000-1\r\n")
        run.advance(5)
        #expect(run("XADD", "x", "*", "a", "1") == "$9\r\n1000005-0\r\n")
        _ = run("XADD", "x", "2000000-18446744073709551615", "a", "1")
        #expect(run("XADD", "x", "*", "a", "1") == "$9\r\n2000001-0\r\n")
        _ = run("XADD", "x", "18446744073709551615-18446744073709551615", "a", "1")
        #expect(run("XADD", "x", "*", "a", "1").contains("exhausted the last possible ID"))
    }

    @Test func `tell how long an entry has been pending`() {
        let run = Runner()
        _ = run("XADD", "x", "1", "a", "1")
        _ = run("XGROUP", "CREATE", "x", "g", "0")
        _ = run("XREADGROUP", "GROUP", "g", "c", "STREAMS", "x", ">")
        run.advance(70)
        #expect(
            run("XPENDING", "x", "g", "IDLE", "70", "-", "+", "9")
                == "*1\r\n*4\r\n$3\r\n1-0\r\n$1\r\nc\r\n:70\r\n:1\r\n")
        #expect(run("XPENDING", "x", "g", "IDLE", "71", "-", "+", "9") == "*0\r\n")
        #expect(run("XCLAIM", "x", "g", "d", "71", "1") == "*0\r\n")
        #expect(run("XAUTOCLAIM", "x", "g", "d", "71", "-").hasSuffix("*0\r\n*0\r\n"))
        #expect(run("XCLAIM", "x", "g", "d", "70", "1", "JUSTID") == "*1\r\n$3\r\n1-0\r\n")
        #expect(run("XINFO", "CONSUMERS", "x", "g").contains("idle\r\n:70\r\n"))
        #expect(
            run("XPENDING", "x", "g", "-", "+", "9")
                == "*1\r\n*4\r\n$3\r\n1-0\r\n$1\r\nd\r\n:0\r\n:1\r\n")
    }

    /// Both kinds of records about pending entries are in one tree.
    @Test func `remove a consumer with what is pending for it`() {
        let run = Runner()
        for number in 1...9 { _ = run("XADD", "x", "\(number)", "a", "1") }
        _ = run("XGROUP", "CREATE", "x", "g", "0")
        _ = run("XREADGROUP", "GROUP", "g", "c", "COUNT", "4", "STREAMS", "x", ">")
        _ = run("XREADGROUP", "GROUP", "g", "d", "COUNT", "3", "STREAMS", "x", ">")
        #expect(run("XGROUP", "DELCONSUMER", "x", "g", "c") == ":4\r\n")
        run.context.keyspace.checkInvariants()
        #expect(
            run("XPENDING", "x", "g")
                == "*4\r\n:3\r\n$3\r\n5-0\r\n$3\r\n7-0\r\n*1\r\n*2\r\n$1\r\nd\r\n$1\r\n3\r\n")
        #expect(run("XGROUP", "DESTROY", "x", "g") == ":1\r\n")
        run.context.keyspace.checkInvariants()
    }

    @Test("entries that were trimmed unread do not count as lag") func lagAfterTrimming() {
        replay(
            #"""
            xadd x 1 a b => $3 1-0
            xadd x 2 a b => $3 2-0
            xadd x 3 a b => $3 3-0
            xadd x 4 a b => $3 4-0
            xgroup create x g 0 => +OK
            xreadgroup group g c count 1 streams x > => *1 *2 $1 x *1 *2 $3 1-0 *2 $1 a $1 b
            xtrim x maxlen 2 => :2
            xinfo groups x => *1 *12 $4 name $1 g $9 consumers :1 $7 pending :1 $17 last-delivered-id $3 1-0 $12 entries-read :1 $3 lag :2
            xreadgroup group g c count 1 streams x > => *1 *2 $1 x *1 *2 $3 3-0 *2 $1 a $1 b
            xinfo groups x => *1 *12 $4 name $1 g $9 consumers :1 $7 pending :2 $17 last-delivered-id $3 3-0 $12 entries-read :3 $3 lag :1
            xtrim x maxlen 0 => :2
            xinfo groups x => *1 *12 $4 name $1 g $9 consumers :1 $7 pending :2 $17 last-delivered-id $3 3-0 $12 entries-read :3 $3 lag :0
            """#)
    }

    /// Redis lets the counters wrap around.
    @Test func `counters at the edge, and ids that go back`() {
        replay(
            #"""
            xadd t 1-1 a b => $3 1-1
            xadd u 1-1 a b => $3 1-1
            xadd u 2-1 a b => $3 2-1
            xgroup create u g 1-1 entriesread 9223372036854775807 => +OK
            xreadgroup group g c streams u > => *1 *2 $1 u *1 *2 $3 2-1 *2 $1 a $1 b
            xinfo groups u => *1 *12 $4 name $1 g $9 consumers :1 $7 pending :1 $17 last-delivered-id $3 2-1 $12 entries-read :-9223372036854775808 $3 lag :-9223372036854775806
            xsetid t 1-1 entriesadded 9223372036854775807 => +OK
            xadd t 2-1 a b => $3 2-1
            xgroup create t h 0 => +OK
            xreadgroup group h c count 1 streams t > => *1 *2 $1 t *1 *2 $3 1-1 *2 $1 a $1 b
            xadd s 1-1 a b => $3 1-1
            xadd s 5-1 a b => $3 5-1
            xdel s 5-1 => :1
            xsetid s 2-1 => -ERR The ID specified in XSETID is smaller than current max_deleted_entry_id
            xsetid s 5-1 maxdeletedid 1-0 => +OK
            xsetid s 2-1 => +OK
            xadd s 3-1 a b => $3 3-1
            xrange s 3-1 3-1 => *1 *2 $3 3-1 *2 $1 a $1 b
            xdel s 3-1 => :1
            """#)
    }

    @Test func `dump and restore groups with what is pending`() {
        let run = Runner()
        for number in 1...150 { _ = run("XADD", "x", "\(number)", "a", "\(number)", "b", "text") }
        _ = run("XDEL", "x", "7", "120")
        _ = run("XGROUP", "CREATE", "x", "g", "0")
        _ = run("XGROUP", "CREATE", "x", "h", "$", "ENTRIESREAD", "3")
        _ = run("XREADGROUP", "GROUP", "g", "c", "COUNT", "20", "STREAMS", "x", ">")
        _ = run("XREADGROUP", "GROUP", "g", "d", "COUNT", "20", "STREAMS", "x", ">")
        _ = run("DUMP", "x")
        let dumped = run.context.reply.bytes.copyBytes()
        let payload = Array(dumped[(dumped.firstIndex(of: 0x0A)! + 1)..<dumped.count - 2])
        #expect(run.run([Array("RESTORE".utf8), Array("y".utf8), [0x30], payload]) == "+OK\r\n")
        for words in [["XINFO", "STREAM", "?", "FULL", "COUNT", "0"], ["DUMP", "?"]] {
            let replies = ["x", "y"].map { key in
                run.run(words.map { Array(($0 == "?" ? key : $0).utf8) })
            }
            #expect(replies[0] == replies[1])
        }
        run.context.keyspace.checkInvariants()
    }
}
