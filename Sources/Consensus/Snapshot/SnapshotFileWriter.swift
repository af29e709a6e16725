public import Bytes

/// Encodes the chunks of a stream into a snapshot file. The caller writes the resulting bytes in
/// order.
public struct SnapshotFileWriter: Sendable {
    public let header: SnapshotHeader
    private let headerChecksum: UInt32
    private var link: ChainLink

    /// Chunks so far.
    public var chunks: Int { link.chunks }

    /// Begins a file: appends its header to `bytes`.
    public init(_ header: SnapshotHeader, into bytes: inout ByteBuffer) {
        self.header = header
        headerChecksum = header.encode(into: &bytes)
        link = ChainLink(behindHeader: headerChecksum, of: header.fileBytes)
    }

    /// Appends the encoding of the next chunk to `bytes`. All chunks have the length given in the
    /// header; only the last one may be shorter, and none is empty.
    public mutating func append(_ chunk: Span<UInt8>, to bytes: inout ByteBuffer) {
        invariant(
            1...header.chunkBytes ~= chunk.count,
            "a chunk of \(chunk.count) bytes in a snapshot of \(header.chunkBytes)")
        invariant(!link.isLastChunk, "a chunk behind the last one")
        invariant(link.chunks < UInt32.max, "too many chunks")
        let start = bytes.count
        let body = start + SnapshotFormat.chunkHeaderBytes
        bytes.append(repeating: 0, count: SnapshotFormat.chunkHeaderBytes)
        let isCompressed = Compression.compress(chunk, into: &bytes)
        if !isCompressed { bytes.append(chunk) }
        let stored = CRC32C.checksum(bytes.readable.extracting(body...))
        let part = ChunkHeader(
            storedBytes: bytes.count - body, rawBytes: chunk.count,
            storedChecksum: stored, rawChecksum: isCompressed ? CRC32C.checksum(chunk) : stored,
            number: link.chunks, chain: link.checksum)
        let checksum = part.encode(over: &bytes, at: start)
        link.pass(part, checksum: checksum, of: header)
    }

    /// Ends the file by appending its footer to `bytes`. Do not use the writer afterwards.
    public func finish(into bytes: inout ByteBuffer) -> SnapshotSummary {
        let footer = SnapshotFooter(behind: link, headerChecksum: headerChecksum)
        footer.encode(into: &bytes)
        return footer.summary(header)
    }
}
