import Bytes
import Cluster
import PeerProtocol
import Settings
import Testing

@_spi(Admin) @testable import Engine

/// CLUSTER on `redirect-port`. The forms of the replies and the errors are those of a cluster of redis-server 7.0.
@Suite struct ClusterModeTests {
    private static func lone(
        _ change: (inout Configuration) -> Void = { _ in }
    ) throws -> (SingleNode, (String) -> String) {
        var configuration = Configuration()
        configuration.redirectPort = 7101
        change(&configuration)
        let node = try SingleNode(configuration)
        let client = try node.open(isInClusterMode: true)
        return (node, { node.ask($0 + "\r\n", client).replacing("\r\n", with: " ") })
    }

    @Test func `a node that is alone describes itself`() throws {
        let (_, ask) = try Self.lone()
        let id = String(ask("CLUSTER MYID").dropFirst(4).dropLast())
        #expect(id.count == 40 && id.allSatisfy(\.isHexDigit))
        #expect(
            ask("CLUSTER SLOTS") == "*1 *3 :0 :16383 *4 $9 127.0.0.1 :7101 $40 \(id) *0 ")
        #expect(
            ask("CLUSTER NODES").replacing(#/ 17\d{11} \d+ /#, with: " T E ").hasSuffix(
                " \(id) 127.0.0.1:7101@16379 myself,master - 0 T E connected 0-16383\n "))
        let shard =
            "id $40 \(id) $4 port :7101 $2 ip $9 127.0.0.1 $8 endpoint $9 127.0.0.1 $4 role $6 master $18 replication-offset"
        #expect(
            ask("CLUSTER SHARDS").hasPrefix(
                "*1 *4 $5 slots *2 :0 :16383 $5 nodes *1 *14 $2 \(shard) :"))
        #expect(ask("CLUSTER SHARDS").hasSuffix(" $6 health $6 online "))
        let info = ask("CLUSTER INFO")
        #expect(
            info.contains(
                " cluster_state:ok cluster_slots_assigned:16384 cluster_slots_ok:16384 cluster_slots_pfail:0 cluster_slots_fail:0 cluster_known_nodes:1 cluster_size:1 cluster_current_epoch:"
            ), "\(info)")
        #expect(ask("CLUSTER LINKS") == "*0 ")
        #expect(ask("CLUSTER REPLICAS \(id)") == "*0 ")
        #expect(ask("CLUSTER COUNT-FAILURE-REPORTS \(id)") == ":0 ")
        #expect(ask("CLUSTER KEYSLOT foo") == ":12182 ")
        #expect(ask("INFO cluster").contains("cluster_enabled:1"))
        #expect(ask("INFO server").contains(" redis_mode:cluster "))
        #expect(ask("HELLO").contains(" $4 mode $7 cluster "))
        #expect(ask("ASKING") == "+OK ")
        _ = ask("HELLO 3")
        #expect(
            ask("CLUSTER SLOTS") == "*1 *3 :0 :16383 *4 $9 127.0.0.1 :7101 $40 \(id) %0 ")
        #expect(ask("CLUSTER NODES").contains(" txt:\(id) "))
    }

    @Test func `other clients see no cluster mode`() throws {
        let (node, _) = try Self.lone()
        let client = try node.open()
        for command in [
            "CLUSTER SLOTS", "CLUSTER COUNTKEYSINSLOT 1", "CLUSTER FORGET x", "CLUSTER HELP",
            "ASKING",
        ] {
            #expect(
                node.ask("\(command)\r\n", client)
                    == "-ERR This instance has cluster support disabled\r\n", "\(command)")
        }
        let facts = node.ask("INFO\r\n", client)
        #expect(facts.contains("cluster_enabled:0") && facts.contains("redis_mode:standalone"))
        #expect(node.ask("SELECT 3\r\nMSET a 1 b 2\r\n", client) == "+OK\r\n+OK\r\n")
    }

    @Test func `errors are those of Redis`() throws {
        let (_, ask) = try Self.lone()
        let id = String(ask("CLUSTER MYID").dropFirst(4).dropLast())
        for (command, error) in [
            ("SELECT 1", "ERR SELECT is not allowed in cluster mode"),
            ("SWAPDB 0 x", "ERR SWAPDB is not allowed in cluster mode"),
            ("MOVE a 1", "ERR MOVE is not allowed in cluster mode"),
            (
                "COPY {a} {a}b DB 1",
                "ERR Copying to another database is not allowed in cluster mode"
            ),
            ("COPY {a} {a}b DB 99", "ERR DB index is out of range"),
            ("MGET a b", "CROSSSLOT Keys in request don't hash to the same slot"),
            ("WATCH a b", "CROSSSLOT Keys in request don't hash to the same slot"),
            ("CLUSTER FOO", "ERR unknown subcommand 'FOO'. Try CLUSTER HELP."),
            ("CLUSTER COUNTKEYSINSLOT x", "ERR value is not an integer or out of range"),
            ("CLUSTER COUNTKEYSINSLOT 16384", "ERR Invalid slot"),
            ("CLUSTER GETKEYSINSLOT 5 -1", "ERR Invalid slot or number of keys"),
            ("CLUSTER REPLICAS x", "ERR Unknown node x"),
            ("CLUSTER COUNT-FAILURE-REPORTS x", "ERR Unknown node x"),
            ("CLUSTER FORGET x", "ERR Unknown node x"),
            ("CLUSTER FORGET \(id)", "ERR I tried hard but I can't forget myself..."),
            ("CLUSTER REPLICATE \(id)", "ERR Can't replicate myself"),
            ("CLUSTER FAILOVER", "ERR You should send CLUSTER FAILOVER to a replica"),
            ("CLUSTER FAILOVER x", "ERR syntax error"),
            ("CLUSTER RESET x", "ERR syntax error"),
            ("CLUSTER MEET 10.0.0.1 x", "ERR Invalid TCP base port specified: x"),
            ("CLUSTER MEET 10.0.0.1 1 x", "ERR Invalid TCP bus port specified: x"),
            ("CLUSTER MEET 10.0.0.1 70000", "ERR Invalid node address specified: 10.0.0.1:70000"),
            (
                "CLUSTER MEET x 9223372036854775807",
                "ERR Invalid node address specified: x:9223372036854775807"
            ),
            ("CLUSTER ADDSLOTS x", "ERR Invalid or out of range slot"),
            (
                "CLUSTER SETSLOT 1 FOO",
                "ERR Invalid CLUSTER SETSLOT action or number of arguments. Try CLUSTER HELP"
            ),
            ("CLUSTER SETSLOT 1 NODE x", "ERR Unknown node x"),
            (
                "CLUSTER ADDSLOTSRANGE 5 4",
                "ERR start slot number 5 is greater than end slot number 4"
            ),
            (
                "CLUSTER ADDSLOTSRANGE 5 6 7",
                "ERR wrong number of arguments for 'cluster|addslotsrange' command"
            ),
        ] {
            #expect(ask(command) == "-\(error) ", "\(command)")
        }
        // These name what to use instead.
        #expect(ask("CLUSTER SETSLOT 1 NODE \(id)").contains("SKEIN.TRANSFER"))
        #expect(ask("CLUSTER RESET").contains("SKEIN.FORGET"))
    }

    @Test func `keys are listed by slot`() throws {
        let (_, ask) = try Self.lone()
        #expect(ask("MSET " + (0..<700).map { "{a}\($0) v" }.joined(separator: " ")) == "+OK ")
        _ = ask("SET b v")
        #expect(ask("CLUSTER COUNTKEYSINSLOT 15495") == ":700 ")
        #expect(ask("CLUSTER GETKEYSINSLOT 3300 10") == "*1 $1 b ")
        #expect(ask("CLUSTER GETKEYSINSLOT 15495 0") == "*0 ")
        let keys = ask("CLUSTER GETKEYSINSLOT 15495 699").split(separator: " ")
            .filter { $0.hasPrefix("{a}") }
        #expect(Set(keys).count == 699)
        #expect(ask("CLUSTER GETKEYSINSLOT 15495 999999").hasPrefix("*700 "))
        #expect(
            ask("MULTI") + ask("CLUSTER COUNTKEYSINSLOT 1") + ask("DISCARD")
                == "+OK -ERR Command not allowed inside a transaction +OK ")
    }

    @Test func `a transaction has one slot, unless cross-slot is set`() throws {
        let (_, ask) = try Self.lone()
        let crossed = "-CROSSSLOT Keys in request don't hash to the same slot "
        func transaction() -> String { ["MULTI", "INCR a", "INCR b", "EXEC"].map(ask).joined() }
        #expect(transaction() == "+OK +QUEUED +QUEUED " + crossed)
        #expect(ask("GET a") == "$-1 ")
        #expect(
            ["MULTI", "MGET a b", "EXEC"].map(ask).joined()
                == "+OK " + crossed
                + "-EXECABORT Transaction discarded because of previous errors. ")
        #expect(ask("CONFIG SET cross-slot yes") == "+OK ")
        #expect(transaction() == "+OK +QUEUED +QUEUED *2 :1 :1 ")
        #expect(ask("MGET a b") == "*2 $1 1 $1 1 ")
    }

    @Test func `with redirect-to replicas, each replica is the master of a part`() throws {
        let cluster = try EngineCluster(nodes: 4) {
            ($0.replicationFactor, $0.redirectPort, $0.redirectTo) = (3, 7101, .replicas)
        }
        try #require(cluster.run { cluster.leader() != nil })
        cluster.run(milliseconds: 1000)
        let all = try cluster.nodes.indices.map { try cluster.open($0, isInClusterMode: true) }
        let masters = all.filter { cluster.replica($0.node) != nil }
        let other = try #require(all.first { cluster.replica($0.node) == nil })
        func borders(_ client: EngineCluster.Client) -> [String] {
            cluster.ask("CLUSTER SLOTS\r\n", client).matches(of: #/\*3\r\n:(\d+)\r\n:(\d+)/#).map {
                "\($0.1)-\($0.2)"
            }
        }
        for client in all { #expect(borders(client) == ["0-5460", "5461-10921", "10922-16383"]) }
        // The keys are in the slots 3300, 7365 and 15495.
        let keys = ["b", "c", "a"]
        _ = cluster.ask("MSET a 1 b 1 c 1\r\n", try cluster.open(0))
        func moved(to master: EngineCluster.Client) -> String {
            " 10.0.0.\(master.node + 1):7101\r\n"
        }
        for (master, key) in zip(masters, keys) {
            #expect(cluster.ask("SET \(key) 2\r\nGET \(key)\r\n", master) == "+OK\r\n$1\r\n2\r\n")
            #expect(cluster.ask("DBSIZE\r\nKEYS *\r\n", master) == ":1\r\n*1\r\n$1\r\n\(key)\r\n")
            #expect(
                cluster.ask("SCAN 0 COUNT 100\r\n", master).hasSuffix("\r\n*1\r\n$1\r\n\(key)\r\n"))
            for client in all where client.node != master.node {
                #expect(cluster.ask("GET \(key)\r\n", client).hasSuffix(moved(to: master)))
            }
        }
        // The leader stands in for a follower, and tells its clients when that is back.
        let leader = try #require(masters.first { $0.node == cluster.leader() })
        let (follower, key) = try #require(zip(masters, keys).first { $0.0.node != leader.node })
        cluster.stop(follower.node)
        cluster.run(milliseconds: 1000)
        #expect(cluster.ask("GET \(key)\r\n", other).hasSuffix(moved(to: leader)))
        #expect(cluster.ask("GET \(key)\r\nDBSIZE\r\n", leader) == "$1\r\n2\r\n:2\r\n")
        try cluster.start(follower.node)
        cluster.run(milliseconds: 2000)
        #expect(cluster.ask("GET \(key)\r\n", leader).hasSuffix(moved(to: follower)))
    }

    @Test func `masters of one group accept each other's change of a library, and no other`() throws
    {
        let cluster = try EngineCluster(nodes: 3) {
            ($0.redirectPort, $0.redirectTo) = (7101, .replicas)
        }
        try #require(cluster.run { cluster.leader() != nil })
        cluster.run(milliseconds: 1000)
        let masters = try cluster.nodes.indices.map { try cluster.open($0, isInClusterMode: true) }
        let plain = try cluster.open(0)
        func load(_ value: Int) -> String {
            command(
                "FUNCTION", "LOAD",
                "#!lua name=l\nredis.register_function('f', function() return \(value) end)")
        }
        func expect(_ reply: String, to request: String) {
            for master in masters { #expect(cluster.ask(request, master) == reply) }
        }
        let (exists, missing) = (
            "-ERR Library 'l' already exists\r\n", "-ERR Library not found\r\n"
        )
        expect(missing, to: "FUNCTION DELETE l\r\n")
        expect("$1\r\nl\r\n", to: load(1))
        expect(exists, to: load(2))
        #expect(cluster.ask(load(1), plain) == exists)
        expect("+OK\r\n", to: "FUNCTION DELETE l\r\n")
        #expect(cluster.ask("FUNCTION DELETE l\r\n", plain) == missing)
    }
}
