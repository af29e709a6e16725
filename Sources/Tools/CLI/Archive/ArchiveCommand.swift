import Administration
import Archiver
import ArgumentParser
internal import DataFiles
internal import JSONCoding
internal import Standby
internal import ToolSupport

/// `skein archive`
struct ArchiveCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "archive",
        abstract: "Inspects and maintains the continuous archive that archive-url enables.",
        subcommands: [
            ArchiveStatus.self, ArchiveList.self, ArchiveVerify.self, ArchiveBackup.self,
            ArchivePrune.self, ArchiveRun.self,
            ArchiveFollow.self,
        ])
}

/// The arguments of commands that read an archive.
struct ArchiveLocation: ParsableArguments {
    @Argument(help: "The archive, as in archive-url: file:///PATH or s3://BUCKET/PREFIX.")
    var url: String

    @OptionGroup var encryption: Encryption

    /// Read-only.
    func open() throws -> ArchiveReader {
        try ArchiveReader(url: url, keys: encryption.keys?.keys ?? [])
    }
}

/// `skein archive status`
struct ArchiveStatus: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status", abstract: "Shows how far the archive lags behind the cluster.",
        discussion: """
            The nodes measure the lag, so this command needs no access to the storage. Exits with \
            1 if the cluster has no archive, or if the archive has no restorable point yet or \
            needs attention.
            """)

    @OptionGroup var member: Member

    func run() throws {
        guard let summary = try member.administer({ try await $0.status().archive }) else {
            throw Output.failure("the cluster has no archive: set archive-url")
        }
        func time(_ seconds: Int?) -> String {
            seconds.map { UTCTime.text(milliseconds: Int64($0) &* 1000) } ?? "none"
        }
        var lines = [
            summary.line, "last cut:          \(time(summary.cutTime))",
            "last base backup:  \(time(summary.baseTime))",
            "last verification: \(time(summary.verifiedTime))",
            "gaps:              \(summary.gaps)",
        ]
        if let notice = summary.notice { lines.append("note: \(notice)") }
        if let warning = summary.warning { lines.append(Style.yellow("warning: \(warning)")) }
        Output.result(summary.json) { lines }
        if summary.warning != nil || summary.cutTime == nil { throw ExitCode(1) }
    }
}

/// `skein archive backup`
struct ArchiveBackup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup", abstract: "Adds a base backup to the archive now.",
        discussion: """
            Copies every group again, so that this backup and all later points are independent of \
            the archive's earlier contents. The command waits until the backup can be restored. \
            Once started, the backup continues even if the command is interrupted.
            """)

    @OptionGroup var member: Member

    @Option(help: "How many seconds to wait.")
    var timeout: UInt32 = 3600

    func run() throws {
        let time = try member.administer { [timeout] in
            try await $0.backUpToArchive(within: .seconds(timeout))
        }
        let text = UTCTime.text(milliseconds: Int64(time))
        Output.result(["time": .string(text)]) { ["base backup complete as of \(text)"] }
    }
}
