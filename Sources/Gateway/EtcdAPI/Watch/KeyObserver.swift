internal import Protos
internal import RPC

/// Watches keys on behalf of a call, for locks and elections.
final class KeyObserver {
    private struct Round {
        let ids: Range<Int64>
        let goesOn: (WatchEvent) -> Bool
        let end: () throws -> Void
    }

    private let context: Context
    private var stream: WatchStream?
    private var round: Round?
    private var nextID: Int64 = 1

    init(_ context: Context) {
        self.context = context
        context.call.onEnd { [self] _ in round = nil }
    }

    /// Passes events to `goesOn` until it returns false, or a watcher is canceled. Then `end` should read the keys anew, which
    /// also recovers from a compaction.
    func watch(
        _ requests: [WatchCreateRequest], after revision: Int64,
        while goesOn: @escaping (WatchEvent) -> Bool,
        then end: @escaping () throws -> Void
    ) throws {
        if stream == nil {
            stream = Subscription(context, revision: revision, observer: receive).stream
        }
        round = Round(ids: nextID..<nextID + Int64(requests.count), goesOn: goesOn, end: end)
        for var request in requests {
            request.watchID = exchange(&nextID, with: nextID + 1)
            try stream?.create(request, at: revision)
        }
    }

    private func receive(_ response: WatchResponse) throws {
        if response.created, response.canceled {
            throw Status(.resourceExhausted, response.cancelReason)
        }
        guard let current = round, current.ids.contains(response.watchID) else { return }
        if response.cancelReason == WatchStream.denial { throw Status.denied }
        guard response.canceled || !response.events.allSatisfy(current.goesOn) else { return }
        round = nil
        for id in current.ids { stream?.cancel(id: id, at: 0) }
        try current.end()
    }
}
