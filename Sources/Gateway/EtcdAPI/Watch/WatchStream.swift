internal import Foundation
internal import Protos
internal import RPC
internal import SwiftProtobuf

/// Where a stream's responses go. No function may call back into the stream.
protocol WatchOutput: AnyObject {
    var isWritable: Bool { get }
    func send(_ response: WatchResponse)
    /// Sends one response with the fields of all these encoded ones.
    func send(encoded parts: [[UInt8]])
    /// `WatchStream.nextRead` may have something new.
    func needsHistory()
}

/// The watchers of one call. It does no I/O.
///
/// Events and progress notifications share one output, so their order there is the order of the decisions here. Watchers
/// that are behind share one read of the history at a time, and only while the output is writable. That bounds a stream's memory.
final class WatchStream {
    /// As etcd words a denial.
    static let denial = "rpc error: code = PermissionDenied desc = " + Status.denied.message

    private let feed: Feed
    private var output: (any WatchOutput)?
    private var watchers: [Int64: Watcher] = [:]
    private var behind: Set<Watcher> = []
    private var nextID: Int64 = 0
    private var reading: (cursor: HistoryCursor, members: [Watcher])?
    /// The revisions that the replies to progress requests must reach; ascending.
    private var progressTargets: [Int64] = []

    init(_ feed: Feed, _ output: any WatchOutput) {
        self.feed = feed
        self.output = output
    }

    var isWritable: Bool { output?.isWritable ?? false }
    /// Of a revision that is not yet complete.
    var partialBytes: Int { reading?.cursor.partialBytes ?? 0 }

    func close() {
        (output, reading, progressTargets) = (nil, nil, [])
        for watcher in watchers.values { remove(watcher) }
        feed.set(self, awaitsProgress: false)
    }

    // MARK: Requests

    /// - Parameter revision: from a linearizable read of the range that began after the request had arrived.
    func create(_ request: WatchCreateRequest, at revision: Int64) throws {
        if let reason = refusal(of: request) {
            output?.send(WatchResponse(refusal: reason, feed.header(revision)))
            return
        }
        var id = request.watchID
        if id == 0 {
            while watchers[nextID] != nil { nextID += 1 }
            id = exchange(&nextID, with: nextID + 1)
        }
        let watcher = try Watcher(
            request, id: id, from: request.startRevision > 0 ? request.startRevision : revision + 1,
            on: self)
        watchers[id] = watcher
        feed.add(watcher)
        respond(id, revision) { $0.created = true }
        if !feed.join(watcher) { fellBehind(watcher) }
    }

    private func refusal(of request: WatchCreateRequest) -> String? {
        if request.range.isEmpty { return "mvcc: watcher range is empty" }
        if request.watchID != 0, watchers[request.watchID] != nil {
            return "mvcc: duplicate watch ID provided on the WatchStream"
        }
        if request.startRevision < 0 { return Status.compacted.message }
        let isFull =
            feed.watchers >= Limits.watchersMax || feed.watchedBytes >= Limits.watchedBytesMax
        return isFull ? "skein: this user has too many watchers" : nil
    }

    func cancel(id: Int64, at revision: Int64) {
        guard let watcher = watchers[id] else { return }
        cancel(watcher, revision: revision)
        reportProgress()
    }

    func deny(_ watcher: Watcher) { cancel(watcher, reason: Self.denial) }

    private func cancel(
        _ watcher: Watcher, revision: Int64 = 0, compacted: Int64 = 0, reason: String = ""
    ) {
        guard watcher.state != .ended else { return }
        remove(watcher)
        respond(watcher.id, revision) {
            $0.canceled = true
            $0.compactRevision = compacted
            $0.cancelReason = reason
        }
    }

    private func remove(_ watcher: Watcher) {
        watcher.state = .ended
        watchers[watcher.id] = nil
        behind.remove(watcher)
        feed.remove(watcher)
    }

    private func respond(
        _ id: Int64, _ revision: Int64, _ fill: (inout WatchResponse) -> Void = { _ in }
    ) {
        var response = WatchResponse()
        response.header = feed.header(revision)
        response.watchID = id
        fill(&response)
        output?.send(response)
    }

    // MARK: Events

    /// Sends a watcher those that it wants of the changes, which are whole revisions.
    func send(_ changes: [Change], through: Int64, _ header: [UInt8], to watcher: Watcher) throws {
        var parts = [header, watcher.encodedID]
        var bytes = 0
        for change in changes where watcher.wants(change) {
            let event = try change.encoded(withPrevious: watcher.wantsPrevious)
            if watcher.allowsFragments, bytes > 0, bytes + event.count > Limits.writeBytesMax {
                let flag: [UInt8] = try WatchResponse.with { $0.fragment = true }.serializedBytes()
                output?.send(encoded: parts + [flag])
                (parts, bytes) = ([header, watcher.encodedID], 0)
            }
            parts.append(event)
            bytes += event.count
        }
        output?.send(encoded: parts)
        watcher.next = through + 1
        watcher.hadEvents = true
    }

