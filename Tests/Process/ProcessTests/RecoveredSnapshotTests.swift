import Foundation
import TestSupport
import Testing

extension ProcessTests.ClusterRecovery {
    @Test func `a node that joins a recovered cluster still has its state after a restart`() throws
    {
        let tool = URL(filePath: Binary.path).deletingLastPathComponent().appending(path: "skein")
            .path
        func add(_ node: NodeProcess, through member: NodeProcess) throws {
            let added = try shell(
                "\(tool) node add 127.0.0.1:\(node.port) --cluster-port \(node.clusterPort) --port \(member.port) 2>&1"
            )
            #expect(added.code == 0, "\(added.output)")
        }
        let cluster = try TestCluster.running(nodes: 2)
        let last = cluster.nodes[0]
        // The membership has changed, so the recovered node may not lead at once, and it starts
        // with nothing to write a snapshot of.
        try add(cluster.addNode(), through: last)
        // The log begins after the first of two snapshots, and has no entries after the last one.
        for round in 0..<3 {
            let client = try last.client()
            #expect(try client.call("SET", "key", "\(round)") == .simple("OK"))
            let saved = snapshots(last)
            #expect(try !client.call("BGSAVE").isError)
            #expect(eventually(within: .seconds(10)) { snapshots(last) > saved })
            usleep(300_000)
        }
        for node in cluster.nodes { node.kill() }
        #expect(try shell("\(tool) recover --force \(last.dataFolder.path)").code == 0)
        try last.letJoin()
        try last.start()
        #expect(eventually(within: .seconds(10)) { try cluster.acceptsWrites(last) })
        let new = try cluster.addNode()
        try add(new, through: last)
        new.kill()
        try new.start()
        #expect(
            eventually(within: .seconds(10)) { try new.client().call("GET", "key") == .text("2") })
        #expect(!new.log.contains("state-lost"), "\(new.log.suffix(3000))")
    }

    private func snapshots(_ node: NodeProcess) -> Int {
        node.log.split(separator: "\n").count { $0.contains("snapshot-durable id=g1") }
    }
}
