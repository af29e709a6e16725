public import Bytes
internal import RESP

/// What a node knows about the cluster it belongs to.
public enum MembershipState: UInt8, Sendable {
    /// The directory is empty: the node has never voted or acknowledged anything.
    case empty = 0
    /// Takes part in the first vote; has not seen genesis yet.
    case bootstrapping = 1
    /// Has genesis.
    case bound = 2
    /// The directory is empty but the cluster exists: takes part in nothing.
    case mute = 3
}

/// The store id: a random number that a data directory gets when it is created. A node whose
/// directory was lost comes back with another one, and is recognised by that.
public struct StoreID: Hashable, Sendable {
    public let raw: UInt64
    public init(_ raw: UInt64) { self.raw = raw }
}

/// A member as a bootstrapping node saw it: its node id and the store id of its empty directory.
public struct Admitted: Equatable, Sendable {
    public var node: UInt16
    public var storeID: StoreID

    public init(node: UInt16, storeID: StoreID) {
        self.node = node
        self.storeID = storeID
    }
}

/// A process of a node that may lack entries which the node has acknowledged.
public struct Gap: Equatable, Sendable {
    public var node: UInt16
    public var boot: UInt64

    public init(node: UInt16, boot: UInt64) {
        self.node = node
        self.boot = boot
    }
}

/// Where clients of Redis Cluster reach a node.
public struct RedirectAddress: Equatable, Sendable {
    /// 0 if the node has no redirect port.
    public var port: UInt16
    /// Empty if it is the host at which the other nodes reach it.
    public var ip: String
    /// Empty if there is none.
    public var hostname: String
    /// 0 if it is the port for peers.
    public var busPort: UInt16
    /// `tls-redirect-port`; 0 if there is none, or if `port` is that.
    public var tlsPort: UInt16 = 0

    public init(port: UInt16 = 0, ip: String = "", hostname: String = "", busPort: UInt16 = 0) {
        self.port = port
        self.ip = ip
        self.hostname = hostname
        self.busPort = busPort
    }
}

/// How well a node's disk responds. A worse condition compares greater.
public enum DiskCondition: Comparable, Sendable {
    case ok
    /// The node should not lead, and a quorum that needs it may time out.
    case slow
    /// The log or a snapshot makes no progress. The node is replaced after `node-replace-after`.
    case stalled
}

/// The first frame on a link, in both directions. Sent again when `mayLackEntries`, `knownGaps`,
/// `logSpace`, `redirects`, `events`, `maxMemory`, `isMemoryFull`, `refusesForMemory`, `refusesForDisk`, `hotBytes`,
/// `processBytes`, `disk`, `diskBytes`, `fullTenantGroups`, `areKeysCrowdedOut` or `settingsVersion` has changed.
public struct Hello: Equatable, Sendable {
    /// The versions of the peer protocol that this program speaks. The cluster's
    /// version (`ClusterMap.clusterVersion`) is the newest one that all members speak, and
    /// increases when the last member is upgraded. Until then nobody sends or logs anything newer.
    /// So nodes can be upgraded one after the other, and downgraded only until the last one is
    /// upgraded. This frame is the same in all versions, except that newer ones may append fields.
    /// Stored data may be older: see `StoredVersions`.
    public static let versions: ClosedRange<UInt32> = 7...8
    /// Frozen with version 0.1: a change of a format needs a new cluster version. Builds from before have a lower number,
    /// and are refused.
    public static let formatRevision: UInt64 = 11
    /// How precisely this machine's CPU computes INCRBYFLOAT, in bits: see `LongDouble`.
    public static let floatBits = UInt8(LongDouble.significandBitCount)
    /// How many earlier starts of its node a hello lists.
    public static let earlierStartsMax = 64

