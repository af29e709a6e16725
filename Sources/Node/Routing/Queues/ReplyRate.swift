internal import Bytes

/// Measures a queue's reply rate, to estimate how long a newly queued command will wait.
///
/// Only a long queue reveals the maximum rate; a short one is limited by its arrivals. So the rate is sampled only
/// while waits are long and replies are arriving, and is discarded when waits become short. A pause without replies (a
/// failover, a stalled disk) yields no rate: commands are still accepted, up to the queue's byte limit, so clients see
/// a failover as a delay.
///
/// A sudden overload is detected once a command has waited for a quarter of the limit. At ten times the sustainable
/// load, the commands accepted until then get late replies, but only once.
///
/// The result depends only on the timestamps passed in; no clock is read.
///
/// The client's node decides, and not the leader: that needs no log entry, and includes the link to the leader. Rejected: the age
/// of the oldest command, which would treat every failover as overload.
struct ReplyRate: Equatable {
    /// Shorter waits are due to the disk, not to queueing. On a slow disk a command waits for up to two syncs, however
    /// many commands one sync covers.
    static let waitMin = Interval.milliseconds(50)
    /// Replies are counted over at least this long, which covers several entries of the log.
    static let stretch = Interval.milliseconds(20)
    /// Replies that are further apart than this have a pause between them.
    static let pause = Interval.milliseconds(100)
    /// A rate expires when no reply has arrived for this long.
    static let lifetime = Interval.seconds(1)

    /// Work per second; nil while no command waits long.
    private(set) var perSecond: Double?
    private var repliedAt = Instant(nanoseconds: .min)
    private var stretchBegan = Instant(nanoseconds: 0)
    private var work = 0

    /// Records a reply.
    ///
    /// - Parameters:
    ///   - work: the command's cost, in the queue's own measure.
    ///   - waited: how long the command waited.
    ///   - limit: the wait beyond which commands are refused. A queue counts as long at a quarter
    ///     of it.
    mutating func replied(_ work: Int, waited: Interval, limit: Interval, now: Instant) {
        if repliedAt.nanoseconds == .min || repliedAt + Self.pause < now {
            // The first reply only ends the pause.
            stretchBegan = now
            self.work = 0
            repliedAt = now
            return
        }
        repliedAt = now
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
        guard let perSecond, perSecond > 0, repliedAt + Self.lifetime >= now else { return nil }
        let seconds = min(Double(work) / perSecond, 3600)
        return .microseconds(Int64(seconds * 1_000_000))
    }

    func checkInvariants() {
        invariant(work >= 0, "replies cost less than nothing")
        invariant(perSecond.map { $0 > 0 } ?? true, "commands are served at no rate")
    }
}

extension Interval {
    fileprivate var inSeconds: Double { Double(nanoseconds) / 1_000_000_000 }
}
