internal import Bytes
internal import Cluster
internal import NodeCore
internal import PeerProtocol
internal import Raft
internal import Replication

/// This node's identity: its data directory, the machine it runs on, and this process.
///
/// The log records every start (`NodeRecord.boot`). Other nodes may rely on a start only once its
/// record is durable: a crash before that would give the next start the same number.
public struct Identity {
    /// 0 until this node belongs to a cluster, unless it is one of the founders.
    private(set) var id: NodeID
    /// Names the data directory.
    let storeID: StoreID
    /// The number of this start on the directory, from 1.
    public let boot: UInt64
    /// Identifies the boot of the machine, while `boot` counts the starts of the node.
    private let machine: UInt64
    /// A random number that identifies this process.
    public let process: UInt64
    /// The processes of earlier starts, newest first, as far as the log records them.
    let earlierProcesses: [UInt64]
    /// The CPU's floating-point format. Tests override it to simulate another architecture.
    var floatBits = Hello.floatBits
    /// The logged commands that this node's replicas do not execute, ascending.
    var skipList: [CommandPosition]
    /// The WAL batch that holds the boot record.
    private var startBatch: UInt64?
    /// Set once the boot record is durable. The node sends nothing until then.
    private(set) var isStarted = false

    /// - Parameter id: as a founder or according to the cluster's map; 0 if the node is neither.
    init(
        _ id: NodeID, _ history: NodeHistory, machine: UInt64, isWitness: Bool = false,
        random: inout SeededGenerator
    ) {
        self.id = id
        self.machine = machine
        process = random.next()
        storeID =
            history.storeID
            ?? StoreID(ClusterMap.storeID(random: random.next(), isWitness: isWitness))
        boot = history.boots + 1
        earlierProcesses = history.processes
        skipList = history.skipList
    }

    /// Names this start as the origin of commands.
    var origin: Origin { Origin(node: id.raw, boot: boot) }
    /// Identifies this start to peers when its log may lack entries.
    var gap: Gap { Gap(node: id.raw, boot: boot) }
    /// Identifies this directory as a participant in the bootstrap.
    var admitted: Admitted { Admitted(node: id.raw, storeID: storeID) }

    var isRecorded: Bool { startBatch != nil }

    /// Notes the WAL batch that holds the boot record.
    mutating func startRecorded(in batch: UInt64) {
        invariant(startBatch == nil, "a start was recorded twice")
        startBatch = batch
    }

    /// Notes that the WAL is durable up to `batch`. Returns true exactly once, when the boot record becomes durable.
    mutating func begins(durable batch: UInt64) -> Bool {
        guard !isStarted, let startBatch, batch >= startBatch else { return false }
        isStarted = true
        return true
    }

    /// Sets the node id that the cluster assigned when this node joined.
    mutating func join(as node: NodeID) {
        invariant(isStarted, "a node joined before its start was recorded")
        invariant(node.raw > 0, "a member without an id")
        id = node
    }

    // MARK: Records

    /// The WAL record of this start.
    func bootRecord(syncMode: UInt8, mayLackEntries: Bool) -> NodeRecord {
        .boot(
            boot, syncMode: syncMode, machine: machine, mayLackEntries: mayLackEntries,
            processes: newestProcesses)
    }

    /// The WAL record of a clean stop.
    var stopRecord: NodeRecord { .stopped(boot, processes: newestProcesses) }

    /// The newest processes, this one first, which the next start must know and tell its peers.
    private var newestProcesses: [UInt64] {
        Array(([process] + earlierProcesses).prefix(Hello.earlierStartsMax))
    }

    func checkInvariants() {
        invariant(storeID.raw != 0, "a data directory without a store id")
        invariant(boot > 0, "starts are counted from 1")
        invariant(
            UInt64(earlierProcesses.count) < boot, "more earlier processes than earlier starts")
        invariant(
            earlierProcesses.count <= Hello.earlierStartsMax, "too many processes are remembered")
        invariant(!isStarted || startBatch != nil, "a start that was never recorded")
    }
}
