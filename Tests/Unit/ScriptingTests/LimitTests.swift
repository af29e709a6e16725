import Commands
import Scripting
import Testing

/// What a script must not be able to do to others.
@Suite struct LimitTests {
    @Test func `a long script runs in slices`() {
        let run = ScriptRunner()
        let reply = run(
            "local n = 0 for i = 1, 1000000 do n = n + 1 end return n", instructions: 100_000)
        #expect(reply == ":1000000\r\n")
        #expect(run.slices > 20)
    }

    @Test(arguments: [
        "table.sort({3, 1, 2, 5, 4}, function() for i = 1, 100000 do end end)",
        "return (('x'):rep(10):gsub('.', function() for i = 1, 100000 do end end))",
        "pcall(function() for i = 1, 1000000 do end end)",
        "local t = setmetatable({}, {__index = function() for i = 1, 1000000 do end end}) return t.x",
        "for x in function() for i = 1, 1000000 do end end do end",
        "coroutine.wrap(function() for i = 1, 1000000 do end end)()",
        "for i = 1, 20000 do redis.call('SET', 'a', i) end",
        "loadstring(('x = 1 '):rep(100000))",
        "return 1" + String(repeating: " or 1", count: 20_000),
    ])
    func `a slice ends anywhere`(script: String) {
        let run = ScriptRunner()
        _ = run(script, instructions: 50_000)
        #expect(run.slices > 5)
    }

