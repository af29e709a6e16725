internal import Bytes
internal import Raft

/// A leader's record of a transfer that another replica carries out.
struct Delegation {
    /// How often the leader repeats its request, or renews it.
    static let askInterval = Interval.milliseconds(500)
    /// Either side gives up when the other has been silent for this long, plus an allowance for distance.
    static let silenceTime = Interval.seconds(3)
    /// A delegate is too slow if it writes or sends less than `stepBytes` in `stepTime`.
    private static let stepBytes = 1 << 20
    private static let stepTime = Interval.seconds(10)

    let delegate: NodeID
    /// The snapshot ends here or later, so the leader keeps the entries after it.
    let floor: LogIndex
    var askAt: Instant
    /// The delegate has a snapshot, and has begun to send it.
    private(set) var isSending = false
    private var lastStep: (bytes: Int, at: Instant)

    init(to delegate: NodeID, floor: LogIndex, now: Instant) {
        self.delegate = delegate
        self.floor = floor
        askAt = now
        lastStep = (0, now)
    }

    /// The delegate has written, or sent, so many bytes.
    mutating func advance(to bytes: Int, isSending: Bool, now: Instant) {
        if isSending, !self.isSending {
            self.isSending = true
            lastStep = (bytes, now)
        } else if isSending == self.isSending, bytes - lastStep.bytes >= Self.stepBytes {
            lastStep = (bytes, now)
        }
    }

    /// The delegate is held back by `replica-move-rate`, as the leader would be.
    mutating func throttled(now: Instant) {
        advance(to: 0, isSending: true, now: now)
        lastStep.at = now
    }

    func isSlow(now: Instant) -> Bool { now - lastStep.at >= Self.stepTime }
}
