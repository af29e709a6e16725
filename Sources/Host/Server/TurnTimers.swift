internal import Bytes
internal import UV

/// Wakes the loop besides its sockets: for the engine's deadline, for remaining work, and at a
/// regular beat. Loop thread only.
final class TurnTimers {
    /// Runs at the end of each turn, before the loop sleeps.
    var onTurn: (() -> Void)?
    /// Runs about once a second.
    var onSecond: (() -> Void)?

    private var prepare: Prepare?
    private var deadline: Timer
    private var beat: Timer?
    private let idleHandle: IdleHandle
    private var scheduled = Instant.distantFuture
    private var beats = 0
    private var skipsTurn = false

    init(_ loop: Loop) {
        // The timer needs no action: firing ends the sleep, and the end of the turn does the work.
        deadline = Timer(loop) {}
        idleHandle = IdleHandle(loop)
        prepare = Prepare(loop) { [unowned self] in
            if !exchange(&skipsTurn, with: false) { onTurn?() }
        }
        beat = Timer(loop) { [unowned self] in beaten() }
        beat?.start(after: ServerLimits.idleTurn, every: ServerLimits.idleTurn)
    }

    private func beaten() {
        beats += 1
        if beats.isMultiple(of: 2) { onSecond?() }
    }

    /// Lets the loop sleep until `instant` at most, or not at all if there is more work.
    func sleep(until instant: Instant, now: Instant, hasMoreWork: Bool) {
        idleHandle.isActive = hasMoreWork
        // Most turns leave the deadline unchanged, but a timer that has fired must be started
        // again.
        guard instant != scheduled || !deadline.isActive else { return }
        scheduled = instant
        if instant == .distantFuture {
            deadline.stop()
        } else {
            // Compared first: the difference to a deadline at the beginning of time overflows.
            deadline.start(after: instant > now ? instant - now : Interval(nanoseconds: 0))
        }
    }

    /// Whether the last turn has left work.
    var hasMoreWork: Bool { idleHandle.isActive }

    /// Call after ending a turn outside the loop, so that waiting events come before the next slice of its work.
    func pollBeforeMoreWork() { skipsTurn = hasMoreWork }

    func close() {
        prepare?.close()
        deadline.close()
        beat?.close()
        idleHandle.close()
        onTurn = nil
        onSecond = nil
    }
}
