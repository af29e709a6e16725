internal import Bytes
internal import Glibc
internal import Synchronization

/// Terminates the process at a deadline if it is still running.
///
/// A running name lookup cannot be interrupted, and libuv waits for its thread when a loop is
/// closed and again at exit. A resolver that is silent for half a minute must not hold up a node
/// that has already closed its log.
enum ExitLimit {
    fileprivate static let code = Atomic<Int32>(0)

    static func begin(code: Int32, within limit: Interval) {
        self.code.store(code, ordering: .sequentiallyConsistent)
        signal(SIGALRM, onExitLimit)
        var timer = itimerval()
        timer.it_value.tv_sec = Int(limit.nanoseconds / 1_000_000_000)
        timer.it_value.tv_usec = Int(limit.nanoseconds % 1_000_000_000 / 1000)
        setitimer(__itimer_which_t(ITIMER_REAL.rawValue), &timer, nil)
    }
}

@c private func onExitLimit(_: Int32) { _exit(ExitLimit.code.load(ordering: .relaxed)) }
