import Glibc

/// The processor time that `body` takes on this thread. A busy machine does not make it longer.
public func processorTime(of body: () -> Void) -> Duration {
    func used() -> Duration {
        var time = timespec()
        clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
        return .seconds(time.tv_sec) + .nanoseconds(time.tv_nsec)
    }
    let before = used()
    body()
    return used() - before
}
