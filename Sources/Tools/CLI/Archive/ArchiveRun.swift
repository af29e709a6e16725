internal import ArchiveFormat
internal import Archiver
import ArgumentParser
internal import CSkein
internal import DataFiles
import Glibc
internal import ObjectStorage
import Replay
internal import ToolSupport

/// `skein archive run`
struct ArchiveRun: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run", abstract: "Runs the archiver. Nodes start it automatically.",
        shouldDisplay: false)

    @Argument(help: "What archive-url says.")
    var archive: String

    @Option(help: "Seconds between base backups.")
    var baseInterval: UInt32 = 86400

    @Option(help: "Seconds of history to keep. Without it, nothing expires.")
    var retention = UInt32.max

    @Option(help: "The number of base backups to keep, regardless of age.")
    var keepBases = 2

    @Option(help: "Seconds between verifications; 0 for none.")
    var verifyInterval: UInt32 = 0

    @Option(help: "The node's data directory.")
    var dataDirectory: String?

    @Flag(help: "Exit when standard input is closed.")
    var endWithInput = false

    @OptionGroup var encryption: Encryption

    @OptionGroup var member: Member

    func run() throws {
        if endWithInput { try exitAtEndOfInput() }
        // The archiver shares a node's machine, and needs much memory only for moments, so it must not keep what it has freed.
        skein_map_large_blocks()
        let schedule = Archiver.Schedule(
            baseMilliseconds: Int64(baseInterval) * 1000,
            verifyMilliseconds: Int64(verifyInterval) * 1000,
            retention: Retention(
                windowMilliseconds: Int64(retention) * 1000, backupsMin: keepBases,
                baseMilliseconds: Int64(baseInterval) * 1000)
        )
        var environment = Archiver.Environment(
            connect: { [member] in ClusterFeed(member) },
            openStore: { [archive] in try ObjectStores.open(archive) },
            readKeys: { [encryption] in try encryption.keys?.keys ?? [] },
            verify: { archive in
                // On Linux this affects only the calling thread.
                yieldToOthers()
                defer { skein_release_memory() }
                return try ArchiveVerify.replay(archive, newestOnly: true).problems
            })
        if isInDataDirectory {
            environment.locationProblem =
                "it is inside the node's data directory, and would be lost with it; set archive-url to other storage"
        }
        try Archiver(url: archive, schedule, environment).run()
    }

    /// Compares inodes, so that links do not hide it. A volume that is mounted in the data directory does not count.
    private var isInDataDirectory: Bool {
        var (data, folder) = (stat(), stat())
        guard archive.hasPrefix("file://"), let dataDirectory, stat(dataDirectory, &data) == 0
        else { return false }
        var names = archive.split(separator: "/").dropFirst()
        func look() -> Bool { stat("/" + names.joined(separator: "/"), &folder) == 0 }
        while !look(), !names.isEmpty { names.removeLast() }
        while folder.st_dev == data.st_dev {
            let inode = folder.st_ino
            if inode == data.st_ino { return true }
            names.append("..")
            guard look(), folder.st_ino != inode else { break }
        }
        return false
    }
}
