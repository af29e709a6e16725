import Bytes
import Scripting
import Testing

@Suite struct ScriptMachineTests {
    @Test func `a script reads and writes keys`() {
        let run = ScriptRunner()
        #expect(run("return redis.call('SET', KEYS[1], ARGV[1])", keys: ["a"], "x") == "+OK\r\n")
        #expect(run.effects.count == 1)
        #expect(run("return redis.call('GET', KEYS[1])", keys: ["a"]) == "$1\r\nx\r\n")
        #expect(run.effects.count == 1)
    }
}
