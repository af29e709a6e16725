internal import Foundation
internal import Protos
internal import RPC
internal import Skein
internal import SwiftProtobuf

extension Context {
    /// Checks and executes a transaction. Every read and write of keys is one.
    func execute(
        _ transaction: TxnRequest, restarts: Int = 0,
        then next: @escaping (TxnResponse) throws -> Void
    )
        throws
    {
        try submit(transaction) { result, lane in
            resume(with: result) { header, reply in
                let builder = ResponseBuilder()
                var response = try builder.response(to: transaction, reply.array(2))
                response.header = header
                try builder.complete(response, self, on: lane) { whole in
                    if let whole { return try next(whole) }
                    // Clients do not expect the current revision to be compacted.
                    guard restarts < Limits.restartsMax,
                        try TransactionShape(checking: transaction).isReadOnly
                    else { throw Status.compacted }
                    try execute(transaction, restarts: restarts + 1, then: next)
                }
            }
        }
    }

    /// Checks a transaction, and sends it as the weakest command that can execute it.
    ///
    /// - Parameter completion: gets the reply, and the lane for further slices. It runs even if the call has ended.
    func submit(
        _ transaction: TxnRequest,
        _ completion: @escaping (Result<Reply, Status>, Session.Lane) -> Void
    ) throws {
        let shape = try TransactionShape(checking: transaction)
        var command = tenant.command(
            shape.isReadOnly ? "READ" : shape.puts > 0 ? "WRITE" : "DELETE")
        command.add(transaction)
        // RESP is the longer encoding, so few requests have to be measured.
        if !shape.isReadOnly, command.bytes > Limits.writeBytesMax,
            try (transaction.serializedBytes() as [UInt8]).count > Limits.writeBytesMax
        {
            throw Status.tooLarge
        }
        if shape.namesLease {
            let claim = { [tenant, command] (rights: Rights) in
                guard rights.writable.ranges != [.all] else { return command }
                var restricted = tenant.command("WRITE")
                restricted.add(within: rights.writable)
                restricted.add(transaction)
                return restricted
            }
            session.send(on: .write, claiming: claim) { completion($0, .bulk) }
        } else if shape.isSerializable, !shape.readsHistory || tenant.leader == 0 {
            readLocally(command, completion)
        } else {
            session.send(command, on: shape.isReadOnly ? .read : .write) { completion($0, .bulk) }
        }
    }

    /// An etcd member's serializable reads see all that it has acknowledged. This node's replica may be behind that, and then the
    /// leader is asked, if there is one. It also is for a user who may not choose a consistency.
    func readLocally(
        _ command: NodeCommand,
        _ completion: @escaping (Result<Reply, Status>, Session.Lane) -> Void
    ) {
        guard session.mayReadStale else {
            return session.send(command, on: .read) { completion($0, .bulk) }
        }
        let acknowledged = tenant.revision
        session.send(command, on: .stale) { result in
            let isBehind = (try? Fields(result.get()).integer(0)).map { $0 < acknowledged } ?? false
            guard isBehind && tenant.leader != 0 || !session.mayReadStale else {
                return completion(result, .stale)
            }
            session.send(command, on: .read) { completion($0, .bulk) }
        }
    }
}

/// Turns a transaction's result into its response, and reads the rest of the ranges that came in slices.
private final class ResponseBuilder {
    /// A path has the operation's index at each depth.
    private var unfinished: [(path: [Int], scan: RangeScan)] = []
    private var finishedBytes = 0

    func response(to transaction: TxnRequest, _ result: Fields, path: [Int] = []) throws
        -> TxnResponse
    {
        var response = TxnResponse()
        response.header = ResponseHeader()
        response.succeeded = try result.integer(0) != 0
        let results = try result.array(1)
        let branch = response.succeeded ? transaction.success : transaction.failure
        response.responses = try branch.indices.map {
            try self.response(to: branch[$0], results.array($0), index: $0, under: path)
        }
        return response
    }

    private func response(to operation: RequestOp, _ result: Fields, index: Int, under path: [Int])
        throws -> ResponseOp
    {
        var outcome = ResponseOp()
        switch operation.request {
        case .requestRange(let range):
            var scan = try RangeScan(range, result)
            if scan.isComplete {
                outcome.responseRange = scan.finish()
            } else {
                unfinished.append((path + [index], scan))
            }
        case .requestPut: outcome.responsePut = try PutResponse(result)
        case .requestDeleteRange:
            outcome.responseDeleteRange = try .with {
                $0.header.revision = try result.integer(0)
                $0.deleted = try result.integer(1)
                $0.prevKvs = try result.rows(2).map { try KeyValue($0) }
            }
        case .requestTxn(let nested):
            outcome.responseTxn = try response(to: nested, result, path: path + [index])
        case nil: break
        }
        return outcome
    }

    /// - Parameter next: gets nil if a compaction has passed the revision of the slices.
    func complete(
        _ response: TxnResponse, _ context: Context, on lane: Session.Lane,
        then next: @escaping (TxnResponse?) throws -> Void
    ) throws {
        guard let last = unfinished.indices.last else { return try next(response) }
        try context.call.hold(bytes: finishedBytes + unfinished[last].scan.bytes)
        context.session.send(unfinished[last].scan.command(context.tenant), on: lane) {
            [self] result in
            context.call.attempt {
                if case .failure(.compacted) = result { return try next(nil) }
                var response = response
                try unfinished[last].scan.add(reply: context.tenant.read(result).fields)
                if unfinished[last].scan.isComplete {
                    var (path, scan) = unfinished.removeLast()
                    finishedBytes += scan.bytes
                    response.set(scan.finish(), at: path[...])
                }
                try complete(response, context, on: lane, then: next)
            }
        }
    }
}

extension TxnResponse {
    fileprivate mutating func set(_ range: RangeResponse, at path: ArraySlice<Int>) {
        let index = path[path.startIndex]
        if path.count == 1 {
            responses[index].responseRange = range
        } else {
            responses[index].responseTxn.set(range, at: path.dropFirst())
        }
    }
}

extension TxnRequest {
    /// Executes these operations, if there is no condition or it holds.
    init(if condition: Compare? = nil, _ operations: RequestOp.OneOf_Request...) {
        self.init()
        if let condition { compare = [condition] }
        success = operations.map { request in
            var operation = RequestOp()
            operation.request = request
            return operation
        }
    }
}
