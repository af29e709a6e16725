import Foundation
import TestSupport
import Testing

extension ProcessTests {
    /// `witness yes`, as docs/operating/scaling.md describes it.
    @Suite struct Witnesses {
        private let tool = URL(filePath: Binary.path).deletingLastPathComponent()
            .appending(path: "skein").path

        @Test func `a witness passes on a write, and is never taken for a node with keys`() throws {
            let cluster = try TestCluster()
            let (first, second, witness) = (cluster.nodes[0], cluster.nodes[1], cluster.nodes[2])
            try witness.start("--witness", "yes")
            try cluster.start()
            second.kill()
            try #require(eventually(within: .seconds(10)) { try cluster.acceptsWrites(witness) })
            #expect(try witness.client().call("SET", "key", "value").string == "OK")
            first.kill()
            try second.start()
            try #require(eventually(within: .seconds(10)) { try cluster.acceptsWrites(second) })
            #expect(try second.client().call("GET", "key").string == "value")

            let info = try #require(try witness.client().call("INFO").string)
            #expect(info.contains("raft_witness:1") && !info.contains("db0:"))
            let list = try shell("\(tool) node list --port \(second.port)").output
            #expect(list.contains("member,witness"), "\(list)")
            let backups = witness.folder.appending(path: "backups").path
            let backup = try shell("\(tool) backup \(backups) --port \(witness.port) 2>&1")
            #expect(backup.code == 0 && backup.output.contains("1 key"), "\(backup.output)")

            witness.kill()
            let recovery = try shell("\(tool) recover --force \(witness.dataFolder.path) 2>&1")
            #expect(recovery.code != 0 && recovery.output.contains("is a witness"))
            for (node, made, now) in [(witness, "yes", "no"), (first, "no", "yes")] {
                try node.start("--witness", now)
                #expect(node.exitCode(within: .seconds(10)) ?? 0 != 0)
                #expect(node.log.contains("was made with 'witness \(made)'"))
            }
        }
    }
}
