import Archiver
public import ArgumentParser
internal import DataFiles
import Glibc
internal import Migration
import ObjectStorage
internal import ToolSupport

/// `skein archive follow`
public struct ArchiveFollow: ParsableCommand {
    public static let configuration = CommandConfiguration(
        commandName: "follow",
        abstract: "Runs a standby's follower. Nodes start it automatically.",
        shouldDisplay: false)

    @Argument(help: "What standby-of says.")
    var archive: String

    @Flag(help: "Exit when standard input is closed.")
    var endWithInput = false

    @OptionGroup var encryption: Encryption

    @OptionGroup var member: Member

    public init() {}

    public func run() throws {
        if endWithInput { try exitAtEndOfInput() }
        Self.dieFirstWithoutMemory()
        let follower = try StandbyFollower(
            ImportTarget(member, usesOtherNodes: false), url: archive, FollowerHeartbeat(member)
        ) {
            try encryption.keys?.keys ?? []
        }
        try follower.run()
        // The node would take an earlier exit for a failure. If `standby-of` is back before it looks, it needs a new follower.
        if endWithInput { sleep(5) }
    }

    /// This process holds a copy of all data. If that does not fit, the kernel should end it, and not the node.
    private static func dieFirstWithoutMemory() {
        let file = open("/proc/self/oom_score_adj", O_WRONLY)
        guard file >= 0 else { return }
        _ = write(file, "1000", 4)
        close(file)
    }
}
