internal import COpenSSL
internal import Foundation
internal import NIOCore
internal import Protos
internal import RPC
internal import Skein

/// Streams a tenant as the file that `skein etcd restore` reads: the keys of one revision, and the leases.
///
///     [SKEIN-ETCD-SNAPSHOT 1 revision]  [LOAD ...]...  [LEASE ...]...  [END]     RESP arrays; the steps are those of IMPORT
///     zeros up to a multiple of 512 bytes, and the SHA-256 of all that           etcdctl checks for this length
final class SnapshotCall {
    private static let blockBytes = 512
    private static let messageBytesMax = 256 << 10
    private static let digestFailure = Status(.internal, "skein: SHA-256 has failed")

    private let context: Context
    private let digest = EVP_MD_CTX_new()
    private var header: ResponseHeader?
    private var writtenBytes = 0

    private init(_ context: Context) throws {
        self.context = context
        guard digest != nil, EVP_DigestInit_ex(digest, EVP_sha256(), nil) == 1 else {
            throw Self.digestFailure
        }
    }

    deinit { EVP_MD_CTX_free(digest) }

    static func start(_ request: EmptyRequest, _ context: Context) throws {
        let snapshot = try SnapshotCall(context)
        var all = RangeRequest()
        (all.key, all.rangeEnd) = (Data([0]), Data([0]))
        try context.stream(all, each: snapshot.writePairs) { last in
            try snapshot.writePairs(last.header, last.kvs)
            // After the keys, so that a lease of theirs is missing only if it has ended.
            Leases.scan(context, each: snapshot.writeLeases) { _ in try snapshot.finish() }
        }
    }

    private func writePairs(_ header: ResponseHeader, _ pairs: [KeyValue]) throws {
        if exchange(&self.header, with: header) == nil {
            try write(NodeCommand("SKEIN-ETCD-SNAPSHOT", 1, header.revision))
        }
        try write("LOAD", pairs) { pair, step in
            step.add(pair.key)
            step.add(pair.value)
            for number in [pair.createRevision, pair.modRevision, pair.version, pair.lease] {
                step.add(number)
            }
        }
    }

    private func writeLeases(_ leases: [Fields]) throws {
        try write("LEASE", leases) { lease, step in
            step.add(try lease.integer(0))
            step.add(try lease.integer(1))
        }
    }

    private func finish() throws {
        try write(NodeCommand("END"))
        try write(Data(count: (Self.blockBytes - writtenBytes % Self.blockBytes) % Self.blockBytes))
        var sum = [UInt8](repeating: 0, count: 32)
        guard EVP_DigestFinal_ex(digest, &sum, nil) == 1 else { throw Self.digestFailure }
        send(Data(sum))
        context.call.end()
    }

    private func write<Item>(
        _ name: String, _ items: [Item], _ add: (Item, inout NodeCommand) throws -> Void
    ) throws {
        for start in stride(from: 0, to: items.count, by: Limits.itemsMax) {
            var step = NodeCommand(name)
            for item in items[start...].prefix(Limits.itemsMax) { try add(item, &step) }
            try write(step)
        }
    }

    private func write(_ record: NodeCommand) throws {
        var bytes = ByteBuffer()
        record.encode(into: &bytes)
        try write(bytes.withUnsafeReadableBytes { Data($0) })
    }

    private func write(_ bytes: Data) throws {
        guard bytes.withUnsafeBytes({ EVP_DigestUpdate(digest, $0.baseAddress, $0.count) }) == 1
        else { throw Self.digestFailure }
        writtenBytes += bytes.count
        for start in stride(from: 0, to: bytes.count, by: Self.messageBytesMax) {
            send(bytes[start...].prefix(Self.messageBytesMax))
        }
    }

    /// The size is not known in advance, so no response has the remaining bytes.
    private func send(_ blob: Data) {
        var response = SnapshotResponse()
        if let header { response.header = header }
        response.blob = blob
        response.version = Maintenance.version
        context.call.send(response)
    }
}