    /// The newest version that the sender speaks, and the oldest.
    public var version: UInt32
    public var oldestVersion: UInt32
    public var name: String
    public var node: UInt16
    public var storeID: StoreID
    /// The number of this start of the node on this directory, from 1.
    public var boot: UInt64
    public var membership: MembershipState
    /// The cluster's id; zero without genesis.
    public var cluster0: UInt64
    public var cluster1: UInt64
    /// The host at which clients reach the node.
    public var clientHost: String
    public var clientPort: UInt16
    /// `appendfsync`, the same for the whole cluster: 0 always, 1 everysec, 2 no.
    public var syncMode: UInt8
    /// The node's machine went down without a clean stop while syncs were relaxed. The node may
    /// lack entries that it has acknowledged, and does not vote until it has caught up.
    public var mayLackEntries: Bool
    /// While `mayLackEntries` is set: the peers that have reported the same of themselves.
    /// Afterwards: the nodes, including the sender, that had reported it when the sender gave up
    /// waiting for the others, because those were no majority.
    public var knownGaps: [Gap]
    /// While bootstrapping: the store ids of all members' empty directories.
    public var admitted: [Admitted]
    /// How full the log's disk is: 0 enough space, 1 growth is refused, 2 the log cannot continue.
    public var logSpace: UInt8
    /// A random number of this process. If two processes of one directory report the same `boot`,
    /// they were started on two copies of it.
    public var process: UInt64
    /// Replicas can only agree when this is the same for all nodes.
    public var floatBits: UInt8
    public var formatRevision = Hello.formatRevision
    /// The `process` numbers of earlier starts, newest first: those of `boot - 1`, `boot - 2` and
    /// so on; at most `earlierStartsMax`, and fewer than `boot`. They reveal an older copy of the
    /// directory, which does not know the later ones.
    public var earlierProcesses: [UInt64]
    /// `region`.
    public var region = ""
    /// `zone`.
    public var zone = ""
    /// The `host` label.
    public var machine = ""
    /// The letters of `notify-keyspace-events`, for leaders of groups that the sender does not hold.
    public var events: [UInt8] = []
    /// Where clients of Redis Cluster reach the node.
    public var redirects: RedirectAddress
    /// The most data that the node holds, in bytes: `maxmemory`, with tiering plus `storage-max-size`. 0 for no limit.
    public var maxMemory = 0
    /// The node's data exceeds `maxMemory`, and eviction does not help. Set only while some peer has a higher limit.
    public var isMemoryFull = false
    /// As the leader of some group, the node refuses commands that add data. Only for reports of health; up to a second old.
    public var refusesForMemory = false, refusesForDisk = false
    /// With tiering, the bytes of its data that the node keeps in memory; otherwise 0.
    public var hotBytes = 0
    /// The memory that the process can have, in bytes; 0 if that is not known, and for a witness.
    public var processBytes = 0
    /// The logged commands that the node does not execute, ascending (`skein recover --skip-command`). Replicas can only
    /// agree when this is the same on all nodes.
    public var skipList: [CommandPosition] = []
    /// `tls-port`; 0 if there is none.
    public var tlsPort: UInt16 = 0
    /// The `ClusterSettings.version` that is in force on the node.
    public var settingsVersion: UInt64 = 0
    /// How well the node's disk responds.
    public var disk = DiskCondition.ok
    /// The disk space that the data directory can have, used or free, in bytes; 0 if that is not known, and for a witness.
    public var diskBytes = 0
    /// The tenant groups that must not grow, because the node has no memory for that.
    public var fullTenantGroups: [UInt32] = []
    /// Its groups of keys must not grow, because they and its tenant groups fill the process.
    public var areKeysCrowdedOut = false

    public init(
        name: String, node: UInt16, storeID: StoreID, boot: UInt64, membership: MembershipState,
        cluster0: UInt64, cluster1: UInt64, clientHost: String, clientPort: UInt16,
        syncMode: UInt8 = 0, mayLackEntries: Bool = false, knownGaps: [Gap] = [],
        admitted: [Admitted], logSpace: UInt8 = 0, process: UInt64 = 0,
        floatBits: UInt8 = Hello.floatBits, earlierProcesses: [UInt64] = [],
        redirects: RedirectAddress = RedirectAddress(),
        versions: ClosedRange<UInt32> = Hello.versions
    ) {
        self.redirects = redirects
        self.floatBits = floatBits
        self.earlierProcesses = earlierProcesses
        self.process = process
        self.logSpace = logSpace
        version = versions.upperBound
        oldestVersion = versions.lowerBound
        self.syncMode = syncMode
        self.mayLackEntries = mayLackEntries
        self.knownGaps = knownGaps
        self.name = name
        self.node = node
        self.storeID = storeID
        self.boot = boot
        self.membership = membership
        self.cluster0 = cluster0
        self.cluster1 = cluster1
        self.clientHost = clientHost
        self.clientPort = clientPort
        self.admitted = admitted
    }

