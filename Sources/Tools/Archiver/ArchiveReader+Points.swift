public import ArchiveFormat
internal import DataFiles

extension ArchiveReader {
    /// The last cut at or before a time, in milliseconds since 1970.
    ///
    /// - Throws: `refused`, with the nearest possible times, if it is in a gap, before the oldest backup, or after `completeAt`.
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
        if catalog.timelines.last?.newest != nil, let latest = catalog.latest,
            latest.cut.time <= time
        {
            // Only the heartbeat tells an idle cluster from an archiver that has stopped.
            let end = try completeAt() ?? latest.cut.time
            guard time > end else { return latest }
            throw .refused(
                "the archive may lack writes before \(UTCTime.text(milliseconds: time)): it is known to be complete only until \(UTCTime.text(milliseconds: end)). Restore that time to get all that it has"
            )
        }
        throw .refused(
            "the archive cannot restore \(UTCTime.text(milliseconds: time)): \(alternatives(to: time))"
        )
    }

    /// The cut of a `NamedPoint`, or the last one for `latest`.
    public func point(named name: String) throws(ArchiveError) -> RestorePoint {
        guard let latest = catalog.latest else {
            throw manifestLoss.map { .damaged($0) } ?? .refused("the archive has no backup yet")
        }
        if name == "latest", let manifestLoss {
            throw .damaged(
                "\(manifestLoss). The last time that can be restored without it is \(UTCTime.text(milliseconds: latest.cut.time))"
            )
        }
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
