import ArchiveFormat
import Archiver
import ArgumentParser
internal import DataFiles
import JSONCoding
internal import ToolSupport

/// `skein archive list`
struct ArchiveList: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "Lists the times and the named points that can be restored.",
        discussion: """
            Pass a time or a name to 'skein restore --archive URL --at'. No running cluster is \
            needed. Exits with 1 if the archive is damaged, and with 2 if it cannot be read.
            """)

    @OptionGroup var location: ArchiveLocation

    @Flag(help: "Also list the objects that make up the archive.")
    var objects = false

    @OptionGroup var output: Output

    func run() throws {
        let listing: Listing
        do {
            let archive = try location.open()
            listing = try Listing(
                archive: archive, completeAt: archive.completeAt(), damage: archive.knownDamage())
        } catch ArchiveError.damaged(let problem) {
            throw Output.failure(problem)
        } catch { throw Output.failure("\(error)", code: 2) }
        let names = objects ? listing.archive.neededObjects : []
        let more: [(String, JSON)] = objects ? [("objects", JSON(names))] : []
        Output.result(.object(listing.json.fields + more)) { listing.lines + names }
    }
}

private struct Listing {
    let archive: ArchiveReader
    let completeAt: Int64?
    let damage: DamageList

    private var timelines: [Timeline] { archive.catalog.timelines }
    private var points: [NamedPoint] { timelines.flatMap(\.points) }

    private func text(_ time: Int64?) -> String? { time.map { UTCTime.text(milliseconds: $0) } }

    /// A line for each damaged object that the archivers have found, with the times that it affects.
    private var damageLines: [String] {
        let names = Set(damage.objects)
        var lines =
            damage.lastLostManifest > 0
            ? ["manifests were lost, and with them any times that are not listed here"] : []
        for timeline in timelines {
            for base in timeline.groups.flatMap(\.bases) {
                lines += base.parts.filter(names.contains).map {
                    "\($0): a restore that needs it falls back on an older base, if there is one"
                }
            }
            var start = timeline.times?.lowerBound
            for chunk in timeline.chunks {
                defer { start = chunk.times?.upperBound ?? start }
                guard names.contains(chunk.name) else { continue }
                let next = timeline.backups.first {
                    $0.time > chunk.times?.upperBound ?? start ?? 0
                        && timeline.plan(for: $0)?.chunks.contains(chunk) == false
                }
                lines.append(
                    "\(chunk.name): times between \(text(start) ?? "the beginning") and \(text(next?.time) ?? "the next base backup") cannot be restored"
                )
            }
        }
        return lines
    }

    var json: JSON {
        let ranges = timelines.filter { $0.times != nil }.map { timeline -> JSON in
            [
                "timeline": .integer(Int(clamping: timeline.id)),
                "from": JSON(text(timeline.times?.lowerBound)),
                "to": JSON(text(timeline.times?.upperBound)), "reason": .string(timeline.reason),
            ]
        }
        let gaps = zip(timelines, timelines.dropFirst()).map { before, after -> JSON in
            [
                "from": JSON(text(before.times?.upperBound)),
                "to": JSON(text(after.times?.lowerBound)), "reason": .string(after.reason),
            ]
        }
        let backups = timelines.flatMap(\.backups).map { cut -> JSON in
            ["time": JSON(text(cut.time))]
        }
        let named = points.map { point -> JSON in
            [
                "name": .string(point.name), "label": .string(point.label),
                "time": JSON(text(point.time)), "restorable": .bool(point.cut != nil),
            ]
        }
        return [
            "cluster": .string(archive.identity.cluster),
            "encrypted": .bool(archive.identity.isEncrypted),
            "promoted": .bool(archive.catalog.promotion != nil), "ranges": .array(ranges),
            "gaps": .array(gaps), "backups": .array(backups), "points": .array(named),
            "complete_at": JSON(text(completeAt)), "damage": JSON(damageLines),
        ]
    }

    var lines: [String] {
        let encryption = archive.identity.isEncrypted ? "encrypted" : "not encrypted"
        var lines = ["archive of cluster \(archive.identity.cluster), \(encryption)"]
        for (at, timeline) in timelines.enumerated() {
            if at > 0 { lines.append(Style.yellow("gap: \(timeline.reason)")) }
            guard let from = text(timeline.times?.lowerBound), let to = text(timeline.newest?.time)
            else { continue }
            lines.append(
                "restorable\(damageLines.isEmpty ? "" : ", except for the damage below"): \(from) to \(to), base backups: \(timeline.backups.count)"
            )
        }
        lines += damageLines.map { Style.yellow("damaged: \($0)") }
        if let time = text(completeAt) { lines.append("known complete as of \(time)") }
        if archive.catalog.promotion != nil {
            lines.append("It ends here, because a standby was promoted.")
        } else if timelines.last?.newest == nil {
            lines.append("New writes cannot be restored until a base backup is complete.")
        }
        guard !points.isEmpty else { return lines }
        let rows = points.map { point -> [String] in
            [
                point.name, text(point.time) ?? "", point.label,
                point.cut == nil ? "no: no cut succeeded then; use an earlier time" : "yes",
            ]
        }
        return lines + [""] + table(["POINT", "TIME", "BEFORE", "RESTORABLE"], rows)
    }
}
