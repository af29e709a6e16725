internal import Protos
internal import SwiftProtobuf

/// Follows a tenant's history for one user, and passes the changes on to the watchers that are synced. It does no I/O.
///
/// 1. A synced watcher has been sent all its events up to `revision`.
/// 2. The feed waits for nobody. A watcher that cannot take its events falls behind, and its stream reads them later.
/// 3. It reads only while its scope covers all synced watchers. The node checks that scope with each read, so no event is
///    missed for lack of a right, or sent without one.
final class Feed {
    private(set) var revision: Int64
    /// What the user may read. Nil while the node must be asked.
    private(set) var scope: KeySet?
    let header: (Int64) -> ResponseHeader
    /// Called when the read in flight is of no more use. Its reply must be dropped.
    var onRestart: () -> Void = {}
    /// Of all its streams, synced or not.
    private(set) var watchers = 0, watchedBytes = 0
    private var wantingPrevious = 0
    private var synced = WatcherIndex()
    private var cursor: HistoryCursor?
    private var deniedScope: KeySet?
    private var awaitingProgress: [ObjectIdentifier: WatchStream] = [:]

    init(revision: Int64, header: @escaping (Int64) -> ResponseHeader) {
        self.revision = revision
        self.header = header
    }

    // MARK: Reading

    /// Nil if the scope is unknown or empty.
    func nextRead() -> HistoryCursor? {
        guard let scope, !scope.ranges.isEmpty else { return nil }
        if cursor?.skip ?? 0 == 0 {
            cursor = HistoryCursor(scope, from: revision + 1, withPrevious: wantingPrevious > 0)
        }
        return cursor
    }

    func receive(_ reply: Fields) throws {
        guard var current = cursor.take() else { return }
        switch try current.advance(reply) {
        case .compacted(let oldest): skip(through: oldest - 1)
        case .changes(let changes, let through):
            try distribute(changes, through: through, hasPrevious: current.withPrevious)
            if current.partialBytes > Limits.feedRevisionBytesMax {
                skip(through: current.revision)
            } else {
                cursor = current
            }
        }
        for stream in awaitingProgress.values { stream.reportProgress() }
    }

    private func distribute(_ changes: [Change], through: Int64, hasPrevious: Bool) throws {
        revision = through
        let groups = synced.candidates(for: changes)
        guard !groups.isEmpty else { return }
        let header = try encodedHeader(through)
        for (watchers, changes) in groups {
            for watcher in watchers where watcher.state == .synced {
                guard let first = changes.first(where: watcher.wants) else { continue }
                if watcher.stream.isWritable, hasPrevious || !watcher.wantsPrevious {
                    try watcher.stream.send(changes, through: through, header, to: watcher)
                } else {
                    leave(watcher, at: first.revision)
                }
            }
        }
    }

    /// Passes over revisions that it cannot deliver. The watchers that need them find out for themselves what became of them.
    private func skip(through last: Int64) {
        let first = revision + 1
        revision = last
        for watcher in synced.all where watcher.next <= last {
            leave(watcher, at: max(watcher.next, first))
        }
    }

    private func leave(_ watcher: Watcher, at next: Int64) {
        synced.remove(watcher)
        watcher.next = next
        watcher.stream.fellBehind(watcher)
    }

    func encodedHeader(_ revision: Int64) throws -> [UInt8] {
        var response = WatchResponse()
        response.header = header(revision)
        return try response.serializedBytes(partial: true)
    }

    // MARK: Rights

    /// The node has denied a read.
    func denied() { (deniedScope, scope, cursor) = (scope, nil, nil) }

    func adopt(readable: KeySet) {
        // If the keys are the same, the user has lost the command.
        let allowed = readable == deniedScope.take() ? KeySet() : readable
        scope = allowed
        for watcher in synced.all where !allowed.covers(watcher.range) {
            watcher.stream.deny(watcher)
        }
    }

    // MARK: For streams

    func add(_ watcher: Watcher) { count(watcher, 1) }

    func remove(_ watcher: Watcher) {
        synced.remove(watcher)
        count(watcher, -1)
    }

    private func count(_ watcher: Watcher, _ sign: Int) {
        watchers += sign
        watchedBytes += sign * watcher.range.bytes
        if watcher.wantsPrevious { wantingPrevious += sign }
    }

    /// Makes a watcher synced, unless it needs revisions that the feed has passed.
    func join(_ watcher: Watcher) -> Bool {
        guard watcher.next > revision else { return false }
        watcher.state = .synced
        synced.insert(watcher)
        if scope?.covers(watcher.range) == false {
            (scope, cursor) = (nil, nil)
            onRestart()
        }
        return true
    }

    func set(_ stream: WatchStream, awaitsProgress: Bool) {
        awaitingProgress[ObjectIdentifier(stream)] = awaitsProgress ? stream : nil
    }
}
