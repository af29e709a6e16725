internal import NIOConcurrencyHelpers

/// Sessions of `SKEIN.ONCE`. The server executes a request with the same session and number only once, so a write whose
/// reply was lost can be sent again.
///
/// A write borrows a session for itself. So a session needs to keep only the replies of one write or pipeline.
final class OnceSessions: Sendable {
    struct Session: Sendable {
        let id: String
        /// How many outstanding requests it may have.
        let window: Int
        /// The number of its next request.
        var next: UInt64 = 1
        /// When it was given back.
        fileprivate var idleSince = ContinuousClock.now
    }

    /// The largest pipeline, and what its session is opened with.
    static let pipelineMax = 1024
    /// The server forgets sessions after `once-timeout`, an hour by default. Older ones are not worth a try.
    private static let idleMax = Duration.seconds(300)

    private let idle = NIOLockedValueBox<[Session]>([])
    private let open: @Sendable (Int, ContinuousClock.Instant) async throws -> String

    /// - Parameter open: opens a session with a window at the server before a deadline, and returns its id.
    init(open: @escaping @Sendable (Int, ContinuousClock.Instant) async throws -> String) {
        self.open = open
    }

    /// Lends a session for `count` requests at once.
    func borrow(for count: Int, before deadline: ContinuousClock.Instant) async throws -> Session {
        let window = count == 1 ? 1 : Self.pipelineMax
        let oldest = ContinuousClock.now - Self.idleMax
        let known: Session? = idle.withLockedValue { idle in
            // They are in the order in which they were given back.
            if let first = idle.first, first.idleSince < oldest {
                idle.removeAll { $0.idleSince < oldest }
            }
            return idle.lastIndex { $0.window == window }.map { idle.remove(at: $0) }
        }
        if let known { return known }
        return Session(id: try await open(window, deadline), window: window)
    }

    func giveBack(_ session: Session) {
        var session = session
        session.idleSince = .now
        idle.withLockedValue { $0.append(session) }
    }

    /// The server has forgotten a session, and so probably all that were idle for as long.
    func forgetIdle() { idle.withLockedValue { $0.removeAll() } }
}
