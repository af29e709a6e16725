public import Bytes
internal import Cryptography
public import Tiering
internal import UV

/// Encrypts the values of another store with AES-256-GCM, each bound to its id.
///
/// A store does not outlive its process, so the key is random and never written anywhere.
public final class EncryptedStore: ValueStore {
    private let inner: any ValueStore
    private let key = secureRandomBytes(32)
    /// Idle ciphers. There are as many as threads have used at once.
    private let ciphers = Monitor<[RecordCipher]>([])

    public init(_ inner: any ValueStore) { self.inner = inner }

    private func withCipher<Result>(_ body: (RecordCipher) -> Result) -> Result {
        let cipher =
            ciphers.withLock { $0.popLast() }
            ?? RecordCipher(rootKey: key, seed: secureRandomBytes(32))
        defer { ciphers.withLock { $0.append(cipher) } }
        return body(cipher)
    }

    public func put(_ batch: ValueBatch) throws(ValueStoreError) {
        let sealed = ValueBatch(firstID: batch.firstID)
        withCipher { cipher in
            for id in batch.ids {
                batch.withValue(id) { value in
                    sealed.add { cipher.append(sealing: value, number: id, to: &$0) }
                }
            }
        }
        try inner.put(sealed)
    }

    public func get(_ id: ValueID, into bytes: inout ByteBuffer) throws(ValueStoreError) -> Bool {
        var sealed = ByteBuffer()
        guard try inner.get(id, into: &sealed) else { return false }
        var plaintext = ByteBuffer()
        guard withCipher({ $0.open(sealed.readable, number: id, into: &plaintext) }) else {
            throw .failed("value \(id) is damaged")
        }
        bytes.append(plaintext.readable)
        return true
    }

    public func delete(_ ids: [ValueID]) throws(ValueStoreError) { try inner.delete(ids) }

    public func reclaimSpace() throws(ValueStoreError) { try inner.reclaimSpace() }

    public var condition: StoreCondition { inner.condition }
}
