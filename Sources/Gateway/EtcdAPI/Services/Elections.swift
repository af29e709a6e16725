internal import Foundation
internal import Protos
internal import RPC
internal import SwiftProtobuf

/// The Lock service.
enum Locks {
    static func lock(_ request: ContendRequest, _ context: Context) throws {
        try Contender(context) { won in
            context.call.reply(
                LockResponse.with { ($0.header, $0.key) = (won.confirmed, won.place.key) })
        }.contend(for: request.name, lease: request.lease, value: nil)
    }

    static func unlock(_ request: UnlockRequest, _ context: Context) throws {
        try context.execute(TxnRequest(.requestDeleteRange(.with { $0.key = request.key }))) {
            context.reply(only: $0.header)
        }
    }
}

/// The Election service.
enum Elections {
    private static let missingLeader = Status(.unknown, #""leader" field must be provided"#)

    static func campaign(_ request: ContendRequest, _ context: Context) throws {
        try Contender(context) { won in
            context.call.reply(
                CampaignResponse.with { ($0.header, $0.leader) = (won.arrived, won.place) })
        }.contend(for: request.name, lease: request.lease, value: request.value)
    }

    static func proclaim(_ request: IncumbentRequest, _ context: Context) throws {
        guard request.hasLeader else { throw missingLeader }
        try context.execute(
            TxnRequest(if: request.leader.isCurrent, request.leader.put(request.value))
        ) {
            guard $0.succeeded else { throw Status(.unknown, "election: not leader") }
            context.reply(only: $0.header)
        }
    }

    static func resign(_ request: IncumbentRequest, _ context: Context) throws {
        guard request.hasLeader else { throw missingLeader }
        try context.execute(request.leader.removal) { context.reply(only: $0.header) }
    }

    static func leader(_ request: LeaderRequest, _ context: Context) throws {
        try context.execute(TxnRequest(.requestRange(RangeRequest(queueOf: request.name, .ascend))))
        { result in
            guard let pair = result.responses[0].responseRange.kvs.first else {
                throw Status(.unknown, "election: no leader")
            }
            context.call.reply(LeaderResponse.with { ($0.header, $0.kv) = (result.header, pair) })
        }
    }

    /// Sends the leader's pair, and then each new leader and each proclamation.
    static func observe(_ request: LeaderRequest, _ context: Context) throws {
        let queue = RangeRequest(queueOf: request.name, .ascend)
        let changes = WatchCreateRequest.with {
            ($0.key, $0.rangeEnd) = (queue.key, queue.rangeEnd)
        }
        let observer = KeyObserver(context)
        var leader: KeyValue?
        func announce(_ pair: KeyValue?, at revision: Int64) {
            guard exchange(&leader, with: pair) != pair, let pair else { return }
            context.call.send(
                LeaderResponse.with {
                    ($0.header, $0.kv) = (context.tenant.header(revision: revision), pair)
                })
        }
        func staysLeader(_ event: WatchEvent) -> Bool {
            guard leader == nil || leader?.key == event.kv.key else { return true }
            if event.type == .put { announce(event.kv, at: event.kv.modRevision) }
            return event.type == .put
        }
        func follow() throws {
            try context.execute(TxnRequest(.requestRange(queue))) { result in
                announce(result.responses[0].responseRange.kvs.first, at: result.header.revision)
                try observer.watch(
                    [changes], after: result.header.revision, while: staysLeader, then: follow)
            }
        }
        try follow()
    }
}