    // MARK: Progress

    /// - Parameter revision: from a linearizable read that began after the request had arrived.
    func requestProgress(at revision: Int64) {
        if progressTargets.count == Limits.progressRequestsMax { progressTargets.removeLast() }
        progressTargets.append(revision)
        reportProgress()
    }

    /// Replies to the progress requests that all watchers have reached. As in etcd, a stream without watchers gets no reply.
    func reportProgress() {
        if watchers.isEmpty { progressTargets = [] }
        while let target = progressTargets.first, target <= feed.revision, behind.isEmpty,
            watchers.values.allSatisfy(isAtFeed)
        {
            progressTargets.removeFirst()
            respond(-1, feed.revision)
        }
        feed.set(self, awaitsProgress: !progressTargets.isEmpty)
    }

    /// Sends the periodic notification to the watchers that have asked for it, and have had no event since the last call.
    func notifyProgress() {
        for watcher in watchers.values where watcher.wantsProgress {
            if !exchange(&watcher.hadEvents, with: false), isAtFeed(watcher), isWritable {
                respond(watcher.id, feed.revision)
            }
        }
    }

    /// A client resumes right after an announced revision. That must neither skip events, nor repeat any, nor precede the start.
    private func isAtFeed(_ watcher: Watcher) -> Bool {
        watcher.state == .synced && watcher.next - 1 <= feed.revision
    }

    // MARK: Catching up

    func fellBehind(_ watcher: Watcher) {
        watcher.state = .behind
        behind.insert(watcher)
        output?.needsHistory()
    }

    /// What to read for the watchers that are furthest behind. After a failure that may pass, ask again.
    func nextRead() -> HistoryCursor? {
        guard isWritable else { return nil }
        if let reading { return reading.cursor }
        let queue = behind.sorted { $0.next < $1.next }
        guard let first = queue.first else { return nil }
        var bytes = 0
        let others = queue.dropFirst().filter { !$0.readsAlone }.prefix(
            first.readsAlone ? 0 : Limits.rangesMax - 1
        ).prefix {
            bytes += $0.range.bytes
            return bytes <= Limits.writeBytesMax
        }
        let members = [first] + others
        let cursor = HistoryCursor(
            KeySet(members.map(\.range)), from: first.next,
            withPrevious: members.contains(where: \.wantsPrevious))
        reading = (cursor, members)
        return cursor
    }

    func receive(_ reply: Fields) throws {
        guard var (cursor, members) = reading.take() else { return }
        let isShared = members.count > 1
        members.removeAll { $0.state == .ended }
        let from = cursor.revision
        switch try cursor.advance(reply) {
        case .compacted(let oldest):
            for watcher in members where watcher.next < oldest {
                cancel(watcher, compacted: oldest)
            }
        case .changes(let changes, let through) where through >= from:
            // The beginning of a further revision is dropped, since the next read may have other members.
            try deliver(changes, through: through, to: members)
        case .changes where cursor.partialBytes <= Limits.revisionBytesMax:
            if !members.isEmpty { reading = (cursor, members) }
        case .changes:
            // Clients react to a compaction by reading the keys anew, which is the remedy here, too.
            blame(members, isShared) {
                cancel(
                    $0, compacted: from + 1,
                    reason: "skein: the events of revision \(from) are too large")
            }
        }
        reportProgress()
    }

    /// The node has denied the read.
    func denied() {
        guard let members = reading.take()?.members else { return }
        blame(members, members.count > 1, deny)
        reportProgress()
    }

    private func blame(_ members: [Watcher], _ isShared: Bool, _ cancel: (Watcher) -> Void) {
        for watcher in members {
            if isShared { watcher.readsAlone = true } else { cancel(watcher) }
        }
    }

    private func deliver(_ changes: [Change], through: Int64, to members: [Watcher]) throws {
        var index = WatcherIndex()
        for watcher in members { index.insert(watcher) }
        let header = try feed.encodedHeader(through)
        var blocked: Set<Watcher> = []
        // The first one is served in any case, or a busy feed could fill the output before every reply.
        var isFirst = true
        for (watchers, changes) in index.candidates(for: changes) {
            for watcher in watchers where changes.contains(where: watcher.wants) {
                if exchange(&isFirst, with: false) || isWritable {
                    try send(changes, through: through, header, to: watcher)
                } else {
                    blocked.insert(watcher)
                }
            }
        }
        for watcher in members where !blocked.contains(watcher) {
            watcher.next = max(watcher.next, through + 1)
            watcher.readsAlone = false
            if feed.join(watcher) { behind.remove(watcher) }
        }
    }
}

extension WatchResponse {
    /// The only response to a request that creates no watcher.
    init(refusal reason: String, _ header: ResponseHeader) {
        self.init()
        self.header = header
        watchID = -1
        created = true
        canceled = true
        cancelReason = reason
    }
}
