internal import Bytes
internal import NodeCore

/// Tells a blocked `SKEIN.CHANGES` that a key with its prefix may have changed. It is only a hint to read again.
final class ChangeSignal {
    let prefix: [UInt8]
    let deadline: Instant
    fileprivate(set) var isRaised = false

    init(prefix: [UInt8], deadline: Instant) { (self.prefix, self.deadline) = (prefix, deadline) }
}

/// The signals of this node's watchers. They share one `ChangeFollower`, so an idle watcher costs the groups next to nothing.
struct ChangeSignals {
    /// By prefix. A session's new signal replaces its last one.
    private var waiting: [[UInt8]: [SessionID: ChangeSignal]] = [:]
    /// The lengths of these prefixes, and perhaps of earlier ones.
    private var lengths: Set<Int> = []
    private var sweepAt = Instant(nanoseconds: .min)
    private var raised: [SessionID] = []

    var isEmpty: Bool { waiting.isEmpty }

    mutating func add(_ signal: ChangeSignal, waking session: SessionID) {
        waiting[signal.prefix, default: [:]][session] = signal
        lengths.insert(signal.prefix.count)
    }

    mutating func changed(_ key: Span<UInt8>) {
        for length in lengths where length <= key.count {
            if let signals = waiting.removeValue(forKey: key.extracting(first: length).copied) {
                raise(signals)
            }
        }
    }

    private mutating func raise(_ signals: [SessionID: ChangeSignal]) {
        for (session, signal) in signals {
            signal.isRaised = true
            raised.append(session)
        }
    }

    /// Wakes the sessions whose signals were raised, and all if any key may have changed.
    mutating func endTurn(hasGap: Bool, _ sessions: inout SessionTable, now: Instant) {
        if hasGap {
            for signals in exchange(&waiting, with: [:]).values { raise(signals) }
        }
        // Dictionaries have no repeatable order.
        for index in raised.compactMap({ sessions.index(of: $0) }).sorted() {
            sessions.markReady(index)
        }
        raised = []
        guard now >= sweepAt else { return }
        sweepAt = now + .seconds(1)
        waiting = waiting.mapValues { $0.filter { $0.value.deadline > now } }.filter {
            !$0.value.isEmpty
        }
        lengths = Set(waiting.keys.map(\.count))
    }
}
