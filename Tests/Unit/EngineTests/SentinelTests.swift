import Settings
import Testing

@_spi(Admin) @testable import Engine

/// SENTINEL and ROLE. The forms of the replies are those of redis-server 7.0 with --sentinel.
@Suite struct SentinelTests {
    @Test func `a node that is alone names itself`() throws {
        var configuration = Configuration()
        configuration.requirepass = "secret"
        let node = try SingleNode(configuration)
        let client = try node.open()
        func ask(_ request: String) -> String { node.ask("SENTINEL \(request)\r\n", client) }
        #expect(
            ask("get-master-addr-by-name mymaster")
                == "*2\r\n$9\r\n127.0.0.1\r\n$4\r\n6379\r\n")
        #expect(ask("get-master-addr-by-name other") == "*-1\r\n")
        #expect(ask("MASTER other") == "-ERR No such master with that name\r\n")
        #expect(
            ask("masters").hasPrefix("*1\r\n*40\r\n$4\r\nname\r\n$8\r\nmymaster\r\n$2\r\nip\r\n"))
        #expect(ask("slaves mymaster") == "*0\r\n")
        #expect(ask("sentinels mymaster") == "*0\r\n")
        #expect(ask("ckquorum mymaster").hasPrefix("+OK 1 usable Sentinels. "))
        #expect(
            ask("failover mymaster") == "-ERR unknown subcommand 'failover'. Try SENTINEL HELP.\r\n"
        )
        #expect(node.ask("ROLE\r\n", client) == "-NOAUTH Authentication required.\r\n")
        #expect(
            node.ask("AUTH secret\r\nROLE\r\n", client).hasPrefix("+OK\r\n*3\r\n$6\r\nmaster\r\n:"))
        #expect(node.ask("CONFIG SET sentinel-master-name other\r\n", client) == "+OK\r\n")
        #expect(ask("get-master-addr-by-name other").hasPrefix("*2\r\n"))
    }

    /// All nodes name the leader, and one that lives soon after it has died.
    @Test func `the master is a node that serves`() throws {
        let cluster = try EngineCluster.formed()
        let leader = try #require(cluster.leader())
        func masters() throws -> [String] {
            try cluster.nodes.indices.filter { cluster.nodes[$0].process != nil }.map {
                cluster.ask("SENTINEL get-master-addr-by-name mymaster\r\n", try cluster.open($0))
            }
        }
        func address(_ node: Int) -> String { "*2\r\n$8\r\n10.0.0.\(node + 1)\r\n$4\r\n6379\r\n" }
        #expect(try masters() == Array(repeating: address(leader), count: 3))
        let listener = try cluster.open((leader + 1) % 3)
        _ = cluster.ask("SUBSCRIBE +switch-master\r\n", listener)
        cluster.stop(leader)
        #expect(cluster.run { cluster.leader() != nil && cluster.leader() != leader })
        let next = try #require(cluster.leader())
        #expect(try masters() == Array(repeating: address(next), count: 2))
        let message = "mymaster 10.0.0.\(leader + 1) 6379 10.0.0.\(next + 1) 6379"
        #expect(cluster.ask("PING\r\n", listener).contains(message))
    }
}
