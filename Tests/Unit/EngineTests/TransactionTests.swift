import Commands
import Settings
import Testing

@_spi(Admin) @testable import Engine
@testable import NodeCore

@Suite struct TransactionTests {
    @Test func `queued commands take effect together at EXEC`() throws {
        let node = try SingleNode()
        let client = try node.open()
        let other = try node.open()
        #expect(
            node.ask("MULTI\r\nSET a 1\r\nINCR a\r\nGET a\r\nPING\r\n", client)
                == "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n")
        #expect(node.ask("GET a\r\n", other) == "$-1\r\n")
        #expect(
            node.ask("EXEC\r\nGET a\r\n", client)
                == "*4\r\n+OK\r\n:2\r\n$1\r\n2\r\n+PONG\r\n$1\r\n2\r\n")
    }

    @Test func `a transaction waits until the cluster is founded`() throws {
        let cluster = try EngineCluster()
        let client = try cluster.open(0)
        #expect(
            cluster.expect(
                "+OK\r\n+QUEUED\r\n*1\r\n+PONG\r\n", to: "MULTI\r\nPING\r\nEXEC\r\n", client) == nil
        )
    }

    @Test func `commands of a client with suppressed replies are queued too`() throws {
        let node = try SingleNode()
        let client = try node.open()
        let sent = "CLIENT REPLY OFF\r\nMULTI\r\nSET a 1\r\nINCR a\r\nEXEC\r\nCLIENT REPLY ON\r\n"
        #expect(node.ask(sent + "GET a\r\n", client) == "+OK\r\n$1\r\n2\r\n")
    }

    @Test func `a transaction can be discarded, spoiled and misused`() throws {
        let node = try SingleNode()
        let client = try node.open()
        #expect(node.ask("EXEC\r\n", client) == "-ERR EXEC without MULTI\r\n")
        #expect(node.ask("DISCARD\r\n", client) == "-ERR DISCARD without MULTI\r\n")
        #expect(
            node.ask("MULTI\r\nMULTI\r\nSET a 1\r\nDISCARD\r\nGET a\r\n", client)
                == "+OK\r\n-ERR MULTI calls can not be nested\r\n+QUEUED\r\n+OK\r\n$-1\r\n")
        #expect(
            node.ask("MULTI\r\nSET a\r\nSET a 1\r\nEXEC\r\nGET a\r\n", client)
                == "+OK\r\n-ERR wrong number of arguments for 'set' command\r\n+QUEUED\r\n"
                + "-EXECABORT Transaction discarded because of previous errors.\r\n$-1\r\n")
        #expect(node.ask("MULTI\r\nEXEC\r\n", client) == "+OK\r\n*0\r\n")
        #expect(
            node.ask("MULTI\r\nSET a x\r\nINCR a\r\nEXEC\r\n", client)
                == "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n"
                + "-ERR value is not an integer or out of range\r\n")
    }

    /// Replies of redis-server 7.0.
    @Test func `commands about the node and the connection are answered in order`() throws {
        let node = try SingleNode()
        let client = try node.open()
        let queued = { String(repeating: "+QUEUED\r\n", count: $0) }
        #expect(
            node.ask(
                "MULTI\r\nSET a 1\r\nCLIENT GETNAME\r\nINCR a\r\nCONFIG GET timeout\r\nHELLO 9\r\nPING\r\nEXEC\r\n",
                client)
                == "+OK\r\n" + queued(6)
                + "*6\r\n+OK\r\n$-1\r\n:2\r\n*2\r\n$7\r\ntimeout\r\n$1\r\n0\r\n"
                + "-NOPROTO unsupported protocol version\r\n+PONG\r\n")
        #expect(
            node.ask("MULTI\r\nCLIENT SETNAME me\r\nCLIENT GETNAME\r\nEXEC\r\n", client)
                == "+OK\r\n" + queued(2) + "*2\r\n+OK\r\n$2\r\nme\r\n")
        #expect(
            node.ask("MULTI\r\nCONFIG SET timeout 5\r\nDISCARD\r\nCONFIG GET timeout\r\n", client)
                .hasSuffix("$1\r\n0\r\n"))
        for refused in [
            "HELLO 3", "CLIENT REPLY OFF", "SKEIN.FORGET 1", "SKEIN.SESSION OPEN",
            "SKEIN.SNAPSHOT SYNC 1", "SKEIN.SNAPSHOT READ 1 1 1 0 1",
            "SKEIN.MEET 10.0.0.9 7000",
        ] {
            #expect(
                node.ask("MULTI\r\n\(refused)\r\nEXEC\r\n", client)
                    == "+OK\r\n-ERR Command not allowed inside a transaction\r\n"
                    + "-EXECABORT Transaction discarded because of previous errors.\r\n")
        }
    }

    /// A command that answers later would leave EXEC without a reply.
    @Test func `every command that may be queued is answered by EXEC`() throws {
        let node = try SingleNode()
        for spec in CommandTable.all where !spec.flags.contains(.noMulti) {
            let client = try node.open()
            let words = spec.name.description.split(separator: "|").map(String.init)
            let arguments = max(0, abs(spec.arity) - words.count)
            let request = (words + Array(repeating: "1", count: arguments)).joined(separator: " ")
            let reply = node.ask("MULTI\r\n\(request)\r\nEXEC\r\n", client)
            #expect(
                reply.contains("QUEUED\r\n*1\r\n") || reply.contains("\r\n-")
                    || ["multi", "exec", "discard", "quit", "reset", "skein.tag"].contains(words[0]),
                "\(request): \(reply)")
        }
        #expect(node.ask("PING\r\n", try node.open()) == "+PONG\r\n")
    }

    @Test func `SELECT applies to later commands, in the transaction and after it`() throws {
        for nodes in [1, 3] {
            let cluster = try EngineCluster.formed(nodes: nodes)
            let client = try cluster.open((cluster.leader()! + 1) % nodes)
            #expect(
                cluster.ask(
                    "MULTI\r\nSET a 0\r\nSELECT 3\r\nSET a 3\r\nSELECT 99\r\nGET a\r\nEXEC\r\nSET b 3\r\nDBSIZE\r\n",
                    client)
                    == "+OK\r\n" + String(repeating: "+QUEUED\r\n", count: 5)
                    + "*5\r\n+OK\r\n+OK\r\n+OK\r\n-ERR DB index is out of range\r\n$1\r\n3\r\n+OK\r\n:2\r\n"
            )
            #expect(
                cluster.ask("SELECT 0\r\nGET a\r\nDBSIZE\r\n", client) == "+OK\r\n$1\r\n0\r\n:1\r\n"
            )
            // A refused transaction selects no database.
            #expect(
                cluster.ask("MULTI\r\nSELECT 5\r\nEXEC x\r\nEXEC\r\nDBSIZE\r\n", client)
                    == "+OK\r\n+QUEUED\r\n-EXECABORT Transaction discarded because of: wrong number of "
                    + "arguments for 'exec' command\r\n-ERR EXEC without MULTI\r\n:1\r\n")
        }
    }

    @Test func `a transaction under SKEIN.ONCE allows SELECT but no node commands`() throws {
        let node = try SingleNode()
        let client = try node.open()
        let opened = node.ask("SKEIN.SESSION OPEN\r\n", client)
        let session = try #require(opened.split(whereSeparator: \.isNewline).last)
        for expected in ["*3\r\n+OK\r\n:1\r\n:1\r\n", "*3\r\n+OK\r\n:1\r\n:1\r\n"] {
            #expect(
                node.ask(
                    "SELECT 0\r\nMULTI\r\nSELECT 2\r\nINCR a\r\nDBSIZE\r\nSKEIN.ONCE \(session) 1 EXEC\r\n",
                    client)
                    == "+OK\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n" + expected)
            #expect(node.ask("GET a\r\n", client) == "$1\r\n1\r\n")
        }
        #expect(
            node.ask("MULTI\r\nINCR a\r\nTIME\r\nSKEIN.ONCE \(session) 2 EXEC\r\nGET a\r\n", client)
                .hasSuffix(
                    "-EXECABORT Transaction discarded because of: SKEIN.ONCE cannot carry 'time'\r\n$1\r\n1\r\n"
                ))
    }

    @Test func `the node's commands count as themselves`() throws {
        let node = try SingleNode()
        let client = try node.open()
        _ = node.ask("MULTI\r\nSET a 1\r\nTIME\r\nSELECT 99\r\nEXEC\r\n", client)
        let statistics = node.ask("INFO commandstats\r\n", client)
        for line in ["set:calls=1,", "time:calls=1,", "select:calls=1,", "exec:calls=1,"] {
            #expect(statistics.contains("cmdstat_" + line), "\(line)")
        }
        #expect(!statistics.contains("cmdstat_ping"))
    }

    @Test func `a command that makes a transaction too large spoils it`() throws {
        var configuration = Configuration()
        configuration.clientQueryBufferLimit = 1 << 20
        let node = try SingleNode(configuration)
        let client = try node.open()
        let value = String(repeating: "v", count: 700_000)
        #expect(
            node.ask("MULTI\r\n" + command("SET", "a", value) + command("SET", "b", value), client)
                == "+OK\r\n+QUEUED\r\n-ERR The transaction is too large\r\n")
        #expect(
            node.ask("EXEC\r\nEXISTS a b\r\n", client)
                == "-EXECABORT Transaction discarded because of previous errors.\r\n:0\r\n")
    }

    @Test func `a transaction over the size limit is refused, and nothing is executed`()
        throws
    {
        var limits = NodeLimits()
        limits.largeCommandBytes = 200_000
        let node = try SingleNode(limits: limits)
        let client = try node.open()
        let value = { String(repeating: "v", count: $0) }
        #expect(node.ask(command("SET", "a", value(190_000)), client) == "+OK\r\n")
        #expect(
            node.ask(command("SET", "b", value(200_000)) + "PING\r\n", client)
                == "-ERR The command is too large\r\n+PONG\r\n")
        let half = value(98_000)
        let two = "MULTI\r\n" + command("SET", "c", half) + command("SET", "d", half)
        #expect(
            node.ask(two + "EXEC\r\n", client)
                == "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n+OK\r\n")
        #expect(
            node.ask(two + command("SET", "e", half) + "EXEC\r\n", client)
                == "+OK\r\n+QUEUED\r\n+QUEUED\r\n-ERR The transaction is too large\r\n"
                + "-EXECABORT Transaction discarded because of previous errors.\r\n")
        // The commands alone would fit, but not with their encoding overhead.
        let many = String(repeating: command("SET", "f", "1"), count: 5000)
        #expect(
            node.ask("MULTI\r\n" + many + "EXEC\r\nEXISTS b e f\r\n", client)
                == "+OK\r\n" + String(repeating: "+QUEUED\r\n", count: 5000)
                + "-EXECABORT Transaction discarded because of: it is too large\r\n:0\r\n")
    }

    @Test func `a transaction works through a follower, even a large one`() throws {
        let cluster = try EngineCluster.formed(nodes: 3)
        let leader = cluster.leader()!
        let client = try cluster.open((leader + 1) % 3)
        #expect(
            cluster.ask("MULTI\r\nRPUSH l a b\r\nLRANGE l 0 -1\r\nEXEC\r\n", client)
                == "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:2\r\n*2\r\n$1\r\na\r\n$1\r\nb\r\n")
        let value = String(repeating: "v", count: 60_000)
        #expect(
            cluster.ask(
                "MULTI\r\nSET big \(value)\r\nSTRLEN big\r\nEXEC\r\n", client, milliseconds: 2000)
                == "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n:60000\r\n")
    }

    @Test func `a transaction can use keys of several groups`() throws {
        var configuration = Configuration()
        configuration.initialGroups = 4
        let node = try SingleNode(configuration)
        let client = try node.open()
        #expect(
            node.ask("MULTI\r\nSET a 1\r\nSET b 1\r\nSET c 1\r\nSET d 1\r\nEXEC\r\n", client)
                .hasSuffix("*4\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n"))
        #expect(
            node.ask("MULTI\r\nSET {a}1 1\r\nSET {a}2 1\r\nEXEC\r\n", client)
                == "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n+OK\r\n")
    }
}
