internal import Bytes
public import CommandTasks
public import NodeCore

/// The clients that wait in `SKEIN.CHANGES`. They share one `ChangeFollower`, so an idle watcher costs the groups next to nothing.
public struct BlockedWatchers {
    /// By prefix. A session's new wakeup replaces its last one.
    private var waiting: [[UInt8]: [SessionID: WatchWakeup]] = [:]
    /// The lengths of these prefixes, and perhaps of earlier ones.
    private var lengths: Set<Int> = []
    private var sweepAt = Instant(nanoseconds: .min)
    private var raised: [SessionID] = []

    var isEmpty: Bool { waiting.isEmpty }

    /// Wakes the session when a key with the wakeup's prefix changes.
    public mutating func add(_ wakeup: WatchWakeup, waking session: SessionID) {
        waiting[wakeup.prefix, default: [:]][session] = wakeup
        lengths.insert(wakeup.prefix.count)
    }

    mutating func changed(_ key: Span<UInt8>) {
        for length in lengths where length <= key.count {
            if let wakeups = waiting.removeValue(forKey: key.extracting(first: length).copied) {
                raise(wakeups)
            }
        }
    }

    private mutating func raise(_ wakeups: [SessionID: WatchWakeup]) {
        for (session, wakeup) in wakeups {
            wakeup.isRaised = true
            raised.append(session)
        }
    }

    /// Returns the sessions to wake: all of them if any key may have changed.
    mutating func endTurn(hasGap: Bool, now: Instant) -> [SessionID] {
        if hasGap {
            for wakeups in exchange(&waiting, with: [:]).values { raise(wakeups) }
        }
        if now >= sweepAt {
            sweepAt = now + .seconds(1)
            waiting = waiting.mapValues { $0.filter { $0.value.deadline > now } }.filter {
                !$0.value.isEmpty
            }
            lengths = Set(waiting.keys.map(\.count))
        }
        return exchange(&raised, with: [])
    }
}
