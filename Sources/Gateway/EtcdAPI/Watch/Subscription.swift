internal import NIOCore
internal import Protos
internal import RPC
internal import Skein
internal import SwiftProtobuf

/// Connects a `WatchStream` with its call and with the node, until the call ends.
final class Subscription: WatchOutput, Flushable {
    let context: Context
    private(set) lazy var stream = WatchStream(reader.feed, self)
    private let reader: FeedReader
    private let observer: ((WatchResponse) throws -> Void)?
    /// Whether a read of the history is scheduled, in flight, or waits to be repeated.
    private var isBusy = false

    /// - Parameters:
    ///   - revision: one that the tenant has reached.
    ///   - observer: gets the responses in place of the caller, in order. It may use the stream.
    init(_ context: Context, revision: Int64, observer: ((WatchResponse) throws -> Void)? = nil) {
        self.context = context
        self.observer = observer
        reader = context.tenant.feed(of: context.session.user, revision: revision)
        context.call.onWritable = needsHistory
        context.call.onEnd { [self] _ in
            stream.close()
            reader.remove(self)
        }
        reader.add(self)
    }

    var isWritable: Bool { context.call.isWritable }

    func send(_ response: WatchResponse) {
        guard let observer else { return context.call.send(response) }
        context.tenant.node.flusher.loop.assumeIsolated().execute { [call = context.call] in
            call.attempt { try observer(response) }
        }
    }

    func send(encoded parts: [[UInt8]]) {
        guard observer != nil else { return context.call.send(WatchResponse.self, encoded: parts) }
        context.call.attempt { send(try WatchResponse(serializedBytes: parts.flatMap { $0 })) }
    }

    /// Waits for the end of the turn, because watchers tend to fall behind together.
    func needsHistory() {
        if !exchange(&isBusy, with: true) { context.tenant.node.flusher.add(self) }
    }

    func flushNow() {
        guard let command = stream.nextRead()?.command("EVENTS", context.tenant) else {
            return isBusy = false
        }
        context.session.send(command, on: .bulk) { [self] result in
            switch result {
            case .failure(.denied): stream.denied()
            case .failure(let failure) where failure.code == .unavailable:
                return context.tenant.node.after(Limits.tick, flushNow)
            default: context.resume(with: result) { try stream.receive($1) }
            }
            context.call.attempt { try context.call.hold(bytes: stream.partialBytes) }
            flushNow()
        }
    }
}