    @Test(arguments: [
        "while true do end",
        "while true do pcall(function() while true do end end) end",
        "while true do pcall(error) end",
        "local function f() pcall(f) end while true do f() end",
        "while true do xpcall(function() while true do end end, function() while true do end end) end",
        "while true do coroutine.wrap(function() pcall(function() while true do end end) end)() end",
        "return ('a'):rep(40):find(('a*'):rep(30) .. 'b')",
        "table.sort({2, 1, 3}, function() while true do end end)",
        "while true do redis.call('PING') end",
        "local s = ('\\0'):rep(1e7) while true do local x = s < s end",
        "local function f(n) for i = 1, n > 0 and 20 or 0 do coroutine.wrap(f)(n - 1) end end f(30)",
    ])
    func `any script can be ended`(script: String) {
        let run = ScriptRunner()
        run.start(["EVAL", script, "0"])
        withPreemption {
            for _ in 0..<30 { #expect(run.slice(20_000) == .paused) }
        }
        let error = run.machine.kill().text
        #expect(error.hasPrefix("ERR Script killed by user with SCRIPT KILL..."))
        #expect(run.memory.usedBytes == 0)
        #expect(run("return 1") == ":1\r\n")
    }

    @Test func `a killed script is located`() {
        let run = ScriptRunner()
        run.start(["EVAL", "\n\nwhile true do end", "0"])
        for _ in 0..<3 { #expect(run.slice(100_000) == .paused) }
        let error = run.machine.kill().text
        #expect(error.hasSuffix(", on @user_script:3."))
    }

    /// The signal arrives in the collector, the allocator, the matcher and C's number formatting.
    @Test func `preemption does not change a result`() {
        let script = """
            local sum = 0
            for i = 1, 200000 do
                local text = cjson.encode({i / 8, {tostring(i):rep(i % 300)}})
                sum = sum + cjson.decode(text)[1] + #text:match('"(%d*)"') + redis.call('exists', 'a')
            end
            return string.format('%.3f', sum)
            """
        let run = ScriptRunner()
        let expected = run(script)
        #expect(expected.hasPrefix("$"))
        withPreemption { #expect(run(script, instructions: 5000) == expected) }
    }

    @Test(arguments: [
        "local t = {} while true do t[#t + 1] = {} end",
        "local s = 'x' while true do s = s .. s end",
        "return ('x'):rep(2e9)",
        "local s = ('x'):rep(1e6) local t = {} for i = 1, 1000 do t[i] = s end return t",
        "local s = ('x'):rep(1e6) local t = {} for i = 1, 1000 do t[i] = s end return cjson.encode(t)",
        "local s = ('x'):rep(1e6) local t = {} for i = 1, 1000 do t[i] = s end return cmsgpack.pack(t)",
    ])
    func `memory is limited`(script: String) {
        let run = ScriptRunner(memory: ScriptMemory(scriptBytesMax: 16 << 20))
        #expect(run(script).contains("not enough memory"))
        #expect(run.memory.usedBytes == 0)
        #expect(run("return 1") == ":1\r\n")
    }

    @Test(arguments: [
        "local t = {} for i = 1, 1e5 do t[i] = {} end",
        "local s = ('x'):rep(5e6)",
        "return ('x'):rep(5e6)",
        "local s = '' for i = 1, 2000 do s = s .. ('x'):rep(4000) end",
    ])
    func `memory is returned after a script`(script: String) {
        let run = ScriptRunner(memory: ScriptMemory(scriptBytesMax: 32 << 20))
        #expect(!run(script).hasPrefix("-"))
        #expect(run.memory.usedBytes < 2 << 20)
    }

    @Test func `scripts share the node's memory, but small ones always run`() {
        let memory = ScriptMemory(guaranteedBytes: 1 << 20)
        memory.bytesMax = 25 << 20
        let (holder, other) = (ScriptRunner(memory: memory), ScriptRunner(memory: memory))
        let filling =
            "local t = {} for i = 1, 200 do t[i] = ('x'):rep(1e5) .. i collectgarbage() end "
        holder.start(["EVAL", filling + "while true do end", "0"])
        for _ in 0..<100 { #expect(holder.slice(1_000_000) == .paused) }
        #expect(other(filling).contains("not enough memory"))
        memory.bytesMax = 1 << 20
        #expect(other("return 1") == ":1\r\n")
        memory.bytesMax = 25 << 20
        holder.machine.abandon()
        #expect(other(filling + "return #t") == ":200\r\n")
    }

    @Test func `a write whose reply is too long aborts the script`() {
        let run = ScriptRunner(memory: ScriptMemory(scriptBytesMax: 4 << 20))
        #expect(run("return redis.call('setrange', 'k', 5e6, 'x')") == ":5000001\r\n")
        #expect(run("return redis.pcall('get', 'k').err ~= nil") == ":1\r\n")
        #expect(run("redis.pcall('getdel', 'k') return 1").hasPrefix("-ERR The reply of a write"))
    }

    @Test func `a library is checked alike whatever memory other scripts leave`() {
        let run = ScriptRunner(memory: ScriptMemory(guaranteedBytes: 1 << 20))
        for bytesMax in [1, 1 << 30] {
            run.memory.bytesMax = bytesMax
            for (length, fits) in [("2e6", true), ("2e7", false)] {
                let result = run.check(
                    library:
                        "#!lua name=l\nlocal s = ('x'):rep(\(length)) redis.register_function('f', s.len)"
                )
                if case .checked = result { #expect(fits) } else { #expect(!fits) }
            }
        }
    }

    @Test func `the settings of cjson end with the script`() {
        let run = ScriptRunner()
        #expect(
            run("cjson.encode_number_precision(2) return cjson.encode(0.125)") == "$4\r\n0.12\r\n")
        #expect(run("return cjson.encode(0.125)") == "$5\r\n0.125\r\n")
    }

    @Test func `scripts share no state`() {
        let run = ScriptRunner()
        for change in [
            "x = 1", "rawset(_G, 'x', 1)", "string.x = 1", "getmetatable('').__index = nil",
            "redis.call = nil", "KEYS = nil", "setmetatable(_G, nil)", "table.insert(math, 1)",
        ] {
            #expect(run(change).contains("Attempt to modify a readonly table"), "\(change)")
        }
    }

    @Test func `what a script has changed before it ended is in the effects`() {
        let run = ScriptRunner()
        _ = run(
            "redis.call('SET', 'a', 1) redis.call('GET', 'a') redis.pcall('LPUSH', 'a', 1) error('x')"
        )
        #expect(run.effects.count == 1)
    }

    @Test func `memory that is full refuses the first write only`() {
        let run = ScriptRunner()
        run.call.growthError = "OOM command not allowed when used memory > 'maxmemory'."
        #expect(run("return redis.call('SET', 'a', 1)").hasPrefix("-OOM command not allowed"))
        #expect(run("redis.call('DEL', 'a') return redis.call('SET', 'a', 1)") == "+OK\r\n")
        #expect(run("#!lua\nreturn 1").hasPrefix("-OOM allow-oom flag is not set"))
        #expect(run("#!lua flags=allow-oom\nreturn redis.call('SET', 'a', 1)") == "+OK\r\n")
    }
}
