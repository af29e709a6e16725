internal import Bytes

/// Checks in true time whether values with a time to live expired when they should.
///
/// `RegisterModel` checks that an expired value never comes back. Here a value must not be read
/// long after its expiry, nor be missing long before it. `tolerance` allows more error than the
/// cluster promises, because simulated clocks run at different rates and pongs may be slow.
struct Lifetimes {
    private typealias Entry = HistoryEntry<RegisterModel.Call, RegisterModel.Result>

    private var lives: [UInt64: Interval] = [:]
    private var clockStarts: [Moment] = []

    private static func tolerance(_ life: Interval) -> Interval {
        Interval(nanoseconds: 1_500_000_000 + life.nanoseconds / 10)
    }

    mutating func set(_ value: UInt64, to life: Interval) { lives[value] = life }

    mutating func clocksStarted(at now: Moment) { clockStarts.append(now) }

    /// The violations in the history of one key.
    func judge(_ history: [HistoryEntry<RegisterModel.Call, RegisterModel.Result>]) -> [String] {
        history.compactMap { read in
            switch read.result {
            case .value(let seen?): outlived(seen, read, history)
            case .value(nil): missed(read, history)
            default: nil
            }
        }
    }

    /// Whether the cluster clock restarted between a write and a read.
    private func isExcused(_ write: Entry, _ read: Entry) -> Bool {
        clockStarts.contains { write.invoked <= $0 && $0 <= read.returned }
    }

    private func outlived(_ value: UInt64, _ read: Entry, _ history: [Entry]) -> String? {
        guard let life = lives[value],
            let write = history.first(where: { $0.call == .setExpiring(value) }),
            write.result != nil, read.invoked > write.returned + life + Self.tolerance(life),
            !isExcused(write, read)
        else { return nil }
        return
            "\(value) was to live for \(life.milliseconds) ms from \(write.returned), and was read at \(read.invoked)"
    }

    /// Applies only if the value was certainly there: no other write may have come between.
    private func missed(_ read: Entry, _ history: [Entry]) -> String? {
        let writes = history.filter { $0.call != .get && $0.invoked < read.returned }
        guard let write = writes.max(by: { $0.invoked < $1.invoked }),
            write.returned < read.invoked,
            case .setExpiring(let value) = write.call, let life = lives[value],
            writes.count(where: { $0.returned > write.invoked }) == 1,
            read.returned + Self.tolerance(life) < write.invoked + life, !isExcused(write, read)
        else { return nil }
        return
            "\(value) was to live for \(life.milliseconds) ms from \(write.invoked), and was gone at \(read.returned)"
    }
}
