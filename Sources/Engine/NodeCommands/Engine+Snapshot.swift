internal import Bytes
internal import Commands
internal import RESP
internal import Raft
internal import Replication
internal import Snapshot

/// SKEIN.SNAPSHOT: gives `skein backup` access to this node's snapshots, one group after the other:
///
///     SYNC group                              wait until this node has all acknowledged writes
///     TAKE group                              -> the index that a snapshot must reach to have them
///     TAKE group index                        repeat until there is such a snapshot
///     READ group index term offset count      read the file in pieces
///
/// Several groups are read as of one moment (`BackupMark`), with these commands instead of TAKE:
///
///     EXPECT group name                       at the node that the group will be read from
///     MARK name                               once, at any node
///     MARKED group name                       after SYNC; repeat until the snapshot is written
///
/// An interrupted backup leaves only ordinary snapshots behind, some of them pinned for a while (`SnapshotExports`).
extension Engine {
    mutating func snapshot(
        _ index: Int, _ command: NodeCommand.SnapshotRequest, _ request: NodeRequest,
        _ spec: CommandSpec, now: ClockReading
    ) -> NodeCommandStep? {
        if let reason = node.whyNoMember { return reply(index, "CLUSTERDOWN \(reason)") }
        if command == .mark { return markAllGroups(index, request, spec, now: now) }
        guard let group = request.integer(2).flatMap({ node.replicas.group(numbered: $0) }) else {
            return reply(index, "ERR Unknown group \(request.shown(2))")
        }
        // By the first words `skein backup` knows to ask another node.
        guard !node.replicas[group].isWitness else {
            return reply(index, "ERR Unknown group \(group.raw): a witness has no keys")
        }
        guard node.replicas[group].hasState else {
            return reply(index, "LOADING this node does not have the state of the group yet")
        }
        switch command {
        case .sync: return syncReplica(index, group, spec, now: now)
        case .take: return takeSnapshot(index, group, request, now: now)
        case .read: return readSnapshot(index, group, request, now: now)
        case .mark: invariantFailed("a mark is for all groups")
        case .expect:
            node.replicas[group].expectedMark = request.arguments[3]
            node.snapshots.forgetMark(of: group)
            return reply(index) { $0.ok() }
        case .marked:
            guard node.replicas[group].expectedMark == request.arguments[3],
                let (id, fileBytes) = node.snapshots.groups[group].marked
            else {
                return reply(
                    index, "TRYAGAIN This node has no snapshot of group \(group.raw) at that mark")
            }
            return describe(index, wanted: id.index, found: fileBytes.map { (id, $0) })
        }
    }

    private mutating func markAllGroups(
        _ index: Int, _ request: NodeRequest, _ spec: CommandSpec, now: ClockReading
    ) -> NodeCommandStep? {
        let item = sessions[index].nextItem(UInt16(spec.id), now: now)
        let packed = PackedRequest(request.arguments)
        sessions[index].begin(.writes, .undetermined)
        node.coordinate(
            packed.request, .command, item, of: &sessions[index], flags: [], database: 0, now: now)
        return .started
    }

    /// Waits like a linearizable read that this node's own replica answers, whoever leads.
    private mutating func syncReplica(
        _ index: Int, _ group: GroupID, _ spec: CommandSpec, now: ClockReading
    ) -> NodeCommandStep? {
        if let reason = sessions[index].refusal {
            sessions[index].refusal = nil
            return reply(index, reason)
        }
        let size = PackedRequest([Array("DBSIZE".utf8)])
        node.routes[group].append(
            size.request, to: .followerReads, flags: sessions[index].flags, database: 0,
            session: sessions[index].id, ticket: sessions[index].order.next,
            command: UInt16(spec.id), now: now.boot)
        sessions[index].begin(.followerReads, group)
        return .started
    }

    private mutating func takeSnapshot(
        _ index: Int, _ group: GroupID, _ request: NodeRequest, now: ClockReading
    ) -> NodeCommandStep? {
        guard request.count <= 4 else {
            return reply(
                index, "ERR wrong number of arguments for 'skein.snapshot|take' command")
        }
        var wanted = node.replicas[group].state.applied
        if request.count == 4 {
            guard let number = request.integer(3), number >= 0 else {
                return reply(index, "ERR value is not an integer or out of range")
            }
            wanted = min(wanted, LogIndex(number))
        }
        let found = node.snapshots.groups[group].durable.first { $0.id.index >= wanted }
        if let found {
            node.snapshots.exports.pin(found.id, now: now.boot)
        } else if !node.snapshots.groups[group].isWanted {
            guard node.snapshots.groups[group].retryAt <= now.boot else {
                return reply(
                    index, "ERR this node could not write a snapshot; its log says why")
            }
            node.snapshots.want(group)
            node.snapshots.checkSoon()
        }
        return describe(index, wanted: wanted, found: found.map { ($0.id, $0.fileBytes) })
    }

    /// Tells of the snapshot that was found, and how far the node has come with the one that it writes.
    private mutating func describe(
        _ index: Int, wanted: LogIndex, found: (id: SnapshotID, fileBytes: Int)?
    ) -> NodeCommandStep? {
        let taking = node.snapshots.taking
        let fields = [
            ("index", Int(wanted)), ("snapshot-index", Int(found?.id.index ?? 0)),
            ("snapshot-term", Int(found?.id.term ?? 0)), ("snapshot-bytes", found?.fileBytes ?? 0),
            ("written-bytes", (taking?.written ?? 0) * SnapshotLimits.chunkBytes),
        ]
        return reply(index) { writer in
            writer.map(fields.count)
            for (name, value) in fields {
                writer.bulk(name)
                writer.integer(Int64(value))
            }
        }
    }

    /// Replies with null if the file is gone. Then `TAKE` names another one.
    private mutating func readSnapshot(
        _ index: Int, _ group: GroupID, _ request: NodeRequest, now: ClockReading
    ) -> NodeCommandStep? {
        let session = sessions[index].id
        if node.snapshots.exports.isReading(session) {
            guard let outcome = node.snapshots.exports.takeOutcome(for: session) else {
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
            node.snapshots.groups[group].holds(id)
            || node.snapshots.exports.isPinned(id)
        guard isKnown else { return reply(index) { $0.null() } }
        node.snapshots.exports.forgetReads { sessions.index(of: $0) == nil }
        guard !node.snapshots.exports.isFull else {
            return reply(index, "ERR too many clients read snapshots of this node")
        }
        node.snapshots.exports.read(id, offset: Int(offset), by: session, now: now.boot)
        node.snapshots.ask(.read(id, offset: Int(offset), count: Int(count)))
        // Pause the session's input until the host answers the read, which it always does.
        sessions[index].blockedSince = now.boot
        return nil
    }
}
