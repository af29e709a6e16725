import Logging
import ServiceLifecycle
import Skein
import Testing

@Suite(.timeLimit(.minutes(1))) struct ServiceTests {
    /// Nobody listens at the port; the client must end nevertheless.
    private static func client() throws -> SkeinClient { try SkeinClient(nodes: ["127.0.0.1:9"]) }

    private static func expectClosed(_ client: SkeinClient) async {
        await #expect { try await client.get("a") } throws: { error in
            if case SkeinError.closed = error { true } else { false }
        }
    }

    @Test func `a client is closed with its service group`() async throws {
        let client = try Self.client()
        let group = ServiceGroup(services: [client], logger: Logger(label: "test"))
        async let running: Void = group.run()
        await group.triggerGracefulShutdown()
        try await running
        await Self.expectClosed(client)
    }

    @Test func `a closed client ends its run`() async throws {
        let client = try Self.client()
        async let running: Void = client.run()
        await client.close()
        try await running
        await Self.expectClosed(client)
    }
}
