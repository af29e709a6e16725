public import Bytes
internal import Glibc

/// The machine's clocks, read on each call. The engine gets its time only from here.
public enum SystemClock {
    /// Reads both clocks.
    public static func reading() -> ClockReading {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return ClockReading(
            boot: bootInstant(), wall: Int64(time.tv_sec) * 1000 + Int64(time.tv_nsec) / 1_000_000,
            wallMicroseconds: Int64(time.tv_nsec) / 1000 % 1000)
    }

    /// CLOCK_REALTIME in milliseconds since 1970.
    public static func wallMilliseconds() -> Int64 { reading().wall }

    /// Blocks the thread for `interval`, even if signals arrive: for DEBUG SLEEP.
    public static func sleep(_ interval: Interval) {
        var wanted = timespec(
            tv_sec: Int(interval.nanoseconds / 1_000_000_000),
            tv_nsec: Int(interval.nanoseconds % 1_000_000_000))
        var left = timespec()
        while nanosleep(&wanted, &left) != 0, errno == EINTR { wanted = left }
    }
}

/// CPU time used by the calling thread.
public func threadTime() -> Interval {
    Interval(nanoseconds: nanoseconds(of: CLOCK_THREAD_CPUTIME_ID))
}

/// CLOCK_BOOTTIME as the engine's `Instant`: it keeps running while the machine is suspended.
public func bootInstant() -> Instant { Instant(nanoseconds: nanoseconds(of: CLOCK_BOOTTIME)) }

private func nanoseconds(of clock: clockid_t) -> Int64 {
    var time = timespec()
    let status = clock_gettime(clock, &time)
    invariant(status == 0, "the clock cannot be read")
    return Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
}
