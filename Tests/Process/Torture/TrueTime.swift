import Foundation
import Simulator

/// The clock that all histories use: monotonic, and private to this process. The cluster's members
/// run on the same machine but do not see it.
enum TrueTime {
    private static let start = reading

    private static var reading: Int64 {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        return Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
    }

    /// The time since the first call.
    static var now: Moment { Moment(nanoseconds: reading - start) }

    /// Sleeps.
    static func pause(_ seconds: Double) { usleep(UInt32(max(0, seconds) * 1_000_000)) }

    /// Repeats `condition` until it holds; false if it does not within `seconds`.
    static func eventually(within seconds: Double, _ condition: () -> Bool) -> Bool {
        let end = now.seconds + seconds
        while !condition() {
            if now.seconds > end { return false }
            pause(0.02)
        }
        return true
    }
}

extension Moment {
    var seconds: Double { Double(nanoseconds) / 1e9 }
}
