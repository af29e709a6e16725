import NodeCore
import PeerProtocol
import Raft
import Testing

@_spi(Admin) @testable import Engine

@Suite struct HandshakeTests {
    @Test func `a hello that changes during the handshake is sent again`() throws {
        let cluster = try EngineCluster.formed()
        let client = try cluster.open(0)
        let dials = cluster.dials
        cluster.breakWires(0, 1)
        try #require(cluster.run { cluster.dials > dials })
        cluster.hold(from: 1, to: 0)
        cluster.hold(from: 0, to: 1)
        cluster.step()
        try #require(cluster.nodes[0].process?.engine.context.cluster.isLinked(NodeID(2)) == false)
        _ = cluster.steps("CONFIG SET maxmemory 100000000\r\n", client, until: "+OK\r\n")
        cluster.heal()
        cluster.run(milliseconds: 500)
        let hello = cluster.nodes[1].process?.engine.context.cluster.hello(of: NodeID(1))
        #expect(hello.map { Int($0.maxMemory) } == 100_000_000)
    }
}
