public import Bytes
public import NodeCore
public import Snapshot

/// Snapshots that a client copies from this node piece by piece: `skein backup`, by SKEIN.SNAPSHOT.
///
/// A copy may take longer than the node keeps a snapshot. So a snapshot that is being copied is *pinned*: when newer
/// ones replace it the node drops it as usual, but its file stays until nobody has read it for `idleTime`. A pin does
/// not keep the log from being truncated, and it ends when the next snapshots need its disk space.
public struct SnapshotExports {
    /// A reader that is silent for this long is presumed gone.
    static let idleTime = Interval.seconds(60)
    /// The most pieces that may be read at a time; further requests are refused.
    static let readsMax = 16

    private struct Read {
        let session: SessionID
        let id: SnapshotID
        let offset: Int
        /// Nil while the host is reading.
        var outcome: Outcome?
    }

    public enum Outcome {
        case piece(SharedBytes)
        /// The file is missing or damaged.
        case gone
    }

    private struct Pin {
        let id: SnapshotID
        var usedAt: Instant
        /// The node no longer needs the file.
        var isLetGo = false
        /// The file's size once it is let go; 0 before.
        var keptBytes = 0
    }

    private var reads: [Read] = []
    private var pins: [Pin] = []

    // MARK: Reads

    public func isReading(_ session: SessionID) -> Bool { reads.contains { $0.session == session } }
    public var isFull: Bool { reads.count >= Self.readsMax }

    /// Registers a session's read of a piece, and pins the file. Requires `!isFull` and `!isReading(session)`.
    public mutating func read(_ id: SnapshotID, offset: Int, by session: SessionID, now: Instant) {
        invariant(!isFull, "too many clients read snapshots")
        invariant(!isReading(session), "a session reads two pieces at a time")
        pin(id, now: now)
        reads.append(Read(session: session, id: id, offset: offset))
    }

    /// Takes a piece that the host has read; nil if it failed. Returns the sessions that can
    /// continue.
    public mutating func replied(
        _ id: SnapshotID, offset: Int, _ bytes: SharedBytes?
    ) -> [SessionID] {
        var ready: [SessionID] = []
        for at in reads.indices
        where reads[at].id == id && reads[at].offset == offset && reads[at].outcome == nil {
            reads[at].outcome = bytes.map { .piece($0) } ?? .gone
            ready.append(reads[at].session)
        }
        return ready
    }

    /// Ends a session's read and returns its outcome; nil while the host is reading.
    public mutating func takeOutcome(for session: SessionID) -> Outcome? {
        guard let at = reads.firstIndex(where: { $0.session == session }),
            let outcome = reads[at].outcome
        else { return nil }
        reads.remove(at: at)
        return outcome
    }

    /// Forgets the reads of sessions that have ended.
    public mutating func forgetReads(where hasEnded: (SessionID) -> Bool) {
        reads.removeAll { hasEnded($0.session) }
    }

    // MARK: Pins

    public func isPinned(_ id: SnapshotID) -> Bool { pins.contains { $0.id == id } }

    /// The size of the files that stay only for their readers.
    var keptBytes: Int { pins.reduce(0) { $0 + $1.keptBytes } }

    public mutating func pin(_ id: SnapshotID, now: Instant) {
        if let at = pins.firstIndex(where: { $0.id == id }) {
            pins[at].usedAt = now
        } else {
            pins.append(Pin(id: id, usedAt: now))
        }
    }

    /// Pins a snapshot for a backup that may have to copy many others first.
    mutating func reserve(_ id: SnapshotID, now: Instant) { pin(id, now: now + .seconds(6 * 3600)) }

    /// Notes that the node no longer needs a snapshot. Returns the file to remove now, if any: this
    /// one, or, if a reader still needs it, the group's older file that was kept for a reader.
    mutating func letGo(_ id: SnapshotID, fileBytes: Int) -> SnapshotID? {
        guard let at = pins.firstIndex(where: { $0.id == id }) else { return id }
        let older = pins.first { $0.isLetGo && $0.id.group == id.group }?.id
        (pins[at].isLetGo, pins[at].keptBytes) = (true, fileBytes)
        pins.removeAll { $0.id == older }
        return older
    }

    /// Ends pins that are no longer used. If the disk is full, it ends all pins that keep a file
    /// only for a reader. Returns the files to remove.
    mutating func expire(now: Instant, isDiskTight: Bool) -> [SnapshotID] {
        guard !pins.isEmpty else { return [] }
        let over = pins.filter {
            $0.usedAt + Self.idleTime <= now || isDiskTight && $0.isLetGo
        }
        pins.removeAll { pin in over.contains { $0.id == pin.id } }
        return over.filter(\.isLetGo).map(\.id)
    }

    func checkInvariants() {
        invariant(reads.count <= Self.readsMax, "too many clients read snapshots")
        for read in reads {
            invariant(
                reads.count { $0.session == read.session } == 1,
                "a session reads two pieces at a time")
        }
        for pin in pins {
            invariant(pins.count { $0.id == pin.id } == 1, "snapshot \(pin.id) is pinned twice")
            invariant(
                pins.count { $0.isLetGo && $0.id.group == pin.id.group } <= 1,
                "more than one old file of \(pin.id.group) is kept for readers")
        }
    }
}
