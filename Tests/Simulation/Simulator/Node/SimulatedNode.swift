internal import Bytes
internal import NodeCore
internal import PeerProtocol

/// A machine: its disk and clocks, which outlive processes, and the process that runs now.
final class SimulatedNode {
    let number: Int
    /// For the clone, the node whose configuration it has.
    var configuredAs: Int?
    var disk = VirtualDisk()
    var snapshots = VirtualSnapshots()
    var clock: NodeClock
    var random: SeededGenerator

    /// The newest protocol version that its next process speaks; see `Simulation+Versions`.
    var version = Hello.versions.upperBound
    var isToBeUpgraded = false
    /// The node waits for SKEIN.MEET instead of founding the cluster.
    var joins = false
    /// Its host has recorded, outside the data directory, that it has been a member.
    var hasFoundingRecord = false
    var foundingDelay = Interval.seconds(0)
    /// What its next process has in its file, besides or instead of `SwarmOptions.directives`.
    var directives: [String: String] = [:]
    /// Its node id in the cluster; 0 if it never had one.
    var raftID: Int
    /// Nil while the node is down.
    var process: SimulatedProcess?
    /// Counts the machine's boots; passed to the engine.
    var machine: UInt64 = 1
    /// Some process on this machine has not stopped cleanly.
    var isUnclean = false
    /// The last process died during a clean shutdown.
    var wasEnding = false
    /// Set when the machine went down with unsynced log writes, until the node trusts its log
    /// again; see `Simulation+Gaps`.
    var gap: LogGap?
    /// The voters of its groups when it last ran, as node ids. Kept only in the relaxed modes.
    var electorates: [[Int]] = []
    /// Set when a bit of its files was flipped, until no damage is left; see `Simulation+Damage`.
    var damage: NodeDamage?
    /// Groups of which it has dropped a replica, or the parent whose log was its only copy.
    var dropped: Set<UInt32> = []
    /// The groups of which any of its processes has had a replica.
    var everHeld: Set<UInt32> = []
    /// The number of processes started on this machine so far.
    var life = 0
    /// Why a process did not start, or ended at once.
    var refusal: String?
    /// The latest lines of the diagnostic log, oldest first.
    var lines: [String] = []
    /// How often its processes have logged each event, by the first word of the line.
    var eventCounts: [String: Int] = [:]

    /// The whole process is paused until then (SIGSTOP, or a suspended VM).
    var pausedUntil = Moment.zero
    /// Liveness messages that arrived during the pause.
    var heldLiveness: [(source: Int, bytes: [UInt8])] = []
    /// Only the loop thread is blocked until then; the liveness and log threads continue.
    var loopStalledUntil = Moment.zero
    /// No sync returns before then.
    var diskStalledUntil = Moment.zero
    /// Until then the snapshot thread does nothing, while the log goes on.
    var snapshotsStalledUntil = Moment.zero
    /// The durations of its turns are multiplied by this, as under a CPU quota.
    var loopSlowness: Int64 = 1
    /// Disk latencies are multiplied by this.
    var diskSlowness: Int64 = 1
    /// Until then the disk has no space for a new segment and, if it copies on write, for any write.
    var diskFullUntil = Moment.zero
    /// The same for the value store alone.
    var storeFullUntil = Moment.zero
    var damagesNextLoad = false
    /// Whether its next process may get a value store.
    var mayTier = true
    var diskCopiesOnWrite = false
    /// Segments that still fit on a full disk: the preallocated one and the reserve.
    var segmentsLeft = SimulatedNode.segmentsAhead
    static let segmentsAhead = 2
    /// The log thread is waiting for disk space.
    var waitsForCapacity = false
    /// The free space last reported to the process.
    var toldSpace = LogSpace.ample
    /// The next sync fails, and the process exits.
    var failsNextSync = false

    init(number: Int, clock: NodeClock, random: SeededGenerator) {
        self.number = number
        raftID = number
        self.clock = clock
        self.random = random
    }

    var isUp: Bool { process != nil }

    /// The earliest time at which the loop thread can do work that is due at `moment`.
    func loopFree(at moment: Moment) -> Moment { max(moment, pausedUntil, loopStalledUntil) }

    func note(_ line: String) {
        lines.append(line)
        if lines.count > 400 { lines.removeFirst(200) }
    }
}
