public import ArchiveFormat
internal import DataFiles

extension ArchiveReader {
    /// The last cut at or before a time, in milliseconds since 1970.
    ///
    /// - Throws: `refused`, with the nearest possible times, if it is in a gap or before the oldest backup.
    public func point(at time: Int64) throws(ArchiveError) -> RestorePoint {
        guard let timeline = catalog.timelines.last(where: { $0.times?.contains(time) == true })
        else { return try point(outsideTimelines: time) }
        guard let summary = timeline.chunks.last(where: { $0.times?.lowerBound ?? .max <= time }),
            let cut = try chunk(summary).cuts.last(where: { $0.time <= time })
        else { throw .damaged("timeline \(timeline.id) lacks the chunk with that cut") }
        // A clock that was ahead has stretched this timeline over later ones.
        let laterEnds = catalog.timelines.filter { $0.id > timeline.id }.compactMap(\.newest)
        if laterEnds.contains(where: { cut.time < $0.time && $0.time < time }) {
            return try point(outsideTimelines: time)
        }
        return RestorePoint(timeline: timeline, cut: cut)
    }

    private func point(outsideTimelines time: Int64) throws(ArchiveError) -> RestorePoint {
        // An idle cluster takes no cuts.
        if let newest = catalog.timelines.last?.newest, newest.time <= time {
            return try point(named: "latest")
        }
        throw .refused(
            "the archive cannot restore \(UTCTime.text(milliseconds: time)): \(alternatives(to: time))"
        )
    }

    /// The cut of a `NamedPoint`, or the last one for `latest`.
    public func point(named name: String) throws(ArchiveError) -> RestorePoint {
        guard let latest = catalog.latest else { throw .refused("the archive has no backup yet") }
        if name == "latest" { return latest }
        for timeline in catalog.timelines {
            guard let point = timeline.points.first(where: { $0.name == name }) else { continue }
            guard let cut = point.cut else {
                throw .refused(
                    "no cut succeeded right before \(name); restore a time before \(UTCTime.text(milliseconds: point.time))"
                )
            }
            return RestorePoint(timeline: timeline, cut: cut)
        }
        throw .refused("the archive has no point '\(name)'; 'skein archive list' shows them")
    }

    private func alternatives(to time: Int64) -> String {
        let ranges = catalog.timelines.compactMap(\.times)
        let before = ranges.map(\.upperBound).filter { $0 < time }.max()
        let after = ranges.map(\.lowerBound).filter { $0 > time }.min()
        let texts = [before, after].compactMap { $0 }.map { UTCTime.text(milliseconds: $0) }
        guard !texts.isEmpty else { return "it has no backup yet" }
        let cause = before == nil ? "that is before its oldest backup" : "it has a gap there"
        let subject = texts.count == 1 ? "time is" : "times are"
        return "\(cause). The nearest possible \(subject) \(texts.joined(separator: " and "))"
    }
}
