public import Glibc
internal import UV

/// Milliseconds of a clock that never jumps, or with `CLOCK_REALTIME` since 1970.
public func now(_ clock: clockid_t = CLOCK_MONOTONIC) -> Int64 {
    var time = timespec()
    clock_gettime(clock, &time)
    return Int64(time.tv_sec) * 1000 + Int64(time.tv_nsec) / 1_000_000
}

public func seconds(since start: Int64) -> String {
    let tenths = (now() - start + 50) / 100
    return "\(tenths / 10).\(tenths % 10)"
}

/// Runs at low priority, because a node may run on the same machine.
public func yieldToOthers() { _ = nice(10) }

/// Exits when the node that started this process does, even while the storage hangs.
public func exitAtEndOfInput() throws {
    try Thread(name: "input") {
        // `readLine` would hold the lock of `stdin`, for which flushing all streams waits.
        var byte: UInt8 = 0
        while case let count = read(STDIN_FILENO, &byte, 1), count != 0 {
            if count < 0, errno != EINTR { break }
        }
        _exit(0)
    }.detach()
}
