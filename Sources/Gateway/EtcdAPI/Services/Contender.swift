internal import Foundation
internal import Protos
internal import RPC
internal import Skein
internal import SwiftProtobuf

/// A caller in the queue of a lock or an election.
///
/// Its key is `name/<lease in hexadecimal>`, and the oldest key under `name/` wins. etcd's Go clients do the same by themselves,
/// so both kinds of contender can share a queue.
final class Contender {
    /// The headers are those of its arrival in the queue, and of the read that has found it in front.
    typealias Victory = (place: LeaderKey, arrived: ResponseHeader, confirmed: ResponseHeader)

    /// For a request without a lease.
    private static let defaultLeaseSeconds = 60

    private let context: Context
    private let won: (Victory) -> Void
    private let observer: KeyObserver
    private var place = LeaderKey()
    private var arrived = ResponseHeader()
    /// A repeated call by the holder must not give the lock away when it is canceled.
    private var mayWithdraw = false

    init(_ context: Context, won: @escaping (Victory) -> Void) {
        self.context = context
        self.won = won
        observer = KeyObserver(context)
    }

    /// - Parameter value: nil leaves that of an existing key alone.
    func contend(for name: Data, lease: Int64, value: Data?) throws {
        guard lease != 0 else {
            return context.send(
                context.tenant.command("GRANT", 0, Self.defaultLeaseSeconds), on: .write
            ) {
                try self.contend(for: name, lease: $1.integer(2), value: value)
            }
        }
        place.name = name
        place.key = name + Data("/\(String(lease, radix: 16))".utf8)
        place.lease = lease
        context.session.keep(for: context.call)
        // After another failure the client tries again, perhaps elsewhere, and a late withdrawal could undo that.
        context.call.onEnd { [self] in
            if $0?.code == .canceled || $0?.code == .deadlineExceeded { withdraw() }
        }
        try context.submit(TxnRequest(if: place.isCurrent, place.put(value ?? Data()))) {
            [self] result, _ in
            if let (header, reply) = try? context.tenant.read(result),
                (try? reply.array(2).integer(0)) == 1
            {
                place.rev = header.revision
                mayWithdraw = true
                if context.call.hasEnded { withdraw() }
            }
            // etcd's Lock and Election services lose this error's code.
            let outcome = result.mapError {
                $0 == .leaseNotFound ? Status(.unknown, $0.message) : $0
            }
            context.resume(with: outcome) { header, _ in
                arrived = header
                try check(value: value)
            }
        }
    }

    /// Reads its own key and its predecessor's together, so that it cannot win after its lease has expired.
    private func check(value: Data? = nil) throws {
        var queue = RangeRequest(queueOf: place.name, .descend)
        queue.keysOnly = true
        queue.maxCreateRevision = place.rev - 1
        let own = RangeRequest.with { $0.key = place.key }
        try context.execute(TxnRequest(.requestRange(own), .requestRange(queue))) { [self] result in
            guard let pair = result.responses[0].responseRange.kvs.first,
                place.rev == 0 || pair.createRevision == place.rev
            else { throw Status(.unknown, "mutex: session is expired") }
            guard place.rev != 0 else { return try adopt(pair, value: value) }
            guard let predecessor = result.responses[1].responseRange.kvs.first else {
                return won((place, arrived, result.header))
            }
            mayWithdraw = true
            let deletions = [predecessor.key, place.key].map { key in
                WatchCreateRequest.with { ($0.key, $0.filters) = (key, [.noput]) }
            }
            try observer.watch(deletions, after: result.header.revision, while: { _ in false }) {
                try self.check()
            }
        }
    }

    /// Takes the place that an earlier call with this lease has left.
    private func adopt(_ pair: KeyValue, value: Data?) throws {
        place.rev = pair.createRevision
        guard let value, value != pair.value else { return try check() }
        try context.execute(TxnRequest(if: place.isCurrent, place.put(value))) { _ in
            try self.check()
        }
    }

    /// If this fails, the key ends with its lease.
    private func withdraw() {
        if exchange(&mayWithdraw, with: false) { try? context.submit(place.removal) { _, _ in } }
    }
}

extension LeaderKey {
    /// Holds while the key is the one that was created at `rev`; with 0, while there is none.
    var isCurrent: Compare {
        .with { ($0.key, $0.target, $0.createRevision) = (key, .create, rev) }
    }

    var removal: TxnRequest {
        TxnRequest(if: isCurrent, .requestDeleteRange(.with { $0.key = key }))
    }

    func put(_ value: Data) -> RequestOp.OneOf_Request {
        .requestPut(.with { ($0.key, $0.value, $0.lease) = (key, value, lease) })
    }
}

extension RangeRequest {
    /// The oldest or the newest contender.
    init(queueOf name: Data, _ order: SortOrder) {
        self.init()
        key = name + [UInt8(ascii: "/")]
        rangeEnd = name + [UInt8(ascii: "/") + 1]
        sortTarget = .create
        sortOrder = order
        limit = 1
    }
}
