import Bytes
import Cluster
import JSONStore
import Slots
import Store

/// A keyspace with one document, under the empty key.
final class DocumentReplica {
    var keyspace = Keyspace(
        ranges: [.all], hash: SipHash(key0: 1, key1: 2), limits: EncodingLimits())

    init(_ value: ModelValue) {
        keyspace.register(Extensions(valueTypes: [StoredJSON.self]))
        keyspace.set(Span(), in: 0, to: value.withNode { JSONDocument(copying: $0) })
    }

    var handle: KeyHandle { keyspace.locate(Span(), in: 0)! }
    var document: JSONDocument { keyspace.json(handle) }
    var value: ModelValue { ModelValue(document.root) }
    var memoryBytes: Int { keyspace.bytes(of: handle) }

    var hash: UInt64 {
        keyspace.checkInvariants()
        return keyspace.stateHash()
    }

    /// Calls `meanwhile` when the image has begun.
    func image(meanwhile: () -> Void = {}) -> [UInt8] {
        var bytes = ByteBuffer()
        keyspace.beginImage()
        meanwhile()
        while !keyspace.continueImage(into: &bytes, budget: 4096) {}
        return bytes.copyBytes()
    }

    func load(_ image: [UInt8]) throws {
        keyspace.reset()
        var loader = KeyspaceLoader()
        _ = try loader.load(image.span, into: &keyspace)
        guard loader.isComplete else { throw DecodeError.invalid("end") }
    }

    func defragment() {
        var pass = Defragmentation(holeBytes: 1 << 30, liveBytes: 1, salt: 1)
        while !keyspace.defragment(&pass, budget: 100) {}
        while !pass.isReleased { _ = pass.release(budget: 1000) }
    }
}
