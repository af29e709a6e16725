internal import Slots

/// How large and how busy a group is, as its leader has measured it.
public struct GroupLoad: Equatable, Sendable {
    /// The memory that its keys and values take.
    public var bytes: Int
    /// How often per second one of its keys is looked up or set.
    public var rate: Int
    /// How many scripts its leader runs per second.
    public var scripts: Int

    /// The highest value of each metric. Sums over all groups cannot overflow then.
    public static let valueMax = 1 << 46
    /// What a group with keys takes besides `bytes`, whatever its size: a database has 16 bytes for each slot.
    public static let tableBytes = 16 * HashSlot.count
    /// Groups that are much smaller and quieter than this are merely counted.
    public static let slight = GroupLoad(bytes: 4 << 20, rate: 1000)

    public init(bytes: Int = 0, rate: Int = 0, scripts: Int = 0) {
        self.bytes = bytes
        self.rate = rate
        self.scripts = scripts
    }

    /// The metrics of several groups together.
    public init(sumOf parts: [GroupLoad]) {
        bytes = parts.reduce(0) { $0 + $1.bytes }
        rate = parts.reduce(0) { $0 + $1.rate }
        scripts = parts.reduce(0) { $0 + $1.scripts }
    }

    /// The higher value of each metric.
    public func raised(to other: GroupLoad) -> GroupLoad {
        GroupLoad(
            bytes: max(bytes, other.bytes), rate: max(rate, other.rate),
            scripts: max(scripts, other.scripts))
    }

    /// Whether the difference from an earlier metric is worth telling.
    public func differs(from told: GroupLoad, slight: GroupLoad) -> Bool {
        abs(bytes - told.bytes) > max(told.bytes, slight.bytes) / 64
            || abs(rate - told.rate) > max(told.rate, slight.rate) / 16
            || abs(scripts - told.scripts) > max(told.scripts, slight.rate) / 16
            || rate == 0 && told.rate > 0
    }
}
