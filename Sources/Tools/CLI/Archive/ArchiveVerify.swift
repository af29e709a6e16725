import Administration
import ArchiveFormat
import Archiver
import ArgumentParser
internal import Backups
import JSONCoding
import Replay
internal import Restoration
import Server
internal import ToolSupport

/// `skein archive verify URL`
struct ArchiveVerify: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "verify", abstract: "Reads and replays an archive, and reports any damage.",
        discussion: """
            Checks every object, then replays the log from each base backup to the next and \
            compares the two states. It needs no running cluster, and never writes to the archive.

            The replay holds one group at a time in memory. It stops if it would need more than \
            half of the available memory, because a node on this machine may need the rest.

            Exits with 0 if everything is intact, with 1 if something is damaged, and with 2 if \
            the archive cannot be read or there is not enough memory.
            """)

    @Flag(help: "Only check the objects, without a replay.")
    var quick = false

    @Flag(help: "Only replay up to the newest bases, and from there to the latest point.")
    var newest = false

    @OptionGroup var location: ArchiveLocation

    @OptionGroup var output: Output

    func validate() throws {
        if quick, newest { throw ValidationError("--quick and --newest cannot be used together.") }
    }

    func run() throws {
        yieldToOthers()
        var (objects, compared, problems) = (0, 0, [String]())
        do {
            let reader = try location.open()
            if !newest {
                (objects, problems) = try withProgress("checking") {
                    try reader.checkObjects(progress: $0)
                }
            }
            if !quick, problems.isEmpty {
                let check = try Self.replay(reader, newestOnly: newest)
                (compared, problems) = (check.comparedCount, check.problems)
            }
        } catch ArchiveError.damaged(let problem) {
            problems = [problem]
        } catch {
            throw Output.failure("the archive is not verified: \(error)", code: 2)
        }
        Output.result([
            "objects": .integer(objects), "bases_compared": .integer(compared),
            "problems": JSON(problems),
        ]) {
            guard problems.isEmpty else {
                return problems.map { "damaged: \($0)" } + [
                    "If the cluster is running, 'skein archive backup' makes new points independent of the damage."
                ]
            }
            return [
                "intact" + (newest ? "" : ", \(plural(objects, "object"))")
                    + (quick ? "" : ", \(plural(compared, "base backup")) matched the replayed log")
            ]
        }
        if !problems.isEmpty { throw ExitCode(1) }
    }

    /// Checks the restorable timelines, or only the newest bases of the last one.
    static func replay(_ reader: ArchiveReader, newestOnly: Bool) throws -> ReplayCheck {
        let timelines = reader.catalog.timelines.filter { $0.newest != nil }
        guard !timelines.isEmpty else {
            throw ArchiveError.refused("it has no restorable point yet")
        }
        var check = ReplayCheck(
            reading: ArchiveSource(reader), memoryBytesMax: (availableMemoryBytes() ?? .max) / 2)
        for timeline in timelines.suffix(newestOnly ? 1 : timelines.count) {
            try withProgress("replaying timeline \(timeline.id)") {
                try check.check(timeline, newestOnly: newestOnly, progress: $0)
            }
        }
        return check
    }
}
