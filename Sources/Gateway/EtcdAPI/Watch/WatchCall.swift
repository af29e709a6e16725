internal import Foundation
internal import NIOCore
internal import Protos
internal import RPC
internal import Skein

/// A call of Watch. It takes one request at a time, so that their responses keep the order.
final class WatchCall {
    private let context: Context
    private let progressInterval: TimeAmount
    /// From the first watcher on.
    private var stream: WatchStream?
    private var timer: Scheduled<Void>?

    init(_ context: Context, _ progressInterval: TimeAmount) {
        self.context = context
        self.progressInterval = progressInterval
    }

    func start() {
        context.call.onEnd { [self] _ in timer.take()?.cancel() }
        // The watchers outlast the requests.
        context.call.receiveEach(handle) {}
    }

    private func handle(_ request: WatchRequest) throws {
        switch request.request {
        case .createRequest(let create): try self.create(create)
        case .cancelRequest(let cancel):
            stream?.cancel(id: cancel.watchID, at: context.tenant.revision)
        case .progressRequest:
            guard let stream else { return }
            readRevision(by: context.tenant.command("READ", 0, 0, 0)) {
                $0.map(stream.requestProgress)
            }
        case nil: break
        }
    }

    private func create(_ request: WatchCreateRequest) throws {
        guard !context.session.hasExpired else { throw Status.tokenExpired }
        // The node checks the rights for both branches, so the range is checked without being read.
        let check = context.tenant.command(
            "READ", 0, 0, 1, "RANGE", request.range.start, Key(request.rangeEnd), 0, 1, "kn")
        readRevision(by: check) { [self] revision in
            guard let revision else {
                return context.call.send(
                    WatchResponse(refusal: WatchStream.denial, context.tenant.localHeader))
            }
            if stream == nil { stream = Subscription(context, revision: revision).stream }
            try stream?.create(request, at: revision)
            if request.progressNotify, timer == nil { scheduleNotification() }
        }
    }

    /// Continues with the tenant's revision, or with nil if the command is denied. Waits for as long as there is no leader.
    private func readRevision(by command: NodeCommand, then next: @escaping (Int64?) throws -> Void)
    {
        guard !context.call.hasEnded else { return }
        context.call.isPaused = true
        context.session.send(command, on: .read) { [self] result in
            switch result {
            case .failure(.denied): context.call.attempt { try next(nil) }
            case .failure(.noLeader), .failure(.timedOut):
                return context.tenant.node.after(Limits.tick) {
                    self.readRevision(by: command, then: next)
                }
            default: context.resume(with: result) { header, _ in try next(header.revision) }
            }
            context.call.isPaused = false
        }
    }

    private func scheduleNotification() {
        timer = context.tenant.node.flusher.loop.assumeIsolated().scheduleTask(in: progressInterval)
        { [self] in
            guard !context.call.hasEnded else { return }
            stream?.notifyProgress()
            scheduleNotification()
        }
    }
}
