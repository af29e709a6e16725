internal import Synchronization

/// Counts the sockets whose sessions are closed, and whose output is still being sent. Any thread.
final class LingeringSockets: Sendable {
    /// Counts as one socket for as long as it lives.
    final class Token: Sendable {
        private let sockets: LingeringSockets

        init(_ sockets: LingeringSockets) {
            self.sockets = sockets
            sockets.tokens.add(1, ordering: .relaxed)
        }

        deinit { sockets.tokens.subtract(1, ordering: .relaxed) }
    }

    private let tokens = Atomic(0)

    var count: Int { tokens.load(ordering: .relaxed) }
}
