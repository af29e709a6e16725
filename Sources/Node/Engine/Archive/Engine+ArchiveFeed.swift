internal import Bytes
internal import Cluster
internal import Groups
public import NodeCore
internal import PeerProtocol
public import RESP
internal import Raft
internal import Replication
internal import Snapshot
internal import Snapshotting

/// SKEIN.ARCHIVE: what the archiver needs of a node.
///
///     STATE                            [map, skip list, applied index of group 0, whether the archive is known to exist,
///                                      the date in milliseconds, the last request for a backup or 0]
///     ENTRIES group first last         [term of the entry before, committed records]; null if they are gone
///     APPLIED group                    the index of the last applied entry
///     SNAPSHOT group index             [index, term, bytes] of one that covers the index; null until it is written
///     READ group index term offset     a piece of its file; null if that is gone
///     REPORT progress                  see `ArchiveProgress`
///     BACKUP                           asks the archiver, if it runs here, for a base backup; replies with the date
///
/// None of them waits, so that all can reach other nodes through SKEIN.ASK. While the disk is read, the reply is `+PENDING`.
extension Engine {
    @_spi(Admin) public mutating func feedArchiver(
        _ request: NodeRequest, to writer: inout ReplyWriter
    ) {
        if let reason = context.whyNoMember { return writer.error(text: "CLUSTERDOWN \(reason)") }
        switch (request.word(1), request.count) {
        case ("state", 2): writeClusterState(to: &writer)
        case ("backup", 2):
            guard let last = archive?.backupRequest else {
                return writer.error("ERR The cluster has no archive")
            }
            let date = context.date
            if hostsArchiver { archive?.backupRequest = max(last + 1, date) }
            writer.integer(date)
        case ("report", 3):
            let bytes = request.arguments[2]
            guard bytes.count <= Inquiries.requestBytesMax,
                let progress = try? ArchiveProgress(decoding: bytes.span)
            else { return writer.error("ERR The report is malformed") }
            watchArchive(report: progress)
            writer.ok()
        case ("entries", 5), ("applied", 3), ("snapshot", 4), ("read", 6):
            feedFromReplica(request, to: &writer)
        default: writer.error("ERR syntax error")
        }
    }

    private func writeClusterState(to writer: inout ReplyWriter) {
        guard let map = context.map, groups.replicas.contains(.system) else {
            return writer.error("LOADING this node does not have the cluster map yet")
        }
        var bytes = ByteBuffer()
        writer.array(6)
        map.encode(into: &bytes)
        writer.bulk(bytes.readable)
        bytes.removeAll()
        CommandPosition.encode(context.cluster.skipList, into: &bytes)
        writer.bulk(bytes.readable)
        writer.integer(Int64(clamping: groups.replicas[.system].state.applied))
        writer.integer(hasBegunArchive ? 1 : 0)
        writer.integer(context.date)
        writer.integer(archive?.backupRequest ?? 0)
    }

    private mutating func feedFromReplica(_ request: NodeRequest, to writer: inout ReplyWriter) {
        let numbers = (3..<request.count).compactMap { at in
            request.integer(at).flatMap { UInt64(exactly: $0) }
        }
        guard numbers.count == request.count - 3 else {
            return writer.error("ERR value is not an integer or out of range")
        }
        guard let group = groups.replicas.group(numbered: request.integer(2) ?? -1) else {
            return writer.error(text: "ERR Unknown group \(request.shown(2))")
        }
        guard groups.replicas[group].hasState else {
            return writer.error("LOADING this node does not have the state of the group yet")
        }
        switch request.word(1) {
        case "entries": writeEntries(of: group, from: numbers[0], through: numbers[1], to: &writer)
        case "applied": writer.integer(Int64(clamping: groups.replicas[group].state.applied))
        case "snapshot": writeSnapshot(of: group, covering: numbers[0], to: &writer)
        default:
            let id = SnapshotID(group: group, index: numbers[0], term: numbers[1])
            groups.readPiece(of: id, at: Int(numbers[2]), now: context.now.boot).write(to: &writer)
        }
    }

    private mutating func writeEntries(
        of group: GroupID, from first: LogIndex, through last: LogIndex,
        to writer: inout ReplyWriter
    ) {
        guard first > 0, first <= last else {
            return writer.error("ERR value is not an integer or out of range")
        }
        let commit = groups.replicas[group].core.commit
        // Others may have more, and only the term of a committed entry is final.
        guard first <= commit || first == commit + 1 && groups.replicas[group].core.leader != nil
        else {
            return writer.error(
                text: "TRYAGAIN Group \(group.raw) lags or has no leader on this node")
        }
        let result = groups.readEntries(first...last, of: group, now: context.now.boot)
        if case .bytes = result {
            writer.array(2)
            writer.integer(
                Int64(clamping: groups.replicas[group].core.log.term(at: first - 1) ?? 0))
        }
        result.write(to: &writer)
    }

    private mutating func writeSnapshot(
        of group: GroupID, covering index: LogIndex, to writer: inout ReplyWriter
    ) {
        guard !groups.replicas[group].isWitness else {
            return writer.error("ERR A witness has no keys")
        }
        if let found = groups.pinSnapshot(of: group, covering: index, now: context.now.boot) {
            writer.array(3)
            writer.integer(Int64(clamping: found.id.index))
            writer.integer(Int64(clamping: found.id.term))
            writer.integer(Int64(found.fileBytes))
        } else if groups.replicas[group].state.isRetired {
            writer.error(text: "ERR Group \(group.raw) has been merged")
        } else if groups.snapshots.groups[group].retryAt > context.now.boot {
            writer.error("ERR this node could not write a snapshot; its log says why")
        } else if groups.replicas[group].core.leader == nil {
            writer.error(text: "TRYAGAIN Group \(group.raw) has no leader on this node")
        } else {
            writer.null()
        }
    }
}

extension ArchiveRead {
    fileprivate func write(to writer: inout ReplyWriter) {
        switch self {
        case .bytes(let bytes): writer.bulk(bytes.span)
        case .pending: writer.simple("PENDING" as StaticString)
        case .gone: writer.null()
        }
    }
}
