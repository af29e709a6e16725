public import ArchiveFormat
internal import Glibc
internal import Snapshot

/// Confirms every five seconds that the latest cut still has all writes, which tells an idle cluster from an abandoned archive.
///
/// The object has the cut's sequence and time, and the time of the confirmation. It says nothing about any other cut, so a late
/// write by a fenced archiver, or a partial copy of the archive, can only understate what is there.
struct Heartbeat: ArchiverTask {
    private static let intervalMilliseconds: Int64 = 5000

    let writer: ArchiveWriter
    let cluster: any ArchivedCluster
    let url: String
    var writtenAt: Int64 = 0

    mutating func step(now: Int64) throws -> Bool {
        var archive = try writer.current.archive
        let time = try cluster.facts().date
        guard let cut = archive.catalog.latest?.cut,
            abs(time - cut.time) >= Self.intervalMilliseconds,
            abs(time - writtenAt) >= Self.intervalMilliseconds,
            try cluster.isArchived(cut.positions.map(\.group), at: url)
        else { return false }
        // The nodes may have meant a newer cut, or a promotion may have ended the archive.
        try archive.refresh()
        guard archive.catalog.latest?.cut == cut, archive.catalog.promotion == nil else {
            return false
        }
        try archive.objects.write(
            Self.prefix(for: cut) + Array("\(time)".utf8), as: ArchiveFolder.heartbeat)
        writtenAt = time
        return false
    }

    fileprivate static func prefix(for cut: ArchivedCut) -> [UInt8] {
        Array("\(cut.sequence) \(cut.time) ".utf8)
    }
}

extension ArchiveReader {
    /// When the latest cut was last known to have all of the cluster's writes, in milliseconds since 1970; nil without a cut.
    /// A damaged heartbeat counts as none.
    public func completeAt() throws(ArchiveError) -> Int64? {
        guard let cut = catalog.latest?.cut else { return nil }
        let contents = try objects.readText(ArchiveFolder.heartbeat).utf8
        let prefix = Heartbeat.prefix(for: cut)
        let text = String(decoding: contents.dropFirst(prefix.count), as: UTF8.self)
        guard contents.starts(with: prefix), let time = Int64(text), time > cut.time else {
            return cut.time
        }
        return time
    }
}
