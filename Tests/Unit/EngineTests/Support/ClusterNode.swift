import Bytes
import Commands
import Engine
import NodeAdmin
import Raft
import Settings
import Snapshot
import WAL

@testable import NodeCore
@testable import Simulator

/// One machine of an `EngineCluster`: a process, and a disk that survives it.
final class ClusterNode {
    let index: Int
    /// The seed of the node's random numbers. Each cluster needs its own.
    let seed: UInt64
    var configuration: Configuration
    /// The protocol versions that the node's program supports; nil for those of this program.
    var versions: ClosedRange<UInt32>?
    var disk = VirtualDisk()
    var snapshots = VirtualSnapshots()
    /// Bytes of snapshots that were read for followers.
    var snapshotBytesRead = 0
    /// Nil while the node is down.
    var process: NodeProcess?
    var lines: [String] = []
    var exit: ExitReason?
    var starts: UInt64 = 0
    /// The boot id of the machine.
    var machine: UInt64 = 1
    /// How far the wall clock is ahead, in milliseconds.
    var wallOffset: Int64 = 0
    /// While false, sealed batches wait in `undurable`.
    var isDiskFast = true
    /// While the disk is not fast: how long each sync takes, and the one in progress. With nil, the test ends the syncs.
    var syncTime: Interval?
    var sync: (startedAt: Instant, batches: Int)?
    /// A paused node runs no turns, and its liveness thread stops too.
    var isPaused = false
    /// While this is set, the snapshot thread reports nothing: a node that starts keeps loading.
    var isSnapshotThreadStalled = false
    var limits = NodeLimits()
    var hasTimer = false
    /// What each command that may be slow takes, by the node's `CommandTimer`.
    var commandTime = Interval(nanoseconds: 0)

    init(index: Int, seed: UInt64, configuration: Configuration) {
        self.index = index
        self.seed = seed
        self.configuration = configuration
    }

    /// A founder's id is known before its engine reports it.
    var id: NodeID { process?.engine.nodeID ?? NodeID(UInt16(index + 1)) }
    var host: String { "10.0.0.\(index + 1)" }
    /// Another spelling of `host`.
    var hostName: String { "machine\(index + 1)" }
    /// The peers that the server's liveness thread would accept.
    private(set) var livenessPeers: [NodeID] = []
    func reloadPeers() { livenessPeers = process?.engine.peerAddresses.map(\.node) ?? [] }
    var name: String { configuration.nodeName }

    /// - Throws: any error of `Engine.init` or of the disk's recovery.
    func start(now: ClockReading) throws {
        starts += 1
        var parameters = WALParameters(saltSeed: UInt64(index) << 32 | starts)
        parameters.segmentBytes = 1 << 20
        let recovered = try WALRecovery.recover(from: disk, parameters)
        var executor = snapshots.newExecutor()
        for segment in recovered.obsoleteSegments { disk.remove(segment) }
        let liveness = PairLiveness(
            node: NodeID(0), boot: try Engine.nextBoot(after: recovered), peers: [],
            promise: configuration.electionTimeout,
            drift: configuration.leaseDrift, busyLimit: configuration.busyLimit,
            diskStallLimit: configuration.diskStallLimit, now: now.boot)
        var time = now.boot
        let timer = CommandTimer { [unowned self] in
            time = time + commandTime
            return time
        }
        let engine = try Engine(
            configuration: configuration, admin: AdminCommands.self, recovered: recovered,
            snapshots: try executor.list().snapshots,
            seed: seed &+ UInt64(index + 1) &* 1_000_003 &+ starts, machine: machine, now: now,
            liveness: liveness, timer: hasTimer ? timer : nil, limits: limits, versions: versions)
        exit = nil
        process = NodeProcess(engine, liveness, executor)
    }
}

extension VirtualDisk {
    /// Writes a batch durably.
    func store(_ batch: LogBatch) {
        if let opens = batch.opens { create(opens.segment, bytes: opens.capacity) }
        write(batch.segment, offset: batch.offset, bytes: batch.bytes)
        syncAll()
    }
}

/// One server process on a node, with the state that its host would keep.
final class NodeProcess {
    var engine: Engine
    let liveness: PairLiveness
    /// Whether something happened since the last turn. A host without events sleeps until the
    /// deadline that the engine announced. So a deadline that the engine forgets shows up as a
    /// delay.
    var hasEvents = true
    /// Number of turns so far.
    var turns = 0
    var undurable: [LogBatch] = []
    var reads: [LogReadRequest] = []
    var snapshots: SnapshotExecutor<VirtualSnapshots>
    /// Pending events of the snapshot thread.
    var snapshotEvents: [SnapshotEvent] = []
    /// Output that was sent to clients and that they have not read.
    var sent: [SessionID: [UInt8]] = [:]
    var closed: Set<SessionID> = []
    var paused: Set<SessionID> = []
    /// How many bytes a client's socket accepts until the client reads; no value means any number.
    var window: [SessionID: Int] = [:]

    init(
        _ engine: consuming Engine, _ liveness: PairLiveness,
        _ snapshots: consuming SnapshotExecutor<VirtualSnapshots>
    ) {
        self.engine = engine
        self.liveness = liveness
        self.snapshots = snapshots
    }
}
