import Archiver
internal import DataFiles
import Glibc
internal import ToolSupport

/// Notices that the primary no longer writes to a standby's archive.
struct HeartbeatWatch {
    private static let readMilliseconds: Int64 = 1000
    /// It allows for a long `archive-interval`, and for some difference between the clocks.
    private static let silenceMillisecondsMax: Int64 = 180_000

    /// The last result of `ArchiveReader.completeAt`.
    private(set) var completeAt: Int64?
    private var readAt: Int64 = 0

    /// - Parameter archive: the standby must have its latest cut.
    mutating func observe(_ archive: ArchiveReader) throws {
        guard now() >= readAt else { return }
        completeAt = try archive.completeAt()
        readAt = now() + Self.readMilliseconds
    }

    /// Empty unless the heartbeat is overdue.
    var warning: String {
        guard let completeAt, now(CLOCK_REALTIME) - completeAt > Self.silenceMillisecondsMax
        else { return "" }
        return
            "the archive has had no heartbeat since \(UTCTime.text(milliseconds: completeAt)), and a promotion loses all later writes; check the primary's archiver and archive-url"
    }
}
