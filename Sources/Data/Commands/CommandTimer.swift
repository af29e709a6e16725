public import Bytes
public import RESP

/// Measures the commands that may be slow, with a clock that the host supplies. All groups of a node share one.
///
/// The times decide only when a client's next command runs, and never a result. So replicas stay deterministic, and the simulator
/// can make the times up.
public final class CommandTimer {
    /// For how long one source of commands may keep the loop in a turn. The command in progress is always finished.
    public static var slice: Interval { .milliseconds(2) }
    /// Further kinds of commands in one turn count only towards `total`.
    private static let kindsMax = 32

    /// For how long one replica applies entries, and all slow commands together run beside etcd tenants, before the loop continues.
    public let turnBudget: Interval
    /// Nil unless the cluster has tenant groups.
    public private(set) var share: LoopShare?

    private let clock: () -> Instant
    /// Of all measured commands so far.
    public private(set) var total = Interval(nanoseconds: 0)
    private var last = Interval(nanoseconds: 0)
    private var turn: [(key: CostKey, time: Interval, count: Int64)] = []

    /// - Parameter clock: monotonic.
    public init(turnBudget: Interval = .milliseconds(20), clock: @escaping () -> Instant) {
        self.turnBudget = turnBudget
        self.clock = clock
    }

    /// Call it when the cluster has a tenant group.
    public func beginSharing() { if share == nil { share = LoopShare(budget: turnBudget) } }

    public var now: Instant { clock() }

    /// Records one command.
    public func add(_ time: Interval, to key: CostKey) {
        share?.charge(time)
        add(charged: time, to: key)
    }

    /// Records a command whose time was already charged to `share`, slice by slice.
    public func add(charged time: Interval, to key: CostKey) {
        (total, last) = (total + time, time)
        if let at = turn.firstIndex(where: { $0.key == key }) {
            turn[at] = (key, turn[at].time + time, turn[at].count + 1)
        } else if turn.count < Self.kindsMax {
            turn.append((key, time, 1))
        }
    }

    /// The time of the last command; 0 if that was taken already.
    public func takeLast() -> Interval { exchange(&last, with: Interval(nanoseconds: 0)) }

    /// Calls `report` with each kind of command that has taken more than a slice of this turn, and with its mean time.
    ///
    /// - Parameter descheduled: for how long the thread has not run during the turn.
    public func endTurn(descheduled: Interval, _ report: (CostKey, Interval) -> Void) {
        guard !turn.isEmpty else { return }
        for (key, time, count) in turn where time - descheduled > Self.slice {
            report(key, Interval(nanoseconds: (time - descheduled).nanoseconds / count))
        }
        turn.clear()
    }
}

/// An allowance of time for measured commands, which begins when this is created.
public struct TimeShare {
    private let timer: CommandTimer?
    private let end: Interval

    public init(of timer: CommandTimer?, length: Interval = CommandTimer.slice) {
        self.timer = timer
        end = (timer?.total ?? Interval(nanoseconds: 0)) + length
    }

    public var isUsedUp: Bool { timer.map { $0.total > end } ?? false }
}

/// A kind of command whose time is estimated: the checksum of its name, or of the script, digest or function that it runs. It is the
/// same on all nodes.
public typealias CostKey = UInt32

extension CommandSpec {
    public func costKey(of request: borrowing Request) -> CostKey {
        runsScript ? CRC32C.checksum(request[1]) : CRC32C.checksum(CommandName.bytes(name))
    }
}
