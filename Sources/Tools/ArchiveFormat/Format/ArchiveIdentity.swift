internal import Bytes
public import Cluster
internal import Cryptography

/// The one object of an archive that is never encrypted.
///
///     "skein-archive" | format | id | cluster | architecture | wrapped keys | XXH3 of all before
public struct ArchiveIdentity: Equatable, Sendable {
    private static let title = "skein-archive"
    private static let format = 1

    #if arch(x86_64)
    /// This machine's CPU architecture. Entries are commands, and those on `long double` numbers give other results elsewhere.
    public static let architecture = "x86_64"
    #else
    /// This machine's CPU architecture.
    public static let architecture = "aarch64"
    #endif

    /// Random.
    private var id: [UInt8]
    /// The id of the only cluster that may write here, in hexadecimal.
    public private(set) var cluster: String
    /// The CPU architecture of the first archiver.
    public private(set) var architecture: String
    /// The archive's key, sealed with each of the operator's keys.
    private var wrappedKeys: [[UInt8]] = []

    public var isEncrypted: Bool { !wrappedKeys.isEmpty }

    /// A new identity, for an encrypted archive unless `keys` is empty.
    ///
    /// - Parameter seed: 32 secret random bytes that are used only once.
    public init(of map: ClusterMap, keys: [[UInt8]], seed: [UInt8]) {
        id = Array(Digest.derive("archive id", from: seed).prefix(16))
        cluster = Self.cluster(of: map)
        architecture = Self.architecture
        wrap(Digest.derive("archive key", from: seed), with: keys, seed: seed)
    }

    /// Throws unless the archive belongs to that cluster.
    public func check(owner map: ClusterMap) throws(ArchiveError) {
        guard cluster == Self.cluster(of: map) else {
            throw .refused(
                "the archive belongs to another cluster, \(cluster); set archive-url to an empty place"
            )
        }
    }

    private static func cluster(of map: ClusterMap) -> String {
        IntegerText.hexadecimal(map.clusterID.high) + IntegerText.hexadecimal(map.clusterID.low)
    }

    /// Whether both are of the same archive, perhaps with different keys.
    public func isSameArchive(as other: ArchiveIdentity) -> Bool { id == other.id }

    /// Throws unless one of the operator's keys opens the archive, or there are none and it is not encrypted.
    public func envelope(keys: [[UInt8]]) throws(ArchiveError) -> Envelope {
        // Only the key proves who wrote the archive.
        guard isEncrypted || keys.isEmpty else {
            throw .refused(
                "the archive is not encrypted, although a key was given, so anybody with access to the storage may have written it. If that is intended, leave out the key, or set archive-key-file none"
            )
        }
        let key = keys.compactMap(unwrap).first
        guard key != nil || !isEncrypted else {
            throw .refused(
                keys.isEmpty
                    ? "the archive is encrypted, and no key file was given"
                    : "the archive is encrypted with a key that the key file does not have")
        }
        return Envelope(archive: id, key: key)
    }

    /// The identity that all of `keys` open; nil if that is this one, or if the archive is not encrypted.
    ///
    /// - Parameter dropsOthers: whether all other keys must cease to open it.
    public func rewrapping(
        _ envelope: Envelope, with keys: [[UInt8]], dropsOthers: Bool, seed: [UInt8]
    ) -> ArchiveIdentity? {
        guard let key = envelope.key, !keys.isEmpty else { return nil }
        var identity = self
        if dropsOthers, keys.compactMap(unwrap).count < wrappedKeys.count {
            identity.wrappedKeys = []
        }
        identity.wrap(key, with: keys.filter { identity.unwrap(with: $0) == nil }, seed: seed)
        invariant(
            keys.allSatisfy { identity.unwrap(with: $0) == key },
            "a rewrapped archive does not open")
        return identity == self ? nil : identity
    }

    private mutating func wrap(_ archiveKey: [UInt8], with keys: [[UInt8]], seed: [UInt8]) {
        for key in keys {
            var bytes = ByteBuffer()
            cipher(key, seed: seed).append(sealing: archiveKey.span, number: 0, to: &bytes)
            wrappedKeys.append(bytes.copyBytes())
        }
    }

    private func unwrap(with key: [UInt8]) -> [UInt8]? {
        var plain = ByteBuffer()
        for wrapped in wrappedKeys where wrapped.count == Digest.byteCount + RecordCipher.overhead {
            if cipher(key, seed: key).open(wrapped.span, number: 0, into: &plain) {
                return plain.copyBytes()
            }
        }
        return nil
    }

    private func cipher(_ key: [UInt8], seed: [UInt8]) -> RecordCipher {
        RecordCipher(
            rootKey: Digest.derive("archive of \(cluster)", from: key, salt: id), seed: seed)
    }

    /// The object to store.
    public var encoded: [UInt8] {
        var bytes = ByteBuffer()
        bytes.put(Self.title, Self.format, id, cluster, architecture, wrappedKeys)
        bytes.appendChecksum()
        return bytes.copyBytes()
    }

    /// Throws if the object is damaged, or of a newer format.
    public init(decoding object: [UInt8]) throws(ArchiveError) {
        let identity: ArchiveIdentity?
        do throws(DecodeError) {
            _ = try object.checkedCount()
            var reader = ByteReader(object.span)
            identity = try ArchiveIdentity(from: &reader)
        } catch { throw .damaged("\(ArchiveFolder.identity) is damaged") }
        guard let identity else {
            throw .refused("the archive was written by a newer version of Skein")
        }
        self = identity
    }

    private init?(from reader: inout ByteReader) throws(DecodeError) {
        guard try String.unpack(from: &reader) == Self.title else { throw .invalid("title") }
        guard try Int.unpack(from: &reader) == Self.format else { return nil }
        id = try reader.field()
        cluster = try reader.field()
        architecture = try reader.field()
        wrappedKeys = try reader.field()
    }
}
