import Bytes
import RESP
import Store
import Testing

@testable import Commands

/// Log time begins at 1,000,000 ms.
@Suite struct `Time` {
    let call = Runner()

    @Test func `of the log decides when a key expires`() {
        #expect(call("SET", "a", "1", "PX", "1000") == "+OK\r\n")
        #expect(call("PTTL", "a") == ":1000\r\n")
        #expect(call("PEXPIRETIME", "a") == ":1001000\r\n")
        call.advance(999)
        #expect(call("GET", "a") == bulk("1"))
        #expect(call("TTL", "a") == ":0\r\n")
        call.advance(1)
        #expect(call("GET", "a") == "$-1\r\n")
        #expect(call("TTL", "a") == ":-2\r\n")
        #expect(call("EXISTS", "a") == ":0\r\n")
        // Only a change removes the dead key.
        #expect(call("DBSIZE") == ":1\r\n")
        #expect(call("INCR", "a") == ":1\r\n")
        #expect(call("TTL", "a") == ":-1\r\n")
    }

    @Test(arguments: [
        ["GET", "a"], ["MGET", "b", "a"], ["STRLEN", "a"], ["EXISTS", "b", "a"], ["TTL", "a"],
        ["TYPE", "a"], ["GETRANGE", "a", "0", "1"], ["OBJECT", "ENCODING", "a"], ["KEYS", "*"],
        ["SCAN", "0"], ["TOUCH", "a"], ["PEXPIRETIME", "a"], ["LRANGE", "a", "0", "1"],
        ["HGETALL", "a"],
    ])
    func `of the log must catch up before a key that is past due can be read`(_ command: [String]) {
        #expect(call("SET", "b", "1") == "+OK\r\n")
        #expect(call("SET", "a", "1", "PX", "1000") == "+OK\r\n")
        call.advanceClock(1000)
        #expect(call.run(command.map { Array($0.utf8) }) == "needs time")
        let written = call.context.reply.bytes.count
        #expect(written == 0)
        // The engine proposes a time entry and runs the read again.
        call.context.keyspace.logTime = call.context.clock
        #expect(call.run(command.map { Array($0.utf8) }) != "needs time")
    }

    @Test func `of the log need not catch up for keys that are not read`() {
        #expect(call("SET", "a", "1", "PX", "1000") == "+OK\r\n")
        #expect(call("SET", "b", "2") == "+OK\r\n")
        call.advanceClock(5000)
        #expect(call("GET", "b") == bulk("2"))
        #expect(call("DBSIZE") == ":2\r\n")
        #expect(call("KEYS", "b") == "*1\r\n" + bulk("b"))
    }

    @Test func `left is measured by the clock`() {
        #expect(call("SET", "a", "1", "EX", "10") == "+OK\r\n")
        call.advanceClock(2501)
        #expect(call("PTTL", "a") == ":7499\r\n")
        #expect(call("TTL", "a") == ":7\r\n")
    }

    @Test func `of the clock does not affect writes`() {
        #expect(call("SET", "a", "1", "PX", "1000") == "+OK\r\n")
        call.advanceClock(5000)
        #expect(call("INCR", "a") == ":2\r\n")
        #expect(call("EXPIRE", "a", "1") == ":1\r\n")
        #expect(call("SET", "a", "2", "XX") == "+OK\r\n")
    }

    @Test func `in the past as an absolute expiry deletes the key`() {
        #expect(call("SET", "a", "1", "PXAT", "999999") == "+OK\r\n")
        #expect(call("GET", "a") == "$-1\r\n")
        #expect(call("SET", "a", "1") == "+OK\r\n")
        #expect(call("GETEX", "a", "PXAT", "1000000") == bulk("1"))
        #expect(call("DBSIZE") == ":0\r\n")
    }

