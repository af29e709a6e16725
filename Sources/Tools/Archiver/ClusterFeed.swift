import Administration
public import ArchiveFormat
import Bytes
import Cluster
internal import DataFiles
import Glibc
public import NodeCore
import PeerProtocol
import RESP
public import Raft
internal import Snapshot
public import ToolSupport

/// Reads a cluster's logs and snapshots for the archiver, with SKEIN.ARCHIVE.
///
/// It connects to one member, which asks the others for what it lacks. Calls block, so each thread needs its own feed.
/// After an error, the same call may be made again.
public final class ClusterFeed {
    public typealias Progress = ArchiveProgress

    enum Entries {
        /// Committed entries for `EntryRecords`, at most 256 KB; empty if there are none yet.
        case records([UInt8], precedingTerm: UInt64)
        /// No node that replies has the first entry any more.
        case gone
    }

    /// A snapshot's file on one node.
    struct Base {
        let group: UInt32
        let index, term: UInt64
        let fileBytes: Int
        let node: UInt16
    }

    /// For a reply, and for a read of the disk.
    private static let timeoutSeconds = 10

    private let member: Member
    private var link: (connection: NodeConnection, node: UInt16)?
    /// The node that last served each group.
    private var sources: [UInt32: UInt16] = [:]

    public init(_ member: Member) { self.member = member }

    public func facts() throws -> ClusterFacts {
        let parts = try call(words("STATE"), on: try connect().node).elements
        guard parts.count >= 6, let map = parts[0].bytes, let skipped = parts[1].bytes else {
            throw Self.malformed
        }
        var reader = ByteReader(skipped.span)
        let skipList = try CommandPosition.readList(from: &reader)
        return ClusterFacts(
            map: try ClusterMap(decoding: map.span), skipList: skipList,
            systemIndex: UInt64(clamping: parts[2].integer), hasArchive: parts[3].integer == 1,
            date: Int64(parts[4].integer), backupRequest: Int64(parts[5].integer))
    }

    func entries(of group: UInt32, from first: UInt64, through last: UInt64 = .max) throws
        -> Entries
    {
        let request = words("ENTRIES", "\(group)", "\(first)", "\(Int64(clamping: last))")
        let found: Entries? = try askHolders(of: group) { node in
            let parts = try call(request, on: node).elements
            guard parts.count == 2, let records = parts[1].bytes else { return nil }
            return .records(records, precedingTerm: UInt64(clamping: parts[0].integer))
        }
        return found ?? .gone
    }

    func applied(of group: UInt32) throws -> UInt64 {
        UInt64(clamping: try call(words("APPLIED", "\(group)"), about: group).reply.integer)
    }

    /// A snapshot at `index` or later, which is written if need be. Nil until then.
    func snapshot(of group: UInt32, atLeast index: UInt64) throws -> Base? {
        let (reply, node) = try call(words("SNAPSHOT", "\(group)", "\(index)"), about: group)
        let numbers = reply.elements.map(\.integer)
        guard numbers.count == 3 else { return nil }
        return Base(
            group: group, index: UInt64(clamping: numbers[0]), term: UInt64(clamping: numbers[1]),
            fileBytes: numbers[2], node: node)
    }

    /// A piece of the file; nil if that is gone. The node keeps it for a minute after each call.
    func read(_ base: Base, at offset: Int) throws -> [UInt8]? {
        let request = words("READ", "\(base.group)", "\(base.index)", "\(base.term)", "\(offset)")
        return try call(request, on: base.node).bytes
    }

    /// Tells all nodes that can be reached.
    public func report(_ progress: Progress) throws {
        let request = words("SKEIN.ASK", "ALL", "SKEIN.ARCHIVE", "REPORT") + [progress.encoded]
        if let error = try send(request).errorText { throw ConnectionError(error) }
    }

    public func requestCut() throws {
        if let error = try send(words("SKEIN.SNAPSHOT", "CUT")).errorText {
            throw ConnectionError(error)
        }
    }

    public func isArchived(_ groups: [GroupID], at url: String) throws -> Bool {
        let map = try facts().map
        var confirming: Set<UInt16> = []
        for node in map.members.map(\.id) {
            guard let archive = try archiveStatus(of: node), archive.integer("last_cut_time") > 0
            else {
                continue
            }
            guard archive["url"] == url, archive["lag_ms"] == "0" else { return false }
            confirming.insert(node)
        }
        return groups.allSatisfy { group in
            let holders = Self.holders(of: group.raw, in: map)
            return 2 * confirming.intersection(holders).count > holders.count
        }
    }

    public func keyFingerprints() throws -> [String: [String]?] {
        var found: [String: [String]?] = [:]
        for node in try facts().map.members where !node.isWitness {
            let keys = try archiveStatus(of: node.id)?.fields["keys"]
            found.updateValue(keys?.split(separator: ",").map(String.init), forKey: node.name)
        }
        return found
    }

