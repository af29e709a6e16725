internal import Bytes
internal import Cryptography
internal import Glibc

/// The file `history`, which lets a node's events and coarse metrics survive a restart. One thread at a time.
///
///     batch  = u32 length | u32 CRC-32C of the body | body, sealed if the directory is encrypted
///     body   = record ..., each with its length first
///
/// Nothing depends on the file: appends are not synced, and damage costs a batch, or if it hits a length, all from there on.
public struct HistoryFile: Sendable {
    static let name = "history"

    private static let batchRecordsMax = 50

    private let path: String
    private let cipher: RecordCipher?

    public init(in directory: DataDirectory) {
        path = directory.path(of: Self.name)
        cipher = directory.key?.cipher
    }

    /// The records that are intact, and the size of the file; nil if it must be replaced before more is appended.
    public func read() -> (records: [String], bytes: Int?) {
        let file: [UInt8]
        do { file = try TextFile.bytes(path) } catch {
            return ([], error.errno == ENOENT ? 0 : nil)
        }
        var records: [String] = []
        var isIntact = true
        var reader = ByteReader(file.span)
        do throws(DecodeError) {
            while reader.remaining > 0 {
                let length = try reader.read(UInt32.self)
                let checksum = try reader.read(UInt32.self)
                let body = try reader.readBytes(Int(length))
                if CRC32C.checksum(body) == checksum {
                    records += try self.records(in: body)
                } else {
                    isIntact = false
                }
            }
        } catch { return (records, nil) }
        return (records, isIntact ? file.count : nil)
    }

    private func records(in body: Span<UInt8>) throws(DecodeError) -> [String] {
        var plaintext = ByteBuffer()
        if let cipher {
            guard cipher.open(body, number: 0, into: &plaintext) else { throw .invalid("key") }
        } else {
            plaintext.append(body)
        }
        let bytes = plaintext.copyBytes()
        var records: [String] = []
        var reader = ByteReader(bytes.span)
        while reader.remaining > 0 { records.append(try reader.readLengthPrefixed().text) }
        return records
    }

    private func batches(of records: [String]) -> [UInt8] {
        stride(from: 0, to: records.count, by: Self.batchRecordsMax).flatMap {
            batch(of: records[$0...].prefix(Self.batchRecordsMax))
        }
    }

    private func batch(of records: ArraySlice<String>) -> [UInt8] {
        var body = ByteBuffer()
        for record in records {
            let bytes = Array(record.utf8)
            body.append(lengthPrefixed: bytes.span)
        }
        if let cipher {
            var sealed = ByteBuffer()
            cipher.append(sealing: body.readable, number: 0, to: &sealed)
            body = sealed
        }
        var head = ByteBuffer()
        head.append(littleEndian: UInt32(body.count))
        head.append(littleEndian: CRC32C.checksum(body.readable))
        return head.copyBytes() + body.copyBytes()
    }

    /// Returns the bytes that the file has grown by. After an error it must be replaced.
    public func append(_ records: [String]) throws(FileError) -> Int {
        let descriptor = open(path, O_WRONLY | O_CREAT | O_APPEND | O_NONBLOCK | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw currentError("open", path) }
        defer { close(descriptor) }
        let bytes = batches(of: records)
        errno = ENOSPC
        guard write(descriptor, bytes, bytes.count) == bytes.count else {
            throw currentError("write", path)
        }
        return bytes.count
    }

    /// Replaces the file atomically.
    public func replace(with records: [String]) throws(FileError) {
        try TextFile.replace(path, with: batches(of: records))
    }
}
