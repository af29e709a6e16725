internal import Administration
internal import ArchiveFormat
internal import Archiver
internal import ArgumentParser
internal import DataFiles
internal import JSONCoding
internal import ObjectStorage
internal import Replay
internal import Restoration
internal import Server
internal import ToolSupport

/// `skein archive prune URL`
struct ArchivePrune: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "prune", abstract: "Deletes old history from an archive immediately.",
        discussion: """
            Needs write access to the storage, but no running cluster and no free space. It first \
            replays the latest point, and deletes nothing if the replay fails. A restore that is \
            reading the archive at the same time may have to be repeated.

            Afterwards the archive grows back to the limits set by archive-retention and \
            archive-keep-bases. If you have lowered those directives to the values given here, \
            they take effect without the usual delay.
            """)

    @Option(help: "Seconds of history to keep, before the latest point.")
    var retention: UInt32

    @Option(help: "The number of base backups to keep, regardless of age.")
    var keepBases: UInt16 = 2

    @Flag(help: "Show what would be kept, without deleting anything.")
    var dryRun = false

    @Flag(help: "Do not replay the latest point first.")
    var skipVerification = false

    @OptionGroup var location: ArchiveLocation
    @OptionGroup var output: Output

    func validate() throws {
        guard retention > 0, keepBases > 0 else {
            throw ValidationError("--retention and --keep-bases must be at least 1.")
        }
    }

    func run() throws {
        do { try prune() } catch { throw Output.failure("\(error)") }
    }

    private func prune() throws {
        var archive = try location.open()
        let window = Int64(retention) * 1000
        let policy = Retention(
            windowMilliseconds: window, backupsMin: Int(keepBases), baseMilliseconds: window)
        let kept = try archive.catalog.applying(policy.expiry(in: archive.catalog) ?? .claim)
        let count = archive.catalog.objects.count - kept.objects.count
        if !dryRun {
            if count > 0, !skipVerification { try verify(kept, in: archive) }
            archive.use(try ObjectStores.open(location.url))
            try archive.prune(to: policy)
        }
        let start = kept.timelines.first?.times.map { UTCTime.text(milliseconds: $0.lowerBound) }
        Output.result(["objects": .integer(count), "from": JSON(start), "dry_run": .bool(dryRun)]) {
            [
                "\(dryRun ? "would delete" : "deleted") \(plural(count, "object")) of old history; earliest restorable time: \(start ?? "none yet")"
            ]
        }
    }

    private func verify(_ kept: Catalog, in archive: ArchiveReader) throws {
        guard let latest = kept.latest else { return }
        var check = ReplayCheck(
            reading: ArchiveSource(archive), memoryBytesMax: (availableMemoryBytes() ?? .max) / 2)
        try check.check(latest)
        if let problem = check.problems.first {
            throw ArchiveError.damaged(
                "nothing was deleted, because the latest point cannot be restored: \(problem)")
        }
    }
}
