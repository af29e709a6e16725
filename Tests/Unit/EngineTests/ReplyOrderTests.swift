import Bytes
import Engine
import Testing

/// Replies arrive in any order, and reach each client in the order of its commands.
@Suite struct ReplyOrderTests {
    @Test func `a large reply through a follower does not delay small ones`() throws {
        let cluster = try EngineCluster.formed()
        let node = cluster.follower()
        let (patient, quick) = (try cluster.open(node), try cluster.open(node))
        let value = String(repeating: "v", count: 8_000_000)
        #expect(cluster.expect("+OK\r\n", to: command("SET", "large", value), quick) == nil)
        #expect(cluster.expect("+OK\r\n", to: "SET small 1\r\n", quick) == nil)
        cluster.send("GET large\r\nGET small\r\nSTRLEN large\r\n", patient)
        cluster.run(milliseconds: 20)
        var replied = 0
        var whole = ""
        while whole.isEmpty, replied < 1000 {
            #expect(cluster.expect("$1\r\n1\r\n", to: "GET small\r\n", quick) == nil)
            replied += 1
            whole = cluster.output(patient)
        }
        #expect(replied > 3, "the large answer was there before the small ones")
        cluster.run {
            whole += cluster.output(patient)
            return whole.hasSuffix(":8000000\r\n")
        }
        #expect(whole.utf8.count == 8_000_029)
        #expect(whole.hasPrefix("$8000000\r\nvvv"))
        #expect(whole.hasSuffix("vvv\r\n$1\r\n1\r\n:8000000\r\n"))
    }
}
