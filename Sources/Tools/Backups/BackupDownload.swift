import Administration
import Glibc
internal import ToolSupport

/// Copies the snapshots of a running cluster, group by group, from one node at a time.
///
///     SYNC      waits until the node has every write acknowledged so far
///     TAKE      waits until it has a snapshot that contains them
///     READ      reads the snapshot's file in pieces, one after the other
///
/// Several groups are marked at a consistent cut first, and their snapshots are those at the marks. If a node fails or a group is
/// split or merged, the backup begins again with the nodes that are left.
struct BackupDownload {
    private static let pieceBytes = 256 << 10
    /// A node without progress for this long is abandoned. It may have to write other groups'
    /// snapshots first.
    private static let timeoutSeconds = 900

    private static let attemptsMax = 10

    private final class Source {
        let address: String
        private let connect: () throws -> NodeConnection
        private var connection: NodeConnection?

        init(address: String, connect: @escaping () throws -> NodeConnection) {
            self.address = address
            self.connect = connect
        }

        /// Sends a subcommand of SKEIN.SNAPSHOT.
        @discardableResult
        func call(_ words: [String]) throws(Failure) -> NodeReply {
            do {
                let node = try connection ?? connect()
                connection = node
                return try node.call(["SKEIN.SNAPSHOT"] + words)
            } catch {
                throw Failure(address: address, reason: "\(error)")
            }
        }

        /// A node may close a connection that is idle while others are read.
        func disconnect() { connection = nil }
    }

    /// A cut: the name of its marks, and their indexes by group.
    private struct Mark {
        let name: String
        let indexes: ReplyFields
    }

    private struct Failure: Error {
        let address: String
        let reason: String

        var lacksGroup: Bool { reason.hasPrefix("Unknown group") }
        /// The node may be asked again, after the others.
        var isPassing: Bool { lacksGroup || reason.hasPrefix("TRYAGAIN") }
    }

    private let writer: BackupWriter
    private var sources: [Source]
    private var progress = ProgressLine()
    /// The groups that are copied, of all.
    private var copied = (count: 0, of: 1)

    /// The address of the node that provided the snapshots, or several with commas.
    private(set) var source = ""

    init(through member: Member, into writer: BackupWriter) throws {
        self.writer = writer
        let nodes = try NodeLine.all(through: try member.connect())
        // Prefer the node that leads the fewest groups, because it is least busy.
        sources =
            nodes.filter { $0.state == "member" && $0.link != "down" && $0.port > 0 }
            .sorted { $0.leads.count < $1.leads.count }
            .map { line in
                Source(address: "\(line.host):\(line.port)") {
                    // Reach the node that was asked under the address that the operator gave.
                    line.link == "myself"
                        ? try member.connect()
                        : try member.login.connect(host: line.host, port: line.port)
                }
            }
    }

    mutating func run() throws {
        for _ in 0..<Self.attemptsMax + sources.count {
            do {
                defer { progress.end() }
                if try attempt() { return }
            } catch let failure as Failure {
                complain("skein: \(failure.address): \(failure.reason)")
                let failed = sources.filter { $0.address == failure.address }
                sources.removeAll { $0.address == failure.address }
                if failure.isPassing { sources += failed }
                if let other = sources.first { complain("skein: continuing with \(other.address)") }
            }
        }
        throw ConnectionError(
            "groups were split, merged or moved during every attempt, or another backup is running")
    }

    /// Returns false if a group was split or merged meanwhile.
    private mutating func attempt() throws -> Bool {
        source = ""
        // The system group lists the other groups. It is fetched again at the end: a node that
        // joined meanwhile may have left its number in the other groups, and a restored cluster
        // must not give that number to another node.
        try fetch(0, from: holder(of: 0))
        guard !writer.hasNewGroups else {
            sleep(1)
            return false
        }
        let groups = writer.dataGroups
        do { try fetchDataGroups() } catch {
            // No node can give a group that has been merged since, and none is to blame for that.
            try? fetch(0, from: holder(of: 0))
            if writer.dataGroups == groups { throw error }
            return false
        }
        try fetch(0, from: holder(of: 0))
        return writer.dataGroups == groups
    }