    @Test(arguments: [400_000, -400_000] as [Int64])
    func `of the log may differ from the date in absolute expiries`(ahead: Int64) {
        call.context.keyspace.ahead = ahead
        let date = 1_000_000 - ahead
        #expect(call("SET", "a", "1", "PXAT", "\(date + 5000)") == "+OK\r\n")
        #expect(call("PTTL", "a") == ":5000\r\n")
        #expect(call("PEXPIRETIME", "a") == ":\(date + 5000)\r\n")
        #expect(call("PEXPIREAT", "a", "\(date + 7000)") == ":1\r\n")
        #expect(call("EXPIRETIME", "a") == ":\((date + 7000) / 1000)\r\n")
        #expect(call("GETEX", "a", "EXAT", "\(date / 1000 + 9)") == bulk("1"))
        #expect(call("PTTL", "a") == ":9000\r\n")
        #expect(call("PEXPIRE", "a", "2000") == ":1\r\n")
        #expect(call("PEXPIRETIME", "a") == ":\(date + 2000)\r\n")
        #expect(call("PEXPIREAT", "a", "\(date)") == ":1\r\n")
        #expect(call("EXISTS", "a") == ":0\r\n")
        // The largest possible expiry must not overflow.
        #expect(call("SET", "b", "1", "PX", "\(Int64.max - 1_000_000)") == "+OK\r\n")
        let last = ahead < 0 ? Int64.max : .max - ahead
        #expect(call("PEXPIRETIME", "b") == ":\(last)\r\n")
    }

    @Test func `a dead key counts as absent for every condition`() {
        for command in [
            ["SETNX", "a", "2"], ["MSETNX", "a", "2", "b", "3"], ["RENAMENX", "c", "a"],
        ] {
            _ = call("FLUSHALL")
            _ = call("SET", "a", "1", "PX", "10")
            _ = call("SET", "c", "1")
            call.advance(10)
            #expect(call.run(command.map { Array($0.utf8) }) == ":1\r\n")
        }
        _ = call("SET", "a", "1", "PX", "10")
        call.advance(10)
        #expect(call("SET", "a", "2", "XX") == "$-1\r\n")
        #expect(call("APPEND", "a", "x") == ":1\r\n")
        #expect(call("PERSIST", "a") == ":0\r\n")
    }

    @Test func `RANDOMKEY skips dead keys`() {
        for number in 0..<200 { _ = call("SET", "dead:\(number)", "1", "PX", "10") }
        _ = call("SET", "alive", "1")
        call.advance(10)
        for _ in 0..<20 { #expect(call("RANDOMKEY") == bulk("alive")) }
        _ = call("DEL", "alive")
        #expect(call("RANDOMKEY") == "$-1\r\n")
    }

    @Test func `RANDOMKEY waits for log time before it returns no key`() {
        for number in 0..<200 { _ = call("SET", "dead:\(number)", "1", "PX", "10") }
        #expect(call("SET", "due", "1", "PX", "1000") == "+OK\r\n")
        call.advance(10)
        call.advanceClock(1000)
        // None of the random attempts may change the result.
        for _ in 0..<20 { #expect(call("RANDOMKEY") == "needs time") }
        call.context.keyspace.logTime = call.context.clock
        #expect(call("RANDOMKEY") == "$-1\r\n")
    }

    @Test func `RANDOMKEY needs no time entry if there is a live key`() {
        for number in 0..<200 { _ = call("SET", "due:\(number)", "1", "PX", "10") }
        _ = call("SET", "alive", "1")
        call.advanceClock(10)
        for _ in 0..<20 { #expect(call("RANDOMKEY") == bulk("alive")) }
    }

    @Test func `RANDOMKEY picks evenly, and repeatably for a seed`() {
        for number in 0..<10 { _ = call("SET", "key:\(number)", "1") }
        var counts: [String: Int] = [:]
        call.context.random = SeededGenerator(seed: 4)
        let first = (0..<5000).map { _ in call("RANDOMKEY") }
        for key in first { counts[key, default: 0] += 1 }
        #expect(counts.count == 10)
        #expect(counts.values.allSatisfy { $0 > 350 && $0 < 650 })
        call.context.random = SeededGenerator(seed: 4)
        #expect((0..<5000).map { _ in call("RANDOMKEY") } == first)
    }
}
