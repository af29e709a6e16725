public import Bytes
public import PeerProtocol
internal import Raft

/// Classifies the node's disk from one sample per second.
///
/// A disk can be too slow to lead or to complete a quorum, although no single sync reaches `disk-stall-limit`. Samples are
/// counted instead of time, so that a process that was frozen during a sync does not blame its disk.
///
/// A slow disk costs a node its leaderships, but only a stalled one its replicas: overload slows down all disks, and moves would
/// add to it.
public struct DiskWatch {
    /// Turns on after four bad samples in a row, or eventually if more than a third are bad. Turns off after eight good ones.
    private struct Hysteresis {
        private(set) var score = 0
        private(set) var isOn = false

        mutating func add(isBad: Bool) {
            score = min(max(0, score + (isBad ? 2 : -1)), 8)
            isOn = score >= (isOn ? 1 : 8)
        }
    }

    /// An idle log is synced this often, so that a bad disk is found before a client needs it.
    private static let idleProbeInterval = Interval.seconds(5)
    /// A failover takes about six syncs in a row. A disk is slow if those would exceed `disk-stall-limit`.
    private static let syncsPerFailover: Int64 = 6

    private var slow = Hysteresis()
    private var stalled = Hysteresis()
    private var sampleAt = Instant(nanoseconds: .min)

    public var condition: DiskCondition { stalled.isOn ? .stalled : slow.isOn ? .slow : .ok }

    /// How long the log may be idle before it must be synced anyway. A suspect disk is probed for every sample.
    public var probeInterval: Interval { slow.score > 0 ? .seconds(0) : Self.idleProbeInterval }

    /// Whether a sample is due. If so, the caller must `add` one.
    public mutating func beginSample(now: Instant) -> Bool {
        guard now >= sampleAt else { return false }
        // Slightly less than the period of the host's timer, which is all that wakes an idle node.
        sampleAt = now + .milliseconds(950)
        return true
    }

    /// - Parameter wait: the longest wait for the disk since the last sample, including one that is in progress.
    public mutating func add(wait: Interval, stallLimit: Interval) {
        slow.add(isBad: wait.nanoseconds > stallLimit.nanoseconds / Self.syncsPerFailover)
        stalled.add(isBad: wait > stallLimit)
    }
}
