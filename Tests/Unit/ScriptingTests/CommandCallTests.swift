import Bytes
import Cluster
import Commands
import Scripting
import Slots
import Store
import Testing

@Suite struct CommandCallTests {
    @Test func `keys of other groups are refused`() {
        let run = ScriptRunner()
        // foo is in slot 12182, bar in slot 5061.
        run.call.slots = SlotRange(HashSlot(0), HashSlot(8191))
        #expect(run("return redis.call('SET', 'bar', 1)") == "+OK\r\n")
        let refusal = "-ERR Script attempted to access a non local key in a cluster node"
        #expect(run("return redis.call('SET', 'foo', 1)").hasPrefix(refusal))
        #expect(run("return redis.call('MGET', 'bar', 'foo')").hasPrefix(refusal))
        #expect(run("return redis.call('DBSIZE')").hasPrefix(refusal))
        #expect(run("return redis.call('PING')") == "+PONG\r\n")
    }

    @Test func `only the reads of a script may use patterns in JSON paths`() {
        let run = ScriptRunner()
        let write = #"redis.call('JSON.SET', 'a', '$', '["x","y"]') "#
        let read = #"return redis.call('JSON.GET', 'a', '$[?@=~"y"]')"#
        #expect(run(write + read) == "$5\r\n[\"y\"]\r\n")
        #expect(run.context.nondeterministicReads == .refused)
        #expect(run(#"return redis.call('JSON.DEL', 'a', '$[?@=~"y"]')"#).hasPrefix("-ERR =~"))
    }

    @Test func `a read that needs another time ends the script`() {
        let run = ScriptRunner()
        _ = run("redis.call('SET', 'a', 1, 'PX', 500)")
        run.context.mode = .read
        run.context.clock = run.context.keyspace.logTime + 600
        run.start(["EVAL_RO", "pcall(redis.call, 'GET', 'a') return 1", "0"])
        #expect(run.finish() == .needsLog)
        #expect(run.takeReply() == "")
        run.context.keyspace.logTime = run.context.clock
        #expect(run("return redis.call('GET', 'a')") == "$-1\r\n")
    }

    @Test func `the seeds of commands are recorded`() {
        let run = ScriptRunner()
        _ = run("redis.call('SADD', 'a', 1, 2, 3, 4, 5, 6, 7, 8, 9)")
        run.effects.removeAll()
        let popped = run("return redis.call('SPOP', 'a')")
        #expect(run.effects.count == 1 && run.effects.digest != 0)
        // database, flags, seed, then `SPOP a`
        let bytes = run.effects.bytes.copyBytes()
        #expect(
            bytes[0] == 0 && bytes[1] == ScriptEffects.Flags.inScript.rawValue
                && Array(bytes[10...]) == [2, 4] + Array("SPOP".utf8) + [1] + Array("a".utf8))
        #expect(popped.hasPrefix("$1"))
    }

    @Test func `redis.log reaches the caller, within limits`() {
        let run = ScriptRunner()
        _ = run("for i = 1, 1000 do redis.log(redis.LOG_WARNING, 'line', i, ('x'):rep(5000)) end")
        #expect(run.effects.lines.count == 100)
        #expect(run.effects.lines[0].level == 3)
        #expect(String(decoding: run.effects.lines[0].text, as: UTF8.self).hasPrefix("line 1 x"))
    }

    @Test func `messages are kept for the time after the commit`() throws {
        let run = ScriptRunner()
        run.context.countReceivers = { channel, kind in (channel.count, kind == .channel ? 1 : 0) }
        run.effects.place = 3
        let script = """
            redis.call('PUBLISH', 'a', 'x') redis.call('SET', 'k', 1)
            return {redis.call('PUBLISH', 'abc', ''), redis.call('SPUBLISH', 'ab', 'y')}
            """
        #expect(run(script) == "*2\r\n:3\r\n:2\r\n")
        #expect(run.effects.count == 1)
        let list = run.effects.published.copyBytes()
        var reader = ByteReader(list.span)
        var found: [String] = []
        while reader.remaining > 0 {
            let message = try Announcement(from: &reader)
            found.append(
                "\(message.place) \(message.kind) \(message.channel.text) \(message.text.text)")
        }
        #expect(found == ["3 channel a x", "3 channel abc ", "3 shardChannel ab y"])
        run.effects.removeAll()
        let rest = run.effects.published.count
        #expect(rest == 0)
    }

    @Test func `a command takes as many arguments as unpack gives`() {
        let run = ScriptRunner()
        let filling = "local a = {} for i = 1, 7999 do a[i] = i end "
        #expect(run(filling + "return redis.call('lpush', 'k', unpack(a))") == ":7999\r\n")
        #expect(run(filling + "return #redis.call('mget', 'k', unpack(a))") == ":8000\r\n")
    }

    @Test func `server is another name for redis`() {
        #expect(ScriptRunner()("return server == redis and server.call('ping')") == "+PONG\r\n")
    }

    @Test func `a script that waits for another group keeps the compiled code when it is dropped`()
    {
        let run = ScriptRunner()
        let script =
            "local wrap = coroutine.wrap return wrap(function() return redis.call('get', 'a') end)()"
            + String(repeating: " ", count: 100_000)
        for round in 0..<100 {
            let remote = RemoteCalls { _, _ in true }
            run.call.remote = remote
            run.start(["EVAL", script, "0"])
            // Compiling takes more than one such slice.
            var slices = 0
            while remote.question == nil, run.slice(100_000) == .paused { slices += 1 }
            #expect((slices > 1) == (round == 0))
            run.machine.abandon()
        }
        run.call.remote = nil
        #expect(run(script) == "$-1\r\n")
        #expect(run.memory.usedBytes < 1 << 20)
    }
}
