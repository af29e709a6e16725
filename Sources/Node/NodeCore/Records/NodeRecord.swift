public import Bytes
public import PeerProtocol
public import WAL

/// Records that a node writes about itself into the WAL, outside of any group.
///
/// - `identity`: the first record of a directory. It names the node that owns the directory, and
///   holds the store id: the random number that tells a lost directory from its replacement. It
///   also holds `Hello.floatBits`: another CPU architecture might replay the log to results that
///   differ from the replies clients received.
/// - `boot`: one per start of the process; it names the origin of commands. It holds `appendfsync`
///   and the machine's boot id, so that a later start knows whether unsynced entries may be lost,
///   and whether some already were before this start. It is written again once the node has caught
///   up. `boot` and `stopped` list the processes of the latest starts, this one's first. From this
///   list a peer recognizes a directory that was restored from an older copy.
/// - `stopped`: the process exited cleanly with everything synced. It replaces the process's `boot`.
///   A node that may lack entries does not write it, because that fact would be lost.
/// - `promised`: the longest promise, in milliseconds, that this node may have given and that may
///   still be in force. The previous start may have had a longer `election-timeout` than the next
///   one.
/// - `bootstrap`: the node takes part in the bootstrap, together with exactly these
///   directories.
/// - `bound`: genesis is applied. Holds the cluster map.
/// - `distrusted`: the WAL was truncated at a corrupt record. In these groups the node may lack
///   entries that it has acknowledged. It is written again whenever a group has recovered them, and
///   is empty in the end.
/// - `members`: a group's members at the start of its log, if they have ever changed. A replica
///   without a snapshot starts with them.
/// - `expelled`: this directory's node is no longer a member of its cluster, and why.
/// - `seen`: the latest start of each peer. A directory that was rolled back to an older copy does
///   not know its own latest start.
/// - `lineage`: the clusters from which `skein recover` made this one, oldest first.
/// - `skipList`: the logged commands that no replica executes (`CommandSkip`).
public enum NodeRecord: Equatable, Sendable {
    case identity(
        name: String, storeID: StoreID, floatBits: UInt8 = Hello.floatBits)
    case boot(
        UInt64, syncMode: UInt8, machine: UInt64, mayLackEntries: Bool, processes: [UInt64])
    case stopped(UInt64, processes: [UInt64])
    case promised(UInt32)
    case bootstrap([Admitted])
    case bound([UInt8])
    case distrusted([UInt32])
    case lineage([Lineage])
    case members(group: UInt32, [UInt8])
    case expelled(Expulsion)
    case seen([SeenStart])
    case skipList([CommandPosition])

    private static let version: UInt8 = 1

    /// The record's class. Only the newest record of a class counts.
    private var replacing: UInt32 {
        switch self {
        case .identity: 1
        case .boot, .stopped: WALWriter.startClass
        case .promised: 16
        case .bootstrap: 3
        case .bound: 4
        case .distrusted: 5
        case .lineage: 7
        case .expelled: 8
        case .seen: 9
        case .skipList: 10
        case .members(let group, _): 1024 + group
        }
    }

    /// Appends the record to the WAL.
    public func write(to wal: inout WALWriter) {
        let bytes = encode()
        wal.identity(bytes.readable, replacing: replacing)
    }

    /// Removes the record of this one's class from the WAL.
    public func erase(from wal: inout WALWriter) { wal.identity(Span(), replacing: replacing) }

