internal import Bytes
internal import Commands
internal import Groups
internal import NodeCore
internal import RESP
internal import Raft
internal import Replication
internal import Sessions
internal import Snapshot
internal import Snapshotting

/// SKEIN.SNAPSHOT: gives `skein backup` access to this node's snapshots, one group after the other:
///
///     SYNC group                              wait until this node has all acknowledged writes
///     TAKE group                              -> the index that a snapshot must reach to have them
///     TAKE group index                        repeat until there is such a snapshot
///     READ group index term offset count      read the file in pieces
///
/// Several groups are read as of one moment (`BackupCut`), with these commands instead of TAKE:
///
///     EXPECT group name                       at the node that the group will be read from
///     MARK name                               once, at any node -> the index of each group's mark
///     MARKED group name                       after SYNC; repeat until the snapshot is written
///
/// The archiver sends CUT after it has copied snapshots, since it can use them only with a later cut.
///
/// An interrupted backup leaves only ordinary snapshots behind, some of them pinned for a while (`SnapshotExports`).
extension Engine {
    mutating func snapshot(
        _ index: Int, _ command: NodeCommand.SnapshotRequest, _ request: NodeRequest,
        _ spec: CommandSpec
    ) -> NodeCommandStep? {
        if let reason = context.whyNoMember { return reply(index, "CLUSTERDOWN \(reason)") }
        if command == .cut {
            requestCut()
            return reply(index) { $0.ok() }
        }
        if command == .mark { return markAllGroups(index, name: request.arguments[2]) }
        guard let group = request.integer(2).flatMap({ groups.replicas.group(numbered: $0) }) else {
            return reply(index, "ERR Unknown group \(request.shown(2))")
        }
        // `skein backup` recognizes the prefix of this error and tries another node.
        guard !groups.replicas[group].isWitness else {
            return reply(index, "ERR Unknown group \(group.raw): a witness has no keys")
        }
        guard command == .read || !groups.replicas[group].state.isRetired else {
            return reply(index, "ERR Unknown group \(group.raw): it has been merged")
        }
        guard groups.replicas[group].hasState else {
            return reply(index, "LOADING this node does not have the state of the group yet")
        }
        switch command {
        case .sync: return clients.syncReplica(index, group, spec, &router, &context)
        case .take: return takeSnapshot(index, group, request)
        case .read: return readSnapshot(index, group, request)
        case .mark, .cut: invariantFailed("a cut is for all groups")
        case .expect:
            groups.replicas[group].expectedMark = request.arguments[3]
            groups.snapshots.forgetMark(of: group)
            return reply(index) { $0.ok() }
        case .marked:
            guard groups.replicas[group].expectedMark == request.arguments[3],
                let (id, fileBytes) = groups.snapshots.groups[group].marked
            else {
                return reply(
                    index, "TRYAGAIN This node has no snapshot of group \(group.raw) at that mark")
            }
            return describe(index, wanted: id.index, found: fileBytes.map { (id, $0) })
        }
    }

    private mutating func takeSnapshot(_ index: Int, _ group: GroupID, _ request: NodeRequest)
        -> NodeCommandStep?
    {
        guard request.count <= 4 else {
            return reply(
                index, "ERR wrong number of arguments for 'skein.snapshot|take' command")
        }
        var wanted = groups.replicas[group].state.applied
        if request.count == 4 {
            guard let number = request.integer(3), number >= 0 else {
                return reply(index, "ERR value is not an integer or out of range")
            }
            wanted = min(wanted, LogIndex(number))
        }
        let found = groups.snapshots.groups[group].durable.first { $0.id.index >= wanted }
        if let found {
            groups.snapshots.exports.pin(found.id, now: context.now.boot)
        } else if !groups.snapshots.groups[group].isWanted {
            guard groups.snapshots.groups[group].retryAt <= context.now.boot else {
                return reply(
                    index, "ERR this node could not write a snapshot; its log says why")
            }
            groups.snapshots.want(group)
            groups.snapshots.checkSoon()
        }
        return describe(index, wanted: wanted, found: found.map { ($0.id, $0.fileBytes) })
    }

    /// Replies with the snapshot that was found, if any, and the progress of the one being written.
    private mutating func describe(
        _ index: Int, wanted: LogIndex, found: (id: SnapshotID, fileBytes: Int)?
    ) -> NodeCommandStep? {
        let taking = groups.snapshots.taking
        let fields = [
            ("index", Int(wanted)), ("snapshot-index", Int(found?.id.index ?? 0)),
            ("snapshot-term", Int(found?.id.term ?? 0)), ("snapshot-bytes", found?.fileBytes ?? 0),
            ("written-bytes", (taking?.written ?? 0) * SnapshotLimits.chunkBytes),
        ]
        return reply(index) { writer in
            writer.map(fields.count)
            for (name, value) in fields { writer.field(name, integer: Int64(value)) }
        }
    }

    /// Replies with null if the file is gone. Then `TAKE` names another one.
    private mutating func readSnapshot(_ index: Int, _ group: GroupID, _ request: NodeRequest)
        -> NodeCommandStep?
    {
        let session = clients.sessions[index].id
        if groups.snapshots.exports.isReading(session) {
            guard let outcome = groups.snapshots.exports.takeOutcome(for: session) else {
                return nil
            }
            return reply(index) { writer in
                switch outcome {
                case .piece(let bytes): writer.bulk(bytes.span)
                case .gone: writer.null()
                }
            }
        }
        guard let last = request.integer(3), let term = request.integer(4),
            let offset = request.integer(5), let count = request.integer(6), last >= 0, term >= 0,
            offset >= 0, 1...Int64(SnapshotLimits.pieceBytesMax) ~= count
        else { return reply(index, "ERR value is not an integer or out of range") }
        let id = SnapshotID(
            group: group, index: LogIndex(last), term: Term(term))
        let isKnown =
            groups.snapshots.groups[group].holds(id)
            || groups.snapshots.exports.isPinned(id)
        guard isKnown else { return reply(index) { $0.null() } }
        groups.snapshots.exports.forgetReads { clients.sessions.index(of: $0) == nil }
        guard !groups.snapshots.exports.isFull else {
            return reply(index, "ERR too many clients read snapshots of this node")
        }
        groups.snapshots.exports.read(id, offset: Int(offset), by: session, now: context.now.boot)
        groups.snapshots.ask(.read(id, offset: Int(offset), count: Int(count)))
        // Pause the session's input until the host completes the read, which it always does.
        return clients.suspend(index, context)
    }
}
