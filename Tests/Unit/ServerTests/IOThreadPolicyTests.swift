import Testing

@testable import Server

@Suite struct IOThreadPolicyTests {
    @Test func `by default half of the cores serve clients, and at most four`() {
        let threads = [0, 1, 2, 3, 4, 6, 8, 64].map {
            IOThreadPolicy(directive: 0, cores: $0).threads
        }
        #expect(threads == [1, 1, 1, 1, 2, 3, 4, 4])
    }

    @Test func `a number is obeyed, for all connections`() {
        let policy = IOThreadPolicy(directive: 3, cores: 1)
        #expect(policy.threads == 3 && policy.directConnections == 0)
    }
}
