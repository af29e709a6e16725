public import Bytes
internal import Raft
internal import Snapshot

/// The result of asking for entries, or for a piece of a snapshot.
public enum ArchiveRead {
    case bytes(SharedBytes)
    /// The disk is being read. The caller asks again.
    case pending
    /// This node no longer has it, or cannot read it.
    case gone
}

/// Disk reads for the archiver. They belong to no session, because the request may come through another node: it is
/// repeated until its result is here.
struct ArchiveReads {
    /// Further reads stay pending until there is space.
    static let readsMax = 8
    /// A result that nobody has taken by then is dropped.
    static let timeout = Interval.seconds(5)

    enum Subject: Equatable {
        case entries(GroupID, ClosedRange<LogIndex>)
        case piece(SnapshotID, offset: Int)
    }

    private var reads: [(subject: Subject, since: Instant, result: ArchiveRead)] = []

    /// Takes the result. Nil if the caller must begin the read.
    mutating func poll(_ subject: Subject, now: Instant) -> ArchiveRead? {
        reads.removeAll { $0.since + Self.timeout <= now }
        guard let at = reads.firstIndex(where: { $0.subject == subject }) else {
            guard reads.count < Self.readsMax else { return .pending }
            reads.append((subject, now, .pending))
            return nil
        }
        if case .pending = reads[at].result { return .pending }
        return reads.remove(at: at).result
    }

    /// - Parameter bytes: nil if the read has failed.
    mutating func finish(_ subject: Subject, _ bytes: SharedBytes?) {
        guard let at = reads.firstIndex(where: { $0.subject == subject }) else { return }
        reads[at].result = bytes.map { .bytes($0) } ?? .gone
    }
}