    /// The line `archive` of a node's SKEIN.STATUS; nil if it does not reply, or has no archive.
    private func archiveStatus(of node: UInt16) throws -> ReplyFields? {
        let reply = try send(words("SKEIN.ASK", "\(node)", "SKEIN.STATUS"))
        guard let inner = reply.elements.last, let status = try? NodeReply(inner) else {
            return nil
        }
        return status.elements.lazy.map { ReplyFields($0) }.first { $0["kind"] == "archive" }
    }

    // MARK: Choosing a node

    private static func holders(of group: UInt32, in map: ClusterMap) -> [UInt16] {
        let placement = map.placement(of: group)
        return map.members.map(\.id).filter { group == 0 || placement?.names($0) ?? true }
    }

    private func call(_ request: Words, about group: UInt32) throws -> (
        reply: NodeReply, node: UInt16
    ) {
        let found: (NodeReply, UInt16)? = try askHolders(of: group) {
            (try call(request, on: $0), $0)
        }
        guard let found else { throw ConnectionError("group \(group) has been merged") }
        return found
    }

    /// The first value that a node with the group gives: the one that gave the last, else the member, else another.
    /// Nil if all that reply give nil, or if the group no longer exists.
    private func askHolders<Value>(of group: UInt32, _ ask: (UInt16) throws -> Value?) throws
        -> Value?
    {
        if let node = sources[group], let value = try? ask(node) { return value }
        sources[group] = nil
        let (map, own) = (try facts().map, try connect().node)
        sources = sources.filter { !map.isDropped($0.key) }
        guard !map.isDropped(group) else { return nil }
        let holders = Self.holders(of: group, in: map)
        var (hasReply, reasons) = (false, [String]())
        for node in holders.filter({ $0 == own }) + holders.filter({ $0 != own }) {
            do {
                if let value = try ask(node) {
                    sources[group] = node
                    return value
                }
                hasReply = true
            } catch {
                guard link != nil else { throw error }
                reasons.append("node \(node): \(error)")
            }
        }
        if hasReply { return nil }
        throw ConnectionError("cannot read group \(group): \(reasons.joined(separator: "; "))")
    }

    // MARK: The connection

    private static let malformed = ConnectionError("the node's reply is malformed")

    /// Has a node execute a subcommand, and repeats it while the node reads its disk.
    private func call(_ request: Words, on node: UInt16) throws -> NodeReply {
        let isOwn = try connect().node == node
        let command =
            isOwn ? words("SKEIN.ARCHIVE") : words("SKEIN.ASK", "\(node)", "SKEIN.ARCHIVE")
        let deadline = ContinuousClock.now + .seconds(Self.timeoutSeconds)
        var microseconds: UInt32 = 200
        repeat {
            var reply = try send(command + request)
            if !isOwn, let inner = reply.elements.last { reply = inner }
            guard reply == .simple("PENDING") else { return try NodeReply(reply) }
            usleep(microseconds)
            microseconds = min(2 * microseconds, 50_000)
        } while ContinuousClock.now < deadline
        throw ConnectionError("its disk does not respond")
    }

    public func processes() throws -> [String] {
        do {
            let list = try connect().connection.info("raft")["raft_processes"] ?? ""
            return list.split(separator: "/").map(String.init).sorted()
        } catch {
            link = nil
            throw error
        }
    }

    private func send(_ command: Words) throws -> ParsedReply {
        do { return try connect().connection.call(all: [command])[0] } catch {
            link = nil
            throw error
        }
    }

    private func connect() throws -> (connection: NodeConnection, node: UInt16) {
        // An idle connection has nothing to read, unless the node has closed it.
        if let link, !link.connection.isReadable(within: 0) { return link }
        link = nil
        let connection = try member.connect(seconds: Self.timeoutSeconds)
        let status = try NodeStatus(try connection.call(["SKEIN.STATUS"]))
        guard status.reason.isEmpty else { throw ConnectionError(status.reason) }
        let node = UInt16(clamping: status.number)
        link = (connection, node)
        return (connection, node)
    }
}

extension ClusterFeed: ArchivedCluster {

    public func entries(_ request: ChunkBuilder.Request) throws -> (
        records: [UInt8], precedingTerm: Term
    )? {
        switch try entries(of: request.group.raw, from: request.first, through: request.last) {
        case .records(let records, let term): (records, term)
        case .gone: nil
        }
    }

    public func snapshot(of group: GroupID, atLeast index: LogIndex) throws -> OfferedSnapshot? {
        guard let base = try snapshot(of: group.raw, atLeast: index) else { return nil }
        let id = SnapshotID(group: group, index: base.index, term: base.term)
        return OfferedSnapshot(id: id, fileBytes: base.fileBytes) { try self.read(base, at: $0) }
    }
}
