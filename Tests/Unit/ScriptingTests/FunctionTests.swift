import Bytes
import Commands
import RESP
import Scripting
import Testing

@Suite struct FunctionTests {
    private static let library = """
        #!lua name=counters
        local calls = 0
        redis.register_function('add', function(keys, args)
            calls = calls + 1
            return {redis.call('INCRBY', keys[1], args[1]), calls}
        end)
        redis.register_function{
            function_name = 'peek', description = 'reads', flags = {'no-writes'},
            callback = function(keys) return redis.call('GET', keys[1]) end,
        }
        """

    private func fcall(
        _ run: ScriptRunner, _ words: [String], flags: ScriptFlags = [], generation: UInt64 = 1
    ) -> String {
        let request = ScriptRunner.encode(words.map { Array($0.utf8) })
        run.machine.start(
            run.call, Request(bytes: request.0.span, ranges: request.1.span), flags: flags,
            library: Array(Self.library.utf8).span, generation: generation)
        return run.reply(instructions: 1000)
    }

    @Test func `a library names its functions`() {
        guard case .checked(let library) = ScriptRunner().check(library: Self.library) else {
            Issue.record("the library was refused")
            return
        }
        #expect(library.name == Array("counters".utf8))
        let functions = library.functions.sorted { $0.name.count < $1.name.count }
        #expect(functions.map { String(decoding: $0.name, as: UTF8.self) } == ["add", "peek"])
        #expect(functions.map(\.flags) == [[], .noWrites])
        #expect(functions.map(\.description) == [nil, Array("reads".utf8)])
    }

    @Test func `a function is called, and its library loaded once for each generation`() {
        let run = ScriptRunner()
        #expect(fcall(run, ["FCALL", "add", "1", "a", "5"]) == "*2\r\n:5\r\n:1\r\n")
        #expect(fcall(run, ["FCALL", "add", "1", "a", "5"]) == "*2\r\n:10\r\n:2\r\n")
        #expect(
            fcall(run, ["FCALL", "add", "1", "a", "5"], generation: 2) == "*2\r\n:15\r\n:1\r\n")
        #expect(fcall(run, ["FCALL", "PEEK", "1", "a"], flags: .noWrites) == "$2\r\n15\r\n")
        #expect(fcall(run, ["FCALL", "add", "x"]) == "-ERR Bad number of keys provided\r\n")
        #expect(run.effects.count == 3)
    }

    @Test(arguments: [
        ("while true do end", "FUNCTION LOAD timeout"),
        (
            "server.register_function('f', ('').len) server.register_function('F', ('').len)",
            "already exists"
        ),
        ("redis.call('ping')", "nonexistent global variable 'call'"),
        ("x = 1", "readonly table"),
        ("return +", "Error compiling function: user_function:2:"),
        ("", "No functions registered"),
    ])
    func `a faulty library is refused`(code: String, error: String) {
        let run = ScriptRunner()
        let result = run.check(library: "#!lua name=a\n" + code)
        guard case .refused(let problem) = result, problem.text.contains(error) else {
            Issue.record("\(result)")
            return
        }
        #expect(run.memory.usedBytes == 0)
    }
}
