internal import Bytes
internal import Commands

/// Estimates how long each kind of command takes, so that a pipeline has no more than a `WorkWindow` of work in flight.
///
/// A kind that this node does not know fills a window by itself. Its estimate halves with each full window that completes, as in TCP's slow
/// start. The node that executes the commands may be another one. When they take more than a slice of its turn, it tells all nodes
/// their mean time, which then holds for a while.
struct CommandCosts {
    private struct Cost {
        var time = WorkWindow.size
        /// Until then `time` is a measurement.
        var heldUntil = Instant(nanoseconds: .min)
    }

    private static let holdTime = Interval.milliseconds(100)
    /// How many commands of a quick kind fill a window. Any of them may turn out slow, so these are few unless the round trip is long.
    private static let commandsPerWindow: ClosedRange<Int64> = 128...4096
    /// The round trip for which a window takes one more command: it allows 125,000 commands per second.
    private static let roundTripPerCommand = Interval.microseconds(8)
    private static let timeMin = Interval(
        nanoseconds: WorkWindow.size.nanoseconds / commandsPerWindow.upperBound)
    /// Commands on smaller values count proportionally less. For an unknown kind that is 10 ns per byte.
    fileprivate static let largeOperandBytes = 512 << 10
    /// The table starts over beyond this.
    private static let kindsMax = 4096

    private var costs: [CostKey: Cost] = [:]
    /// The estimate for unknown kinds. It falls briefly while those are quick, or generated scripts could never be pipelined.
    private var unknown = (time: WorkWindow.size, until: Instant(nanoseconds: .min))
    /// Own measurements that the peers have not been told of.
    var news: [(key: CostKey, time: Interval)] = []

    /// - Parameters:
    ///   - operandBytes: the size of the values that the command uses; nil if that is not known.
    ///   - roundTrip: to the farthest peer.
    func estimate(_ key: CostKey, operandBytes: Int?, roundTrip: Interval, now: Instant)
        -> WorkWindow.Charge
    {
        let cost = costs[key] ?? Cost(time: now < unknown.until ? unknown.time : WorkWindow.size)
        let commands = max(
            Self.commandsPerWindow.lowerBound,
            roundTrip.nanoseconds / Self.roundTripPerCommand.nanoseconds)
        var time = max(cost.time, Interval(nanoseconds: WorkWindow.size.nanoseconds / commands))
        if let operandBytes, operandBytes < Self.largeOperandBytes, cost.heldUntil <= now {
            time = Interval(
                nanoseconds: time.nanoseconds * Int64(operandBytes) / Int64(Self.largeOperandBytes))
        }
        return WorkWindow.Charge(key: key, time: time, fullTime: cost.time)
    }

    /// A full window has completed, in which this was the largest charge.
    mutating func lower(_ charge: WorkWindow.Charge, now: Instant) {
        let half = max(Self.timeMin, Interval(nanoseconds: charge.fullTime.nanoseconds / 2))
        if let cost = costs[charge.key] {
            // Another session may have lowered it already, or a measurement may have raised it.
            guard cost.heldUntil <= now, cost.time == charge.fullTime else { return }
        } else {
            unknown = (half, now + Self.holdTime)
        }
        store(Cost(time: min(half, WorkWindow.size)), for: charge.key)
    }

    /// Takes a measurement. Returns false if the peers need not be told, because they have had a similar one lately.
    @discardableResult
    mutating func measured(_ time: Interval, of key: CostKey, now: Instant) -> Bool {
        unknown.until = now
        let time = min(time, WorkWindow.size)
        if let cost = costs[key], time <= cost.time + cost.time,
            now + Interval(nanoseconds: Self.holdTime.nanoseconds / 2) < cost.heldUntil
        {
            return false
        }
        store(Cost(time: time, heldUntil: now + Self.holdTime), for: key)
        return true
    }

    private mutating func store(_ cost: Cost, for key: CostKey) {
        if costs.count >= Self.kindsMax { costs.removeAll() }
        costs[key] = cost
    }
}

/// The estimated time of the commands that a session has queued since its pipeline was last empty.
///
/// Reads wait for all committed entries. So slow writes can be bounded only before they enter the log.
/// A session with a full window sends nothing until all its replies have arrived.
struct WorkWindow {
    struct Charge {
        let key: CostKey
        let time: Interval
        /// The estimate for large values, from which `time` was derived.
        let fullTime: Interval
    }

    static var size: Interval { .milliseconds(5) }

    private var time = Interval(nanoseconds: 0)
    private(set) var largest: Charge?
    /// Bytes of the commands that were not charged.
    var quickBytes = 0
    /// The largest value that one of the writes may copy or create.
    private var writtenBytes = 0

    var isFull: Bool { time >= Self.size }

    /// How much the commands may add to a later one's operands, which are measured before they are applied. An element takes several
    /// times the bytes of its argument.
    var pendingBytes: Int { 4 * quickBytes + writtenBytes }

    /// - Parameter operandBytes: nil if they are unknown, or do not bound the result.
    mutating func noteWrite(operandBytes: Int?) {
        writtenBytes = max(writtenBytes, operandBytes ?? CommandCosts.largeOperandBytes)
    }

    mutating func add(_ charge: Charge) {
        time = time + charge.time
        if charge.time > largest?.time ?? Interval(nanoseconds: 0) { largest = charge }
    }
}