    private mutating func fetchDataGroups() throws {
        let groups = try writer.dataGroups.map { (id: $0, holder: try holder(of: $0)) }
        let mark = groups.count > 1 ? try markAll(groups) : nil
        copied = (0, groups.count)
        for (group, holder) in groups {
            try fetch(group, from: holder, at: mark)
            copied.count += 1
        }
    }

    /// The first node that has the group's keys.
    private func holder(of group: UInt32) throws -> Source {
        for node in sources {
            do {
                try node.call(["SYNC", "\(group)"])
                return node
            } catch {
                if !error.lacksGroup { throw error }
            }
        }
        throw ConnectionError("no member could provide a snapshot of group \(group)")
    }

    /// Marks one moment in all groups.
    private func markAll(_ groups: [(id: UInt32, holder: Source)]) throws -> Mark {
        let name = "backup-\(UInt64.random(in: 0 ... .max))"
        defer { for node in sources { node.disconnect() } }
        for (group, holder) in groups { try holder.call(["EXPECT", "\(group)", name]) }
        return Mark(name: name, indexes: ReplyFields(try sources[0].call(["MARK", name])))
    }

    private mutating func fetch(_ group: UInt32, from node: Source, at mark: Mark? = nil) throws {
        defer { node.disconnect() }
        try node.call(["SYNC", "\(group)"])
        let snapshot = try waitForSnapshot(of: group, from: node, at: mark)
        // Attempts that failed have left marks of the same name.
        if let mark, mark.indexes.integer("\(group)") != Int(snapshot.index) {
            throw Failure(
                address: node.address,
                reason: "TRYAGAIN Its snapshot of group \(group) is not at the cut")
        }
        do {
            try copy(snapshot, from: node)
        } catch {
            writer.abandon(snapshot)
            throw error
        }
        if !source.split(separator: ",").contains(where: { $0 == node.address }) {
            source += source.isEmpty ? node.address : ",\(node.address)"
        }
    }

    private mutating func waitForSnapshot(of group: UInt32, from node: Source, at mark: Mark?)
        throws -> NodeSnapshot
    {
        var question = mark.map { ["MARKED", "\(group)", $0.name] } ?? ["TAKE", "\(group)"]
        var written = 0
        var waited = 0
        while waited < Self.timeoutSeconds * 5 {
            let state = ReplyFields(try node.call(question))
            if mark == nil { question = ["TAKE", "\(group)", state["index"]] }
            if state.integer("snapshot-index") > 0 {
                return NodeSnapshot(
                    group: group, index: state.integer("snapshot-index"),
                    term: state.integer("snapshot-term"), fileBytes: state.integer("snapshot-bytes")
                )
            }
            let now = state.integer("written-bytes")
            waited = now == written ? waited + 1 : 0
            written = now
            progress.show(
                copied.count, of: copied.of,
                "group \(group): \(node.address) is writing a snapshot, \(FileSize(written)) so far"
            )
            usleep(200_000)
        }
        throw Failure(
            address: node.address,
            reason: "it has written no snapshot for \(Self.timeoutSeconds) seconds")
    }

    private mutating func copy(_ snapshot: NodeSnapshot, from node: Source) throws {
        let group = snapshot.group
        let size = snapshot.fileBytes
        let words = ["READ", "\(group)", "\(snapshot.index)", "\(snapshot.term)"]
        var offset = 0
        while offset < size {
            let reply = try node.call(words + ["\(offset)", "\(Self.pieceBytes)"])
            guard case .bytes(let piece) = reply, !piece.isEmpty, offset + piece.count <= size
            else {
                // The node's disk is full, or the file is damaged.
                throw Failure(
                    address: node.address,
                    reason:
                        "TRYAGAIN Its snapshot of group \(group) is gone; it may be short of disk space"
                )
            }
            try writer.write(piece, at: offset, of: snapshot)
            offset += piece.count
            progress.show(
                100 * copied.count + (group == 0 ? 0 : 100 * offset / size), of: 100 * copied.of,
                "group \(group): \(FileSize(offset)) of \(FileSize(size)) from \(node.address)")
        }
    }
}
