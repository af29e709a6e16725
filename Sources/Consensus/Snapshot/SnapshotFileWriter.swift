public import Bytes

/// Encodes the chunks of a stream into a snapshot file. The caller writes the resulting bytes in
/// order.
public struct SnapshotFileWriter: Sendable {
    public let header: SnapshotHeader
    private let headerChecksum: UInt32
    private var link: ChainLink
    private var backoff = CompressionBackoff()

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
        let isCompressed = backoff.compress(chunk, into: &bytes)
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

/// Skips compression within long runs of incompressible chunks, where it would take half of the writer's CPU time.
///
/// At most a sixteenth of a run's length is skipped beyond its end. The choice depends only on the chunks, so replicas write equal
/// files.
private struct CompressionBackoff {
    private static let skippedMax = 15

    /// The number of chunks since the last one that shrank by more than 1/32.
    private var run = 0
    private var chunksToSkip = 0

    /// Like `Compression.compress`.
    mutating func compress(_ chunk: Span<UInt8>, into bytes: inout ByteBuffer) -> Bool {
        run += 1
        guard chunksToSkip == 0 else {
            chunksToSkip -= 1
            return false
        }
        let start = bytes.count
        let isCompressed = Compression.compress(chunk, into: &bytes)
        if isCompressed, bytes.count - start < chunk.count - chunk.count / 32 { run = 0 }
        chunksToSkip = min(run / 16, Self.skippedMax)
        return isCompressed
    }
}
