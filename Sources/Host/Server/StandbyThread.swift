internal import DataFiles
internal import UV

/// Runs the loop while the main thread is stuck in a call that is usually fast.
///
///     main thread    leave ... the call ... reclaim: true                                  the usual case
///     main thread    leave ... the call ................ reclaim: false, awaitReturn ...
///     standby                  look   look: same call, so it runs the loop .......... ends
///
/// One thread at a time is "the loop thread", and the monitor orders their accesses. Between `leave` and getting the
/// loop back, the main thread may use only what is `Sendable`. The standby sleeps for good when it sees no more calls.
final class StandbyThread: Sendable {
    /// Runs turns until its argument returns true, or somewhat longer.
    typealias Substitute = (_ isWantedBack: () -> Bool) -> Void

    private struct State {
        let substitute: Substitute
        var calls: UInt64 = 0
        var isInCall = false
        var isWatching = false
        var hasLoop = false
        var isStopping = false
    }

    /// The time between two looks. A call holds up the loop for twice as long at most.
    private static let periodNanoseconds: UInt64 = 5_000_000

    private let monitor: Monitor<State>
    /// Ends the loop's sleep when it is wanted back.
    private let bell = Mailbox<Void>()
    private let thread: JoinedThread

    init(_ loop: Loop, _ substitute: @escaping Substitute) throws(UVError) {
        let monitor = Monitor(State(substitute: substitute))
        self.monitor = monitor
        try bell.attach(to: loop) { _ in }
        thread = try JoinedThread(name: "skein-standby") {
            while Self.awaitCalls(monitor) { Self.watch(monitor) }
        }
    }

    /// Gives up the loop, which must not be running, for the time of a call.
    func leave() {
        let isWatching = monitor.withLock {
            $0.calls += 1
            $0.isInCall = true
            return $0.isWatching
        }
        if !isWatching { monitor.update { $0.isWatching = true } }
    }

    /// Ends the call. Returns false if the standby has taken the loop: then `awaitReturn` must follow.
    func reclaim() -> Bool {
        monitor.withLock {
            $0.isInCall = false
            return !$0.hasLoop
        }
    }

    /// Blocks until the standby has left the loop.
    func awaitReturn() {
        bell.post(())
        _ = monitor.wait { $0.hasLoop ? nil : true }
    }

    func stop() {
        monitor.update { $0.isStopping = true }
        thread.join()
        bell.detach()
    }

    /// Returns false when the thread must end.
    private static func awaitCalls(_ monitor: Monitor<State>) -> Bool {
        monitor.wait { $0.isStopping || $0.isWatching ? !$0.isStopping : nil } == true
    }

    /// Waits for one period, and takes the loop if one call has lasted for all of it.
    private static func watch(_ monitor: Monitor<State>) {
        let seen = monitor.withLock { $0.calls }
        _ = monitor.wait(deadline: monotonicNanoseconds() + periodNanoseconds) {
            $0.isStopping ? true : nil
        }
        let substitute = monitor.withLock { state -> Substitute? in
            guard state.calls == seen else { return nil }
            state.isWatching = false
            state.hasLoop = state.isInCall
            return state.hasLoop ? state.substitute : nil
        }
        guard let substitute else { return }
        substitute { monitor.withLock { !$0.isInCall } }
        monitor.update { $0.hasLoop = false }
    }
}
