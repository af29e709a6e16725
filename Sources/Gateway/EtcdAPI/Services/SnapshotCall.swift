internal import COpenSSL
internal import Foundation
internal import NIOCore
internal import Protos
internal import RPC
internal import Skein

/// Streams a tenant as the file that `skein etcd restore` reads. The node supplies the records from a copy that it keeps for
/// the call, so neither a lost quorum nor a compaction interrupts it.
///
/// Zeros up to a multiple of 512 bytes follow them, and the SHA-256 of all that: etcdctl checks for this length.
final class SnapshotCall {
    private static let blockBytes = 512
    private static let messageBytesMax = 256 << 10
    private static let digestFailure = Status(.internal, "skein: SHA-256 has failed")

    private let context: Context
    private let digest = EVP_MD_CTX_new()
    private let id = Int64.random(in: 1 ... .max)
    /// The node that has the copy, and the copy's revision. Before the first piece, 0 and the lowest revision that will do.
    private var node: Int64 = 0, revision: Int64 = 0
    private var progressAt = NIODeadline.now()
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
        context.call.onEnd { _ in snapshot.release() }
        guard context.tenant.leader != 0 else { return snapshot.requestPiece() }
        // While there is a quorum, the snapshot has all acknowledged writes. This also checks and audits the permission.
        let check = context.tenant.command("READ", 0, 0, 1, "RANGE", Key([0]), Key([0]), 0, 1, "kn")
        context.session.send(check, on: .bulk) { result in
            if case .failure(let failure) = result, failure.code == .unavailable {
                return snapshot.requestPiece()
            }
            context.resume(with: result) { header, _ in
                snapshot.revision = header.revision
                snapshot.requestPiece()
            }
        }
    }

    private func command(offset: Int) -> NodeCommand {
        context.tenant.command("SNAPSHOT", id, node, revision, offset)
    }

    private func requestPiece() {
        guard !context.call.hasEnded else { return }
        context.session.send(command(offset: writtenBytes), on: .bulk) { [self] result in
            if case .failure(let failure) = result, failure.code == .unavailable,
                .now() - progressAt < (node == 0 ? Limits.probeTimeout : Limits.snapshotTimeout)
            {
                return context.tenant.node.after(Limits.tick, requestPiece)
            }
            node = (try? Fields(result.get()).integer(0)) ?? node
            guard !context.call.hasEnded else { return release() }
            context.call.attempt { try receive(Fields(result.get())) }
        }
    }

    private func receive(_ piece: Fields) throws {
        revision = try piece.integer(1)
        let bytes = try piece.bytes(2)
        guard !bytes.isEmpty else { return try finish() }
        try write(Data(bytes))
        try context.whenWritable { [self] in
            progressAt = .now()
            requestPiece()
        }
    }

    /// If this fails, the node drops the copy after a minute.
    private func release() {
        if node != 0 { context.session.send(command(offset: -1), on: .bulk) { _ in } }
    }

    private func finish() throws {
        try write(Data(count: (Self.blockBytes - writtenBytes % Self.blockBytes) % Self.blockBytes))
        var sum = [UInt8](repeating: 0, count: 32)
        guard EVP_DigestFinal_ex(digest, &sum, nil) == 1 else { throw Self.digestFailure }
        send(Data(sum))
        context.call.end()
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
        response.header = context.tenant.localHeader
        response.header.revision = revision
        response.blob = blob
        response.version = Maintenance.version
        context.call.send(response)
    }
}
