internal import Foundation
internal import NIOCore
internal import Protos
internal import RPC
internal import Skein
internal import SwiftProtobuf

/// The KV service.
enum KV {
    static func range(_ request: RangeRequest, _ context: Context) throws {
        try context.execute(TxnRequest(.requestRange(request))) { result in
            var response = result.responses[0].responseRange
            response.header = result.header
            context.call.reply(response)
        }
    }

    static func put(_ request: PutRequest, _ context: Context) throws {
        try context.submit(TxnRequest(.requestPut(request))) { result, _ in
            if request.lease != 0, case .failure(.keyNotFound) = result {
                // If the lease is missing too, etcd reports that here, but the key in a transaction.
                return context.send(context.tenant.command("TTL", request.lease, ""), on: .read) {
                    _, reply in
                    throw try reply.integer(3) == 0 ? Status.leaseNotFound : .keyNotFound
                }
            }
            context.resume(with: result) { header, reply in
                var response = try PutResponse(reply.firstResult())
                response.header = header
                context.call.reply(response)
            }
        }
    }

    static func delete(_ request: DeleteRangeRequest, _ context: Context) throws {
        try context.execute(TxnRequest(.requestDeleteRange(request))) { result in
            var response = result.responses[0].responseDeleteRange
            response.header = result.header
            context.call.reply(response)
        }
    }

    static func transaction(_ request: TxnRequest, _ context: Context) throws {
        try context.execute(request) { context.call.reply($0) }
    }

    static func rangeStream(_ request: RangeRequest, _ context: Context) throws {
        guard request.isPlain else {
            throw Status(.unimplemented, "skein: RangeStream neither sorts nor filters; use Range")
        }
        try context.stream(request) { _, pairs in
            if !pairs.isEmpty {
                context.call.send(RangeStreamResponse.with { $0.rangeResponse.kvs = pairs })
            }
        } last: { response in
            context.call.reply(RangeStreamResponse.with { $0.rangeResponse = response })
        }
    }

    static func compact(_ request: CompactionRequest, _ context: Context) {
        context.send(context.tenant.command("COMPACT", request.revision), on: .write) { header, _ in
            if request.physical { awaitReclamation(context) } else { context.reply(only: header) }
        }
    }

    private static func awaitReclamation(_ context: Context) {
        context.send(context.tenant.command("STATUS"), on: .read) { header, reply in
            guard try reply.array(2).integer(named: "reclaiming") != 0 else {
                return context.reply(only: header)
            }
            context.tenant.node.after(Limits.retryPause) { awaitReclamation(context) }
        }
    }
}

extension Context {
    /// Reads a range that `isPlain` slice by slice, as fast as the caller reads. `last` gets the last slice, with the count.
    func stream(
        _ request: RangeRequest, each: @escaping (ResponseHeader, [KeyValue]) throws -> Void,
        last: @escaping (RangeResponse) throws -> Void
    ) throws {
        func proceed(_ scan: RangeScan, _ header: ResponseHeader, _ lane: Session.Lane) throws {
            var scan = scan
            guard !scan.isComplete else {
                var response = scan.finish()
                response.header = header
                return try last(response)
            }
            try each(header, scan.takePairs())
            try whenWritable {
                send(scan.command(tenant), on: lane) { _, reply in
                    try scan.add(reply: reply)
                    try proceed(scan, header, lane)
                }
            }
        }
        try submit(TxnRequest(.requestRange(request))) { result, lane in
            resume(with: result) {
                try proceed(RangeScan(request, $1.firstResult()), $0, lane)
            }
        }
    }
}
