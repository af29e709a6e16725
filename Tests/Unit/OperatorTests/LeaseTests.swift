import JSONCoding
import Synchronization
import Testing

@testable import Kubernetes

final class LeaseTests: Sendable {
    private struct Server {
        var now = ContinuousClock.now
        var stored: JSON?
        var version = 0
        var writeLatency = Duration.zero

        mutating func reply(to request: APIClient.Request) -> (status: Int, body: [UInt8]) {
            if let body = request.body {
                guard
                    body["metadata"]["resourceVersion"].plain == stored?["metadata"][
                        "resourceVersion"
                    ].plain ?? ""
                else { return (409, []) }
                version += 1
                now += writeLatency
                stored = body.patched(with: ["metadata": ["resourceVersion": "\(version)"]])
            }
            return stored.map { (200, Array($0.text.utf8)) } ?? (404, [])
        }
    }

    private let server = Mutex(Server())

    private func candidate(_ identity: String) async throws -> Lease {
        let client = APIClient { request in self.server.withLock { $0.reply(to: request) } }
        let lease = Lease("l", in: "n", identity: identity, seconds: 15, client: client) {
            self.server.withLock { $0.now }
        }
        try await lease.renew()
        return lease
    }

    @Test(arguments: [false, true])
    func `a holder stops before another pod takes over`(isDeleted: Bool) async throws {
        let (first, second) = (try await candidate("a"), try await candidate("b"))
        for time in 0...40 {
            if time <= 20 { try await first.renew() }
            if time == 20, isDeleted { server.withLock { $0.stored = nil } }
            try await second.renew()
            #expect(first.isHeld == (time < 30))
            #expect(second.isHeld == (time >= 35))
            server.withLock { $0.now += .seconds(1) }
        }
    }

    @Test func `a late reply does not extend the lease`() async throws {
        server.withLock { $0.writeLatency = .seconds(11) }
        #expect(try await !candidate("a").isHeld)
    }

    @Test func `a restarted container resumes at once`() async throws {
        _ = try await candidate("a")
        #expect(try await candidate("a").isHeld)
    }

    @Test func `only the holder releases the lease`() async throws {
        let holder = try await candidate("a")
        try await candidate("b").release()
        #expect(try await !candidate("c").isHeld)
        try await holder.release()
        #expect(!holder.isHeld)
        #expect(try await candidate("c").isHeld)
    }
}