    /// The sending process, as a gap.
    public var gap: Gap { Gap(node: node, boot: boot) }

    /// The `process` number of one of the node's starts; nil if it was not sent.
    public func process(ofStart number: UInt64) -> UInt64? {
        guard number < boot else { return number == boot ? process : nil }
        let back = boot - number - 1
        return back < UInt64(earlierProcesses.count) ? earlierProcesses[Int(back)] : nil
    }

    /// The members that may have lost entries for good, as far as the sender found out.
    public var gaveUpWith: [Gap] { mayLackEntries ? [] : knownGaps }

    /// Appends the body of a hello frame.
    public func encode(into bytes: inout ByteBuffer) {
        bytes.append(littleEndian: version)
        bytes.append(littleEndian: node)
        bytes.append(littleEndian: storeID.raw)
        bytes.append(littleEndian: boot)
        bytes.append(membership.rawValue)
        bytes.append(littleEndian: cluster0)
        bytes.append(littleEndian: cluster1)
        bytes.append(lengthPrefixed: Array(name.utf8).span)
        bytes.append(lengthPrefixed: Array(clientHost.utf8).span)
        bytes.append(littleEndian: clientPort)
        bytes.append(syncMode)
        let refusals: UInt8 = (refusesForMemory ? 4 : 0) | (refusesForDisk ? 8 : 0)
        let condition: UInt8 =
            (disk == .stalled ? 32 : disk == .slow ? 16 : 0) | (areKeysCrowdedOut ? 64 : 0)
        bytes.append(UInt8(mayLackEntries ? 1 : 0) | (isMemoryFull ? 2 : 0) | refusals | condition)
        bytes.append(varint: UInt64(knownGaps.count))
        for gap in knownGaps {
            bytes.append(littleEndian: gap.node)
            bytes.append(littleEndian: gap.boot)
        }
        bytes.append(varint: UInt64(admitted.count))
        for one in admitted {
            bytes.append(littleEndian: one.node)
            bytes.append(littleEndian: one.storeID.raw)
        }
        bytes.append(logSpace)
        bytes.append(littleEndian: process)
        bytes.append(littleEndian: oldestVersion)
        bytes.append(floatBits)
        bytes.append(varint: UInt64(earlierProcesses.count))
        for earlier in earlierProcesses { bytes.append(littleEndian: earlier) }
        bytes.append(lengthPrefixed: Array(zone.utf8).span)
        bytes.append(lengthPrefixed: events.span)
        bytes.append(littleEndian: redirects.port)
        bytes.append(littleEndian: redirects.busPort)
        bytes.append(lengthPrefixed: Array(redirects.ip.utf8).span)
        bytes.append(lengthPrefixed: Array(redirects.hostname.utf8).span)
        bytes.append(varint: UInt64(maxMemory))
        bytes.append(varint: formatRevision)
        bytes.append(varint: UInt64(processBytes))
        bytes.append(varint: UInt64(hotBytes))
        CommandPosition.encode(skipList, into: &bytes)
        bytes.append(littleEndian: tlsPort)
        bytes.append(littleEndian: redirects.tlsPort)
        bytes.append(varint: settingsVersion)
        bytes.append(lengthPrefixed: Array(machine.utf8).span)
        bytes.append(lengthPrefixed: Array(region.utf8).span)
        if diskBytes > 0 || !fullTenantGroups.isEmpty { bytes.append(varint: UInt64(diskBytes)) }
        guard !fullTenantGroups.isEmpty else { return }
        bytes.append(varint: UInt64(fullTenantGroups.count))
        for group in fullTenantGroups { bytes.append(littleEndian: group) }
    }

