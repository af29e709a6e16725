public import ArchiveFormat
public import Cluster
public import NodeCore
public import PeerProtocol
public import Raft
public import Snapshot

/// A running cluster, as one thread of the archiver sees it. Calls block, and may be repeated after an error.
public protocol ArchivedCluster {
    func facts() throws -> ClusterFacts
    /// The random numbers of the nodes' processes, sorted. A copy of the cluster has none of them.
    func processes() throws -> [String]
    /// Committed entries, possibly none, and the term of the one before them. Nil if the nodes have dropped the first.
    func entries(_ request: ChunkBuilder.Request) throws -> (records: [UInt8], precedingTerm: Term)?
    /// Has a snapshot written if need be; nil until there is one.
    func snapshot(of group: GroupID, atLeast index: LogIndex) throws -> OfferedSnapshot?
    /// Asks for a cut even if nothing has changed. The request may get lost.
    func requestCut() throws
    /// Whether most nodes of each group reply, and all that do find that the archive at `url` has all their writes.
    func isArchived(_ groups: [GroupID], at url: String) throws -> Bool
    /// By the name of each node that can host the archiver, the fingerprints in its key file, with the one in use first. Nil for
    /// a node that does not reply.
    func keyFingerprints() throws -> [String: [String]?]

    func report(_ progress: ArchiveProgress) throws
}

/// What a member knows of its cluster.
public struct ClusterFacts {
    var map: ClusterMap
    var skipList: [CommandPosition]
    /// The last applied entry of the system group.
    var systemIndex: LogIndex
    /// Whether an archive is known to exist at `archive-url`.
    var hasArchive: Bool
    /// The date that a majority of the nodes agrees on, in milliseconds since 1970.
    var date: Int64
    /// When an operator last asked for a base backup, in the same terms; 0 for never.
    var backupRequest: Int64

    public init(
        map: ClusterMap, skipList: [CommandPosition], systemIndex: LogIndex, hasArchive: Bool,
        date: Int64, backupRequest: Int64 = 0
    ) {
        self.map = map
        self.skipList = skipList
        self.systemIndex = systemIndex
        self.hasArchive = hasArchive
        self.date = date
        self.backupRequest = backupRequest
    }
}

/// A snapshot's file on a node.
public struct OfferedSnapshot {
    let id: SnapshotID
    let fileBytes: Int
    let read: (_ offset: Int) throws -> [UInt8]?

    /// - Parameter read: returns the piece at an offset, or nil if the file is gone.
    public init(id: SnapshotID, fileBytes: Int, read: @escaping (Int) throws -> [UInt8]?) {
        self.id = id
        self.fileBytes = fileBytes
        self.read = read
    }
}
