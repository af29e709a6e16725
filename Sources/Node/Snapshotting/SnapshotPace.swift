internal import Bytes
internal import Raft

/// Backpressure that keeps a group's writes in step with its snapshot.
///
/// Some writes put the snapshot in debt, which it pays by making progress. While the debt is high, writes wait. So they slow
/// down evenly, instead of stopping until the snapshot is complete.
struct SnapshotPace {
    /// While memory or disk space is short, each byte that is logged or retained owes this many. Old values and the log then grow
    /// by about an eighth of the data at most.
    static let bytesPerWrittenByte = 8
    /// Slow commands owe nothing for this long, and the whole snapshot over the same time again. That bounds their replay.
    private static let slowTime = Interval.seconds(12)
    private static let debtAllowed = 2 << 20
    /// Limits the pause after one large or slow command.
    private static let debtMax = 32 << 20

    /// The size of the group's keys when the snapshot began.
    let dataBytes: Int
    /// Whether old values take more than half of the memory that they may.
    var isMemoryShort = false
    /// The size of the old values after the last slice of the image. A small command can retain a large value.
    var oldValueBytes = 0
    /// Bytes of the image.
    private(set) var debt = 0
    private var loggedBefore = 0
    private var slowBefore = slowTime

    init(dataBytes: Int) { self.dataBytes = dataBytes }

    var holdsWrites: Bool { debt > Self.debtAllowed }

    /// Takes the group's totals since the snapshot began, and returns the bytes logged since the last call.
    mutating func charge(loggedBytes: Int, oldValueBytes: Int, slowTime: Interval) -> Int {
        let grown = max(0, loggedBytes - exchange(&loggedBefore, with: loggedBytes))
        let retained = oldValueBytes - exchange(&self.oldValueBytes, with: oldValueBytes)
        if isMemoryShort { debt += max(grown, retained) * Self.bytesPerWrittenByte }
        if slowTime > slowBefore {
            let share =
                Double((slowTime - slowBefore).nanoseconds) / Double(Self.slowTime.nanoseconds)
            debt += Int(min(share, 1) * Double(dataBytes))
            slowBefore = slowTime
        }
        debt = min(debt, Self.debtMax)
        return grown
    }

    /// Charges writes of any group while disk space is short.
    mutating func charge(walBytes: Int) {
        debt = min(debt + walBytes * Self.bytesPerWrittenByte, Self.debtMax)
    }

    mutating func pay(_ bytes: Int) { debt = max(0, debt - bytes) }
}
