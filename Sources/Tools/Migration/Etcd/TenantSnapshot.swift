import Cryptography
import Glibc
import RESP
internal import Tenants
internal import ToolSupport

/// A verified file of `etcdctl snapshot save`. Its records are RESP arrays of bulk strings:
///
///     SKEIN-ETCD-SNAPSHOT 1 revision
///     LOAD ... and LEASE ...            any number, as the steps of SKEIN.ETCD IMPORT
///     END
///
/// Zeros follow up to a multiple of 512 bytes, and then the SHA-256 of all that.
public struct TenantSnapshot {
    /// Far more than the front end writes into one record.
    private static let recordBytesMax = 64 << 20

    private let path: String
    private let file: MappedFile
    /// The tenant's revision when it was saved.
    public private(set) var revision = 0

    /// Reads the whole file, and throws unless it is sound.
    public init(path: String) throws {
        self.path = path
        file = try MappedFile(path: path)
        let isIntact = file.withBytes { bytes in
            bytes.count % 512 == Digest.byteCount
                && Digest.sha256(of: bytes.extracting(droppingLast: Digest.byteCount))
                    == bytes.extracting(last: Digest.byteCount).withUnsafeBytes { Array($0) }
        }
        guard isIntact else {
            throw refusal("is damaged, or is not a snapshot: its checksum is wrong")
        }
        revision = try forEachStep { _, _ in }
    }

    /// The revision at which a tenant continues if it is restored from this file now.
    public var revisionAfterRestore: Int {
        Int(RestoredRevision.after(Int64(revision), unixMilliseconds: now(CLOCK_REALTIME)))
    }

    public func load(into target: TenantImport) throws {
        var progress = ProgressLine()
        defer { progress.end() }
        let size = file.withBytes { $0.count }
        try forEachStep { step, offset in
            try target.step(step)
            progress.show(offset, of: size, "loading")
        }
    }

    /// Passes each step with the number of bytes read so far. Returns the revision in the header.
    @discardableResult
    private func forEachStep(_ body: (Words, Int) throws -> Void) throws -> Int {
        var parser = ReplyParser()
        var offset = 0
        guard let header = try? nextRecord(&parser, &offset),
            header.starts(with: words("SKEIN-ETCD-SNAPSHOT"))
        else {
            throw refusal(
                "was not saved from Skein. Start an etcd from it, and run skein import etcd://HOST")
        }
        guard header.count == 3, Self.number(header[1]) == 1, let revision = Self.number(header[2]),
            (1..<1 << 61).contains(revision)
        else { throw refusal("has a format that this version does not know") }
        while true {
            let record = (try? nextRecord(&parser, &offset)) ?? []
            if record == words("END") { return revision }
            guard Self.isStep(record) else { throw refusal("has a malformed record") }
            try body(record, offset)
        }
    }

    /// Nil if the file has no further record.
    private func nextRecord(_ parser: inout ReplyParser, _ offset: inout Int) throws -> Words? {
        while parser.pendingBytes <= Self.recordBytesMax {
            if let record = try parser.next()?.elements {
                let words = record.compactMap(\.bytes)
                return words.count == record.count ? words : nil
            }
            let chunk = file.withBytes {
                $0.withUnsafeBytes { Array($0[offset...].prefix(1 << 20)) }
            }
            guard !chunk.isEmpty else { break }
            parser.append(chunk)
            offset += chunk.count
        }
        return nil
    }

    /// A file must not be able to send other steps, such as BEGIN.
    private static func isStep(_ record: Words) -> Bool {
        let isLoad = record.starts(with: words("LOAD"))
        guard isLoad || record.starts(with: words("LEASE")) else { return false }
        let (width, strings) = isLoad ? (6, 2) : (2, 0)
        let items = record.dropFirst()
        return items.count.isMultiple(of: width)
            && (1...TenantImport.stepItemsMax).contains(items.count / width)
            && items.enumerated().allSatisfy {
                $0.offset % width < strings || number($0.element) != nil
            }
    }

    private static func number(_ word: [UInt8]) -> Int? {
        Int(String(decoding: word, as: UTF8.self))
    }

    private func refusal(_ problem: String) -> ImportTarget.Refusal {
        ImportTarget.Refusal(description: "\(path) \(problem)")
    }
}
