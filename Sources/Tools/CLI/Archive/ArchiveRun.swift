internal import ArchiveFormat
internal import Archiver
import ArgumentParser
internal import DataFiles
import Glibc
internal import ObjectStorage
import Replay
internal import ToolSupport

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
        let environment = Archiver.Environment(
            connect: { [member] in ClusterFeed(member) },
            openStore: { [archive] in try ObjectStores.open(archive) },
            readKeys: { [encryption] in try encryption.keys?.keys ?? [] },
            verify: { archive in
                // On Linux this affects only the calling thread.
                yieldToOthers()
                return try ArchiveVerify.replay(archive, newestOnly: true).problems
            })
        try Archiver(url: archive, schedule, environment).run()
    }
}
