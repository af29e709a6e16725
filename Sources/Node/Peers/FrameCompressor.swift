public import Bytes
internal import PeerProtocol
internal import Snapshot

/// Replaces runs of frames by `compressed` frames, and restores them.
///
/// 1. A run consists of whole frames, and is no longer than the longest frame. That bounds what a
///    peer can make this node allocate.
/// 2. Each run is compressed by itself, so a link has no state, and nothing is negotiated.
/// 3. A run that would not shrink is sent as it is.
///
/// Streaming compression would do better on isolated commands, but would let one client's data influence the compressed size of
/// more data from other clients.
public struct FrameCompressor: ~Copyable {
    /// Shorter runs, such as acknowledgements, are not worth the attempt.
    private static let runBytesMin = 128
    /// The header of a `compressed` frame, and the length of its run.
    private static let overheadBytes = PeerLimits.headerBytes + 3

    private var packed = FrameWriter()
    private var block = ByteBuffer()

    /// Compresses the frames of `output` from offset `start` on. Returns the bytes saved.
    mutating func compress(_ output: inout ByteBuffer, from start: Int) -> Int {
        let before = output.count
        guard before - start >= Self.runBytesMin else { return 0 }
        pack(output.readable.extracting(start..<before))
        if start + packed.bytes.count < before {
            output.truncate(to: start)
            output.append(packed.bytes.readable)
        }
        packed.bytes.removeAll(keepingCapacityUpTo: PeerLimits.clientWindowBytes)
        return before - output.count
    }

    private mutating func pack(_ frames: Span<UInt8>) {
        var (start, offset) = (0, 0)
        while offset < frames.count {
            let (kind, length) = Self.header(of: frames.extracting(offset..<frames.count))
            let end = offset + length
            if !kind.isCompressible || end - start > PeerLimits.frameBytesMax {
                pack(run: frames.extracting(start..<offset))
                start = offset
            }
            if !kind.isCompressible {
                packed.bytes.append(frames.extracting(offset..<end))
                start = end
            }
            offset = end
        }
        pack(run: frames.extracting(start..<offset))
    }

    private mutating func pack(run: Span<UInt8>) {
        Self.pack(run, into: &packed, scratch: &block)
    }

    private static func pack(
        _ run: Span<UInt8>, into packed: inout FrameWriter, scratch block: inout ByteBuffer
    ) {
        block.removeAll()
        guard run.count >= Self.runBytesMin, Compression.compress(run, into: &block),
            block.count + Self.overheadBytes < run.count
        else { return packed.bytes.append(run) }
        packed.open(.compressed)
        packed.bytes.append(varint: UInt64(run.count))
        packed.bytes.append(block.readable)
        packed.close()
    }

    /// Reads the header of one of this node's frames, without the cost of its checksum.
    private static func header(of frame: Span<UInt8>) -> (kind: PeerFrameKind, length: Int) {
        var reader = ByteReader(frame)
        guard let rest = try? reader.read(UInt32.self),
            let kind = PeerFrameKind(rawValue: frame[PeerLimits.headerBytes - 1])
        else { invariantFailed("an own frame cannot be read") }
        return (kind, Int(rest) + 4)
    }

    /// Appends the run in the body of a `compressed` frame. Safe for any input.
    public static func expand(_ body: Span<UInt8>, into run: inout ByteBuffer) throws(DecodeError) {
        var reader = ByteReader(body)
        let count: Int = try reader.readNumber("compressed length")
        guard (PeerLimits.headerBytes...PeerLimits.frameBytesMax).contains(count) else {
            throw .invalid("compressed length")
        }
        let block = body.extracting(reader.offset..<body.count)
        guard !block.isEmpty, Compression.decompress(block, count: count, into: &run) else {
            throw .invalid("compressed block")
        }
    }
}
