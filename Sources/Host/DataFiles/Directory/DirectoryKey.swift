internal import Bytes
internal import Cryptography
internal import Glibc
internal import UV

/// The random key from which the keys of a directory's files are derived. It is stored in the directory, wrapped by a key of
/// `encryption-key-file` (envelope encryption). So a rotation rewrites two small files, and the old key can be destroyed at once.
///
///     skein-directory-key 1 <fingerprint of the wrapping key> <wrapped key> <CRC-32C of the text before>
///
/// The checksum tells damage from a wrong key. There are two equal files, because nothing can be read without one.
///
/// A directory is encrypted wholly or not at all. A mix would leave old plaintext behind, and make a missing key look like
/// damage.
public struct DirectoryKey: Sendable {
    public static let fileNames = ["directory-key", "directory-key-copy"]
    /// The first bytes of an encrypted snapshot or state copy.
    static let magic = Array("SKEINENC".utf8)

    private let key: [UInt8]

    /// A cipher with salts of its own.
    var cipher: RecordCipher { Self.cipher(key) }

    private static func cipher(_ key: [UInt8]) -> RecordCipher {
        RecordCipher(rootKey: key, seed: secureRandomBytes(Digest.byteCount))
    }

    private struct Wrapped {
        let fingerprint: String
        let bytes: [UInt8]

        init(_ key: [UInt8], by wrapping: [UInt8]) {
            var sealed = ByteBuffer()
            DirectoryKey.cipher(wrapping).append(sealing: key.span, number: 0, to: &sealed)
            fingerprint = KeyFile.fingerprint(of: wrapping)
            bytes = sealed.copyBytes()
        }

        /// Nil if the file is missing or damaged.
        init?(reading path: String) {
            guard let text = try? TextFile.read(path) else { return nil }
            let words = text.split(separator: " ")
            guard words.count == 5, let bytes = [UInt8](hexadecimal: words[3]) else { return nil }
            fingerprint = String(words[2])
            self.bytes = bytes
            guard self.text == text else { return nil }
        }

        var text: String {
            let head = Array("skein-directory-key 1 \(fingerprint) \(bytes.hexadecimal) ".utf8)
            return head.span.text + "\(CRC32C.checksum(head.span))\n"
        }

        func key(_ keys: KeyFile) -> [UInt8]? {
            var key = ByteBuffer()
            for wrapping in keys.keys
            where DirectoryKey.cipher(wrapping).open(bytes.span, number: 0, into: &key) {
                return key.copyBytes()
            }
            return nil
        }
    }

    /// The directory's key; nil if it is not encrypted. An empty directory gets one if there are `keys`. Throws, and changes nothing,
    /// if the keys do not fit the directory: it is encrypted wholly or not at all.
    static func of(_ directory: DataDirectory, _ keys: KeyFile?) throws(NodeStartError)
        -> DirectoryKey?
    {
        func refusal(_ reason: String) -> NodeStartError {
            NodeStartError(reason, in: directory.path)
        }
        let copies = fileNames.compactMap { Wrapped(reading: directory.path(of: $0)) }
        if let first = copies.first {
            guard let keys else {
                throw refusal(
                    "it is encrypted with key \(first.fingerprint): name the file with that key as encryption-key-file"
                )
            }
            guard let key = copies.lazy.compactMap({ $0.key(keys) }).first else {
                let known = keys.keys.map(KeyFile.fingerprint).joined(separator: ", ")
                throw refusal(
                    "wrong key: it is encrypted with key \(first.fingerprint), and the key file has \(known). Nothing was changed"
                )
            }
            return DirectoryKey(key: key)
        }
        let data: [String]
        do {
            data = try directory.names().filter { $0.hasPrefix("wal-") || $0.hasSuffix(".snap") }
        } catch { throw NodeStartError(error) }
        guard !fileNames.contains(where: directory.contains),
            !data.contains(where: { isEncrypted(directory.path(of: $0)) })
        else {
            throw refusal(
                "it is encrypted, and both \(fileNames[0]) and its copy are damaged, unreadable or missing: nothing in it can be read"
            )
        }
        guard let keys else { return nil }
        guard data.isEmpty else {
            throw refusal(
                "it is not encrypted. To encrypt a node, empty its directory and let it join again, or restore a backup"
            )
        }
        let new = DirectoryKey(key: secureRandomBytes(Digest.byteCount))
        do { _ = try new.store(in: directory, keys) } catch { throw NodeStartError(error) }
        return new
    }

    /// Whether these keys unwrap each key file that the directory at `path` has. It takes no lock, so the node may be running.
    public static func opens(_ path: String, with keys: KeyFile) -> Bool {
        fileNames.map { "\(path)/\($0)" }.allSatisfy {
            access($0, F_OK) != 0 && errno == ENOENT || Wrapped(reading: $0)?.key(keys) != nil
        }
    }

    private static func isEncrypted(_ path: String) -> Bool {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        defer { close(descriptor) }
        var start = ByteBuffer()
        return readFully(descriptor, at: 0, count: magic.count, into: &start)
            && start.copyBytes() == magic
    }

    /// Makes both files hold this key, wrapped by the first of `keys`. Returns whether one had to be written.
    public func store(in directory: DataDirectory, _ keys: KeyFile) throws(FileError) -> Bool {
        let wrapped = Wrapped(key, by: keys.keys[0])
        let outdated = Self.fileNames.map(directory.path).filter {
            Wrapped(reading: $0)?.fingerprint != wrapped.fingerprint
        }
        for path in outdated { try TextFile.replace(path, with: Array(wrapped.text.utf8)) }
        return !outdated.isEmpty
    }

    // MARK: Small files

    /// The contents of a file that is written whole, and may be followed by old bytes: magic | u32 length | sealed bytes.
    func sealed(_ plaintext: Span<UInt8>) -> ByteBuffer {
        var file = ByteBuffer(Self.magic)
        file.append(littleEndian: UInt32(plaintext.count + RecordCipher.overhead))
        cipher.append(sealing: plaintext, number: 0, to: &file)
        return file
    }

    /// The reverse. A file that is torn or damaged is returned as it is, for its reader to check.
    func opened(_ file: [UInt8]) -> [UInt8] {
        var reader = ByteReader(
            file.span.extracting(droppingFirst: min(file.count, Self.magic.count)))
        var plaintext = ByteBuffer()
        guard let count = try? reader.read(UInt32.self), reader.remaining >= count else {
            return file
        }
        let start = Self.magic.count + 4
        let isOpen = cipher.open(
            file.span.extracting(start..<start + Int(count)), number: 0, into: &plaintext)
        return isOpen ? plaintext.copyBytes() : file
    }
}
