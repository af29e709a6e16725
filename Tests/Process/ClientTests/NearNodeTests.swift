import NIOConcurrencyHelpers
import NIOCore
import NIOPosix
import Testing

@testable import Skein

@Suite(.timeLimit(.minutes(1))) struct NearNodeTests {
    /// Replies after a delay: to SKEIN.NODES with two regions, and to all else with OK.
    private final class DelayedNode: ChannelInboundHandler, Sendable {
        typealias InboundIn = ByteBuffer

        let delay: TimeAmount
        let catchUps = NIOLockedValueBox(0)

        init(delay: TimeAmount) { self.delay = delay }

        func listen() async throws -> any Channel {
            try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
                .childChannelInitializer { $0.pipeline.addHandler(self) }
                .bind(host: "127.0.0.1", port: 0).get()
        }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            let channel = context.channel
            for command in String(buffer: unwrapInboundIn(data)).split(separator: "*") {
                if command.contains("CATCHUP") { catchUps.withLockedValue { $0 += 1 } }
                let reply =
                    command.contains("SKEIN.NODES")
                    ? "*2\r\n%1\r\n$6\r\nregion\r\n$1\r\na\r\n%1\r\n$6\r\nregion\r\n$1\r\nb\r\n"
                    : "+OK\r\n"
                channel.eventLoop.scheduleTask(in: delay) {
                    channel.writeAndFlush(ByteBuffer(string: reply), promise: nil)
                }
            }
        }
    }

    @Test func `a client with stale reads moves to the near node, catches up, and fails over`()
        async throws
    {
        let near = DelayedNode(delay: .zero)
        let listeners = try await [DelayedNode(delay: .milliseconds(150)).listen(), near.listen()]
        let ports = listeners.compactMap { $0.localAddress?.port }
        var configuration = SkeinClient.Configuration()
        configuration.consistency = .eventual
        let client = try SkeinClient(
            nodes: ports.map { "127.0.0.1:\($0)" }, configuration: configuration)
        let first = try await client.pool.connection()
        #expect(first.node.port == ports[0])
        while try await client.pool.connection().node.port != ports[1] {
            try await Task.sleep(for: .milliseconds(20))
        }
        #expect(near.catchUps.withLockedValue { $0 } == 1)

        // A write that was still in flight to the far node.
        client.pool.noteReplies(over: first)
        let second = try await client.pool.connection()
        #expect(near.catchUps.withLockedValue { $0 } == 2)

        try await listeners[1].close()
        await second.close()
        #expect(try await client.pool.connection().node.port == ports[0])
        await client.close()
        try await listeners[0].close()
    }
}
