internal import Bytes

/// Measures how fast a queue is answered, and so how long a command that joins it now will wait.
///
/// Only a long queue tells anything about that: when little waits, little is answered. So the rate
/// is measured while commands wait long, over periods in which answers arrive, and discarded when
/// commands no longer wait long. A pause without any answer (a failover, a stalled disk) gives no
/// rate: meanwhile commands are accepted as before, up to the bytes that the queue may hold. So a
/// failover stays a pause.
///
/// A sudden overload is noticed when a command has waited for a quarter of the limit. If ten times
/// more arrives than can be served, the commands that arrive until then are answered late, once.
///
/// The result depends only on the times that events bring; there is no clock here.
struct AnswerRate: Equatable {
    /// Commands that wait for less wait for the disk and not for other commands. With a slow disk a
    /// command waits for up to two syncs, however many commands one sync could answer.
    static let waitMin = Interval.milliseconds(50)
    /// Answers are counted over at least this long, which covers several entries of the log.
    static let stretch = Interval.milliseconds(20)
    /// Answers that are further apart than this have a pause between them.
    static let pause = Interval.milliseconds(100)
    /// A rate is void when no answer has confirmed it for this long.
    static let lifetime = Interval.seconds(1)

    /// Work per second; nil while no command waits long.
    private(set) var perSecond: Double?
    private var answeredAt = Instant(nanoseconds: .min)
    private var stretchBegan = Instant(nanoseconds: 0)
    private var work = 0

    /// Takes note of an answered command.
    ///
    /// - Parameters:
    ///   - work: the command's cost, in the queue's own measure.
    ///   - waited: how long the command waited.
    ///   - limit: the wait beyond which commands are refused. A queue counts as long at a quarter
    ///     of it.
    mutating func answered(_ work: Int, waited: Interval, limit: Interval, now: Instant) {
        if answeredAt.nanoseconds == .min || answeredAt + Self.pause < now {
            // The first answer only ends the pause.
            stretchBegan = now
            self.work = 0
            answeredAt = now
            return
        }
        answeredAt = now
        self.work += work
        let elapsed = now - stretchBegan
        guard elapsed >= Self.stretch else { return }
        if waited >= max(Self.waitMin, Interval(nanoseconds: limit.nanoseconds / 4)) {
            let sample = Double(self.work) / elapsed.inSeconds
            perSecond = perSecond.map { $0 + 0.3 * (sample - $0) } ?? sample
        } else {
            perSecond = nil
        }
        stretchBegan = now
        self.work = 0
    }

    /// How long `work` takes at the current rate; nil when there is none.
    func wait(for work: Int, now: Instant) -> Interval? {
        guard let perSecond, perSecond > 0, answeredAt + Self.lifetime >= now else { return nil }
        let seconds = min(Double(work) / perSecond, 3600)
        return .microseconds(Int64(seconds * 1_000_000))
    }

    func checkInvariants() {
        invariant(work >= 0, "answers cost less than nothing")
        invariant(perSecond.map { $0 > 0 } ?? true, "commands are answered at no rate")
    }
}

extension Interval {
    fileprivate var inSeconds: Double { Double(nanoseconds) / 1_000_000_000 }
}