    public func encode() -> ByteBuffer {
        var bytes = ByteBuffer()
        bytes.append(Self.version)
        switch self {
        case .identity(let name, let storeID, let floatBits):
            bytes.append(UInt8(1))
            bytes.append(littleEndian: storeID.raw)
            bytes.append(lengthPrefixed: Array(name.utf8).span)
            bytes.append(floatBits)
        case .boot(let count, let syncMode, let machine, let mayLackEntries, let processes):
            bytes.append(UInt8(2))
            bytes.append(littleEndian: count)
            bytes.append(syncMode)
            bytes.append(littleEndian: machine)
            bytes.append(UInt8(mayLackEntries ? 1 : 0))
            Self.append(processes, to: &bytes)
        case .stopped(let count, let processes):
            bytes.append(UInt8(5))
            bytes.append(littleEndian: count)
            Self.append(processes, to: &bytes)
        case .promised(let milliseconds):
            bytes.append(UInt8(16))
            bytes.append(littleEndian: milliseconds)
        case .bootstrap(let admitted):
            bytes.append(UInt8(3))
            bytes.append(varint: UInt64(admitted.count))
            for one in admitted {
                bytes.append(littleEndian: one.node)
                bytes.append(littleEndian: one.storeID.raw)
            }
        case .bound(let map):
            bytes.append(UInt8(4))
            bytes.append(map)
        case .distrusted(let groups):
            bytes.append(UInt8(6))
            bytes.append(varint: UInt64(groups.count))
            for group in groups { bytes.append(littleEndian: group) }
        case .lineage(let clusters):
            bytes.append(UInt8(7))
            bytes.append(varint: UInt64(clusters.count))
            for cluster in clusters {
                bytes.append(littleEndian: cluster.high)
                bytes.append(littleEndian: cluster.low)
            }
        case .members(let group, let members):
            bytes.append(UInt8(8))
            bytes.append(littleEndian: group)
            bytes.append(members)
        case .expelled(let reason):
            bytes.append(UInt8(9))
            bytes.append(reason.rawValue)
        case .seen(let starts):
            bytes.append(UInt8(10))
            bytes.append(varint: UInt64(starts.count))
            for start in starts {
                bytes.append(littleEndian: start.node)
                bytes.append(littleEndian: start.boot)
                bytes.append(littleEndian: start.process)
            }
        case .skipList(let list):
            bytes.append(UInt8(11))
            CommandPosition.encode(list, into: &bytes)
        }
        return bytes
    }

    init(decoding bytes: Span<UInt8>) throws(DecodeError) {
        var reader = ByteReader(bytes)
        guard try reader.read(UInt8.self) == Self.version else {
            throw .invalid("node record version")
        }
        switch try reader.read(UInt8.self) {
        case 1:
            let storeID = StoreID(try reader.read())
            let name = try reader.readLengthPrefixed()
            self = .identity(
                name: String(decoding: name.copied, as: UTF8.self), storeID: storeID,
                floatBits: try reader.read())
        case 2:
            let count: UInt64 = try reader.read()
            let syncMode: UInt8 = try reader.read()
            let machine: UInt64 = try reader.read()
            let mayLackEntries = try reader.read(UInt8.self) == 1
            self = .boot(
                count, syncMode: syncMode, machine: machine, mayLackEntries: mayLackEntries,
                processes: try Self.processes(from: &reader, upTo: count))
        case 3:
            var admitted: [Admitted] = []
            for _ in 0..<(try reader.readCount()) {
                let node: UInt16 = try reader.read()
                admitted.append(Admitted(node: node, storeID: StoreID(try reader.read())))
            }
            self = .bootstrap(admitted)
        case 4:
            self = .bound(try reader.readBytes(reader.remaining).copied)
        case 5:
            let count: UInt64 = try reader.read()
            self = .stopped(count, processes: try Self.processes(from: &reader, upTo: count))
        case 16:
            self = .promised(try reader.read())
        case 6:
            var groups: [UInt32] = []
            for _ in 0..<(try reader.readCount()) { groups.append(try reader.read()) }
            self = .distrusted(groups)
        case 7:
            var clusters: [Lineage] = []
            for _ in 0..<(try reader.readCount()) {
                clusters.append(Lineage(high: try reader.read(), low: try reader.read()))
            }
            self = .lineage(clusters)
        case 8:
            let group: UInt32 = try reader.read()
            self = .members(group: group, try reader.readBytes(reader.remaining).copied)
        case 9:
            self = .expelled(try reader.readCase("expulsion"))
        case 10:
            var starts: [SeenStart] = []
            for _ in 0..<(try reader.readCount()) {
                starts.append(
                    SeenStart(
                        node: try reader.read(), boot: try reader.read(),
                        process: try reader.read()))
            }
            self = .seen(starts)
        case 11:
            self = .skipList(try CommandPosition.readList(from: &reader))
        default:
            throw .invalid("node record kind")
        }
    }

    private static func append(_ processes: [UInt64], to bytes: inout ByteBuffer) {
        bytes.append(varint: UInt64(processes.count))
        for process in processes { bytes.append(littleEndian: process) }
    }

    private static func processes(
        from reader: inout ByteReader, upTo boot: UInt64
    ) throws(DecodeError) -> [UInt64] {
        let count = try reader.readCount()
        guard count <= Hello.earlierStartsMax, UInt64(count) <= boot else {
            throw .invalid("processes of a start")
        }
        var processes: [UInt64] = []
        for _ in 0..<count { processes.append(try reader.read()) }
        return processes
    }
}

/// The id of a cluster that was recovered into another one.
public struct Lineage: Equatable, Sendable {
    public internal(set) var high: UInt64
    public internal(set) var low: UInt64

    public init(high: UInt64, low: UInt64) {
        self.high = high
        self.low = low
    }
}
