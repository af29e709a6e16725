public import Bytes
public import PeerProtocol
public import Raft
public import Settings

/// The node's history, as recorded in its directory.
public struct NodeHistory {
    public internal(set) var name: String?
    public var storeID: StoreID?
    public internal(set) var floatBits: UInt8?
    public internal(set) var boots: UInt64 = 0
    /// The processes of the newest starts, newest first: those of `boots`, `boots - 1` and so on.
    public internal(set) var processes: [UInt64] = []
    /// The last start, unless a clean stop followed it.
    public internal(set) var running: Running?
    /// The longest promise to a leader that may still be in force.
    public internal(set) var promised: Interval?

    public struct Running {
        public internal(set) var syncMode: UInt8
        public internal(set) var machine: UInt64
        public var mayLackEntries: Bool

        /// Whether a start on `machine` may lack entries that were acknowledged. The kernel keeps
        /// the writes of a process that died, but they are lost when the machine goes down. Machine
        /// 0 means that its boot is unknown.
        public func mayLackEntries(on machine: UInt64) -> Bool {
            mayLackEntries || (syncMode != 0 && (self.machine != machine || machine == 0))
        }
    }
    public internal(set) var admitted: [Admitted]?
    public internal(set) var map: [UInt8]?
    public internal(set) var distrusted: [UInt32] = []
    public internal(set) var lineage: [Lineage] = []
    public internal(set) var members: [(group: GroupID, encoded: [UInt8])] = []
    public internal(set) var expulsion: Expulsion?
    public internal(set) var seen: [SeenStart] = []
    public var skipList: [CommandPosition] = []

    public init(_ records: [[UInt8]]) throws(StartError) {
        for record in records {
            do throws(DecodeError) {
                switch try NodeRecord(decoding: record.span) {
                case .identity(let name, let storeID, let floatBits):
                    self.floatBits = floatBits
                    self.name = name
                    self.storeID = storeID
                case .boot(
                    let count, let syncMode, let machine, let mayLackEntries, let processes):
                    noteStart(count, processes)
                    running = Running(
                        syncMode: syncMode, machine: machine, mayLackEntries: mayLackEntries)
                case .stopped(let count, let processes):
                    noteStart(count, processes)
                    running = nil
                case .promised(let milliseconds): promised = .milliseconds(Int64(milliseconds))
                case .bootstrap(let admitted): self.admitted = admitted
                case .bound(let map): self.map = map
                case .distrusted(let groups): distrusted = groups
                case .lineage(let clusters): lineage = clusters
                case .members(let group, let bytes): members.append((GroupID(group), bytes))
                case .expelled(let reason): expulsion = reason
                case .seen(let starts): seen = starts
                case .skipList(let list): skipList = list
                }
            } catch {
                throw .unreadable("a record of the node itself is damaged: \(error)")
            }
        }
    }

    private mutating func noteStart(_ count: UInt64, _ processes: [UInt64]) {
        guard count >= boots else { return }
        boots = count
        self.processes = processes
    }
}

extension Configuration {
    /// `appendfsync` as encoded for peers and in the WAL.
    public var syncMode: UInt8 {
        switch appendfsync {
        case .always: 0
        case .everysec: 1
        case .no: 2
        }
    }
}
