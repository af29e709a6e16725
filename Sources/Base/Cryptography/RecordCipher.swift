public import Bytes
internal import COpenSSL

/// AES-256-GCM for the records of files, with a key for each file. One thread at a time.
///
///     sealed record: ciphertext | salt, 16 bytes | counter, 8 bytes | tag, 16 bytes
///
/// A file's key is derived from the root key and the file's salt, and the nonce is the counter. Salts come from a random seed that
/// exists only in this object, and the counter never goes back. So no nonce is used twice with a key, whatever happens to the
/// files: a process that overwrites a torn tail, or runs on a copy of a directory, has other salts. Each record repeats its salt,
/// so that it can be read by its position alone.
public final class RecordCipher: @unchecked Sendable {
    private static let saltBytes = 16, counterBytes = 8, tagBytes = 16
    /// What sealing adds to a record.
    public static let overhead = saltBytes + counterBytes + tagBytes

    private let rootKey: [UInt8]
    private let seed: [UInt8]
    private var counter: UInt64 = 0
    private var sealing = Key(), opening = Key()

    private struct Key: ~Copyable {
        private let address: Int
        var salt: [UInt8] = []
        var context: OpaquePointer? { unsafe OpaquePointer(bitPattern: address) }

        init() {
            address = unsafe Int(bitPattern: EVP_CIPHER_CTX_new())
            invariant(address != 0, "no memory for a cipher")
        }

        deinit { unsafe EVP_CIPHER_CTX_free(context) }

        mutating func set(_ salt: [UInt8], _ rootKey: [UInt8], encrypts: Bool) {
            self.salt = salt
            let key = Digest.derive("file key", from: rootKey, salt: salt)
            let status = unsafe EVP_CipherInit_ex(
                context, EVP_aes_256_gcm(), nil, key, nil, encrypts ? 1 : 0)
            invariant(status == 1, "OpenSSL has no AES-GCM")
        }

        /// Transforms `count` bytes in place; the trailer follows them. Returns whether the tag is right.
        func run(
            _ record: UnsafeMutablePointer<UInt8>, count: Int, associated: Span<UInt8>,
            encrypts: Bool
        ) -> Bool {
            // The nonce has 12 bytes: the end of the salt, and the counter.
            let nonce = unsafe record + count + RecordCipher.saltBytes - 4
            let tag = unsafe nonce + 12
            let tagBytes = Int32(RecordCipher.tagBytes)
            var length: Int32 = 0
            guard unsafe EVP_CipherInit_ex(context, nil, nil, nil, nonce, -1) == 1 else {
                return false
            }
            let status = unsafe associated.withUnsafeBufferPointer {
                $0.isEmpty
                    ? 1
                    : unsafe EVP_CipherUpdate(
                        context, nil, &length, $0.baseAddress, Int32($0.count))
            }
            guard status == 1,
                unsafe EVP_CipherUpdate(context, record, &length, record, Int32(count)) == 1
            else { return false }
            if !encrypts,
                unsafe EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_SET_TAG, tagBytes, tag) != 1
            {
                return false
            }
            guard unsafe EVP_CipherFinal_ex(context, tag, &length) == 1 else { return false }
            return unsafe !encrypts
                || EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_GET_TAG, tagBytes, tag) == 1
        }
    }

    /// - Parameters:
    ///   - rootKey: 32 random bytes.
    ///   - seed: 32 random bytes that no other cipher ever gets.
    public init(rootKey: [UInt8], seed: [UInt8]) {
        invariant(
            rootKey.count == Digest.byteCount && seed.count == Digest.byteCount,
            "a key of the wrong length")
        self.rootKey = rootKey
        self.seed = seed
    }

    /// Seals the following records with a new key.
    public func beginFile() { sealing.salt = [] }

    /// Encrypts a record in place.
    ///
    /// - Parameters:
    ///   - record: the plaintext's place in `bytes`, with `overhead` more bytes for the trailer.
    ///   - associated: the place of bytes that are authenticated with it, and stay readable.
    public func seal(_ record: Range<Int>, associated: Range<Int>, in bytes: inout ByteBuffer) {
        let count = record.count - Self.overhead
        invariant(
            count >= 0 && count <= Int32.max && record.upperBound <= bytes.count,
            "a record without space for its tag")
        counter += 1
        if sealing.salt.isEmpty {
            sealing.set(
                Array(Digest.derive("salt \(counter)", from: seed).prefix(Self.saltBytes)), rootKey,
                encrypts: true)
        }
        let trailer = record.lowerBound + count
        bytes.overwrite(littleEndian: counter, at: trailer + Self.saltBytes)
        let start = unsafe UnsafeMutablePointer(mutating: bytes.unsafeReadable.baseAddress!)
        unsafe (start + trailer).update(from: sealing.salt, count: Self.saltBytes)
        let isDone = unsafe sealing.run(
            start + record.lowerBound, count: count,
            associated: bytes.readable.extracting(associated), encrypts: true)
        invariant(isDone, "OpenSSL cannot encrypt")
    }

    /// Appends `plaintext`, sealed together with `number`, which is not stored.
    public func append(sealing plaintext: Span<UInt8>, number: UInt64, to bytes: inout ByteBuffer) {
        let start = bytes.count
        bytes.append(plaintext)
        bytes.append(repeating: 0, count: Self.overhead)
        let end = bytes.count
        bytes.append(littleEndian: number)
        seal(start..<end, associated: end..<bytes.count, in: &bytes)
        bytes.truncate(to: end)
    }

    /// Replaces the contents of `plaintext` by those of a sealed record. Returns false, and leaves it empty, unless the record and
    /// `associated` are what was sealed with this root key.
    public func open(
        _ record: Span<UInt8>, associated: Span<UInt8>, into plaintext: inout ByteBuffer
    ) -> Bool {
        plaintext.removeAll()
        let count = record.count - Self.overhead
        guard count >= 0, count <= Int32.max else { return false }
        let salt = record.extracting(count..<count + Self.saltBytes).copied
        if salt != opening.salt { opening.set(salt, rootKey, encrypts: false) }
        plaintext.append(record)
        let start = unsafe UnsafeMutablePointer(mutating: plaintext.unsafeReadable.baseAddress!)
        let isAuthentic = unsafe opening.run(
            start, count: count, associated: associated, encrypts: false)
        plaintext.truncate(to: isAuthentic ? count : 0)
        return isAuthentic
    }

    /// Opens what `append(sealing:number:to:)` wrote.
    public func open(_ record: Span<UInt8>, number: UInt64, into plaintext: inout ByteBuffer)
        -> Bool
    {
        var associated = ByteBuffer()
        associated.append(littleEndian: number)
        return open(record, associated: associated.readable, into: &plaintext)
    }
}
