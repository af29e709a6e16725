internal import Bytes
internal import Cryptography
internal import Snapshot

/// Compresses and protects objects, and binds each to its archive and its name.
///
///     archive id | name, with its length | u32 length of the contents | contents | trailer
///
/// The contents are an LZ4 block unless they have the stated length. The trailer is the XXH3 of all before it. In an encrypted
/// archive, all after the name is one record of `RecordCipher` instead. Names are never reused for chunks and bases, so a
/// manifest that names an object has fixed its contents.
public struct Envelope: Equatable, Sendable {
    let archive: [UInt8]
    /// Nil if the archive is not encrypted.
    let key: [UInt8]?

    /// Returns the object to store.
    ///
    /// - Parameter seed: 32 random bytes that are used only once.
    public func seal(_ contents: [UInt8], as name: String, seed: [UInt8]) -> [UInt8] {
        var bytes = header(name)
        let start = bytes.count
        bytes.append(littleEndian: UInt32(clamping: contents.count))
        // Snapshots are compressed already.
        let isBase = name.hasPrefix(ArchiveFolder.bases.rawValue)
        if isBase {
            bytes.append(contents)
        } else if !Compression.compress(contents.span, into: &bytes) {
            bytes.append(contents)
        }
        if let key {
            bytes.append(repeating: 0, count: RecordCipher.overhead)
            RecordCipher(rootKey: key, seed: seed)
                .seal(start..<bytes.count, associated: 0..<start, in: &bytes)
        } else {
            bytes.appendChecksum()
        }
        return bytes.copyBytes()
    }

    /// Returns the contents. Throws unless this is exactly what was sealed under that name.
    public func open(_ object: [UInt8], named name: String) throws(ArchiveError) -> [UInt8] {
        let expected = header(name).copyBytes()
        guard object.starts(with: expected) else {
            throw .damaged("\(name) is damaged, or another object has taken its place")
        }
        do throws(DecodeError) {
            guard let key else {
                let end = try object.checkedCount()
                guard end >= expected.count else { throw .truncated }
                return try Self.expand(object.span.extracting(expected.count..<end))
            }
            var plain = ByteBuffer()
            // Opening does not use the seed.
            let isAuthentic = RecordCipher(rootKey: key, seed: key).open(
                object.span.extracting(expected.count..<object.count), associated: expected.span,
                into: &plain)
            guard isAuthentic else { throw .invalid("tag") }
            return try Self.expand(plain.readable)
        } catch { throw .damaged("\(name) is damaged") }
    }

    private func header(_ name: String) -> ByteBuffer {
        var bytes = ByteBuffer(archive)
        bytes.put(name)
        return bytes
    }

    private static func expand(_ body: Span<UInt8>) throws(DecodeError) -> [UInt8] {
        var reader = ByteReader(body)
        let count = Int(try reader.read(UInt32.self))
        let stored = body.extracting(reader.offset..<body.count)
        if stored.count == count { return stored.copied }
        guard stored.count > 0, stored.count < count, count <= ArchiveLimits.objectBytesMax else {
            throw .invalid("length")
        }
        var contents = ByteBuffer()
        guard Compression.decompress(stored, count: count, into: &contents) else {
            throw .invalid("compression")
        }
        return contents.copyBytes()
    }
}

extension ByteBuffer {
    mutating func appendChecksum() {
        let checksum = XXH3.hash(readable)
        append(littleEndian: checksum)
    }
}

extension [UInt8] {
    /// Verifies what `appendChecksum` wrote, and returns the number of bytes before it.
    func checkedCount() throws(DecodeError) -> Int {
        guard count > 8 else { throw .truncated }
        let stored = suffix(8).reversed().reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
        let actual = XXH3.hash(span.extracting(0..<count - 8))
        guard stored == actual else { throw .invalid("checksum") }
        return count - 8
    }
}
