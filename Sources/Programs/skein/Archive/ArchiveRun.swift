import Archive
import Archiving
import ArgumentParser
import Glibc
import NodeCore
import Raft
import Replay
import Server
import Snapshot
import UV

/// `skein archive run`
struct ArchiveRun: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run", abstract: "The archiver, which the nodes start by themselves.",
        shouldDisplay: false)

    @Argument(help: "What archive-url says.")
    var archive: String

    @Option(help: "Seconds between base backups.")
    var baseInterval: UInt32 = 86400

    @Option(help: "Seconds of history to keep. Without it, nothing expires.")
    var retention = UInt32.max

    @Option(help: "Base backups to keep, however old.")
    var keepBases = 2

    @Option(help: "Seconds between verifications; 0 for none.")
    var verifyInterval: UInt32 = 0

    @Flag(help: "Exit when standard input ends.")
    var endWithInput = false

    @OptionGroup var encryption: Encryption

    @OptionGroup var member: Member

    func run() throws {
        if endWithInput { try exitAtEndOfInput() }
        let schedule = Archiver.Schedule(
            baseMilliseconds: Int64(baseInterval) * 1000,
            verifyMilliseconds: Int64(verifyInterval) * 1000,
            retention: Retention(
                windowMilliseconds: Int64(retention) * 1000, backupsMin: keepBases,
                baseMilliseconds: Int64(baseInterval) * 1000)
        )
        try Archiver(
            url: archive, schedule, connect: { [member] in ClusterFeed(member) },
            readKeys: { [encryption] in try encryption.keys?.keys ?? [] },
            verify: { archive in
                // On Linux this affects only the calling thread.
                yieldToOthers()
                return try ArchiveVerify.replay(archive, newestOnly: true).problems
            }
        ).run()
    }
}

/// Ends the process with the node that started it, even while the storage hangs.
func exitAtEndOfInput() throws {
    try Thread(name: "input") {
        // `readLine` would hold the lock of `stdin`, for which flushing all streams waits.
        var byte: UInt8 = 0
        while case let count = read(STDIN_FILENO, &byte, 1), count != 0 {
            if count < 0, errno != EINTR { break }
        }
        _exit(0)
    }.detach()
}

extension ClusterFeed: ArchivedCluster {
    func facts() throws -> ClusterFacts {
        let state = try state()
        return ClusterFacts(
            map: state.map, skipList: state.skipList, systemIndex: state.systemIndex,
            hasArchive: state.hadProgress)
    }

    func entries(_ request: ChunkBuilder.Request) throws -> (records: [UInt8], precedingTerm: Term)?
    {
        switch try entries(of: request.group.raw, from: request.first, through: request.last) {
        case .records(let records, let term): (records, term)
        case .gone: nil
        }
    }

    func snapshot(of group: GroupID, atLeast index: LogIndex) throws -> OfferedSnapshot? {
        guard let base = try snapshot(of: group.raw, atLeast: index) else { return nil }
        let id = SnapshotID(group: group, index: base.index, term: base.term)
        return OfferedSnapshot(id: id, fileBytes: base.fileBytes) { try self.read(base, at: $0) }
    }
}