    /// Reads the body of a hello frame. Ignores fields that a newer version has appended.
    public init(decoding body: Span<UInt8>) throws(DecodeError) {
        var reader = ByteReader(body)
        self.init(
            name: "", node: 0, storeID: StoreID(0), boot: 0, membership: .empty,
            cluster0: 0, cluster1: 0, clientHost: "", clientPort: 0, admitted: [])
        version = try reader.read()
        node = try reader.read()
        storeID = StoreID(try reader.read())
        boot = try reader.read()
        membership = try reader.readCase("membership")
        cluster0 = try reader.read()
        cluster1 = try reader.read()
        name = try Hello.text(reader.readLengthPrefixed())
        clientHost = try Hello.text(reader.readLengthPrefixed())
        clientPort = try reader.read()
        syncMode = try reader.read()
        let flags: UInt8 = try reader.read()
        (mayLackEntries, isMemoryFull) = (flags & 1 != 0, flags & 2 != 0)
        (refusesForMemory, refusesForDisk) = (flags & 4 != 0, flags & 8 != 0)
        disk = flags & 32 != 0 ? .stalled : flags & 16 != 0 ? .slow : .ok
        areKeysCrowdedOut = flags & 64 != 0
        let gaps = try reader.readCount()
        guard gaps <= Int(UInt16.max) else { throw .invalid("gaps") }
        for _ in 0..<gaps {
            let node: UInt16 = try reader.read()
            knownGaps.append(Gap(node: node, boot: try reader.read()))
        }
        let count = try reader.readCount()
        guard count <= Int(UInt16.max) else { throw .invalid("admitted") }
        for _ in 0..<count {
            let node: UInt16 = try reader.read()
            let raw: UInt64 = try reader.read()
            admitted.append(Admitted(node: node, storeID: StoreID(raw)))
        }
        logSpace = try reader.read()
        process = try reader.read()
        oldestVersion = try reader.read()
        guard oldestVersion > 0, oldestVersion <= version else { throw .invalid("versions") }
        floatBits = try reader.read()
        let starts = try reader.readCount()
        guard starts <= Hello.earlierStartsMax, starts == 0 || UInt64(starts) < boot else {
            throw .invalid("earlier starts")
        }
        for _ in 0..<starts { earlierProcesses.append(try reader.read()) }
        zone = try Hello.text(reader.readLengthPrefixed())
        events = try reader.readLengthPrefixed().copied
        guard events.count <= PeerLimits.nameBytesMax else { throw .invalid("events") }
        redirects.port = try reader.read()
        redirects.busPort = try reader.read()
        redirects.ip = try Hello.text(reader.readLengthPrefixed())
        redirects.hostname = try Hello.text(reader.readLengthPrefixed())
        maxMemory = Int(clamping: try reader.readVarint())
        formatRevision = try reader.readVarint()
        // The sender is refused then, and the rest may have another layout.
        guard formatRevision == Self.formatRevision else { return }
        processBytes = Int(clamping: try reader.readVarint())
        hotBytes = Int(clamping: try reader.readVarint())
        skipList = try CommandPosition.readList(from: &reader)
        tlsPort = try reader.read()
        redirects.tlsPort = try reader.read()
        settingsVersion = try reader.readVarint()
        machine = try Hello.text(reader.readLengthPrefixed())
        region = try Hello.text(reader.readLengthPrefixed())
        if reader.remaining > 0 { diskBytes = Int(clamping: try reader.readVarint()) }
        guard reader.remaining > 0 else { return }
        for _ in 0..<(try reader.readCount()) { fullTenantGroups.append(try reader.read()) }
    }

    private static func text(_ bytes: Span<UInt8>) throws(DecodeError) -> String {
        guard bytes.count <= PeerLimits.nameBytesMax else { throw .invalid("name") }
        return bytes.text
    }
}
