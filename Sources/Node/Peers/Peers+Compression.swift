public import Bytes
internal import NodeCore
public import PeerProtocol
internal import Settings

/// Compression on the links between regions.
extension Peers {
    /// Compresses the new output of those links that lead to another region.
    mutating func compressOutput(of flushed: [LinkID], _ context: borrowing NodeContext) {
        let own = context.configuration.region
        guard !own.isEmpty, context.configuration.regionCompression else { return }
        for link in flushed {
            guard let index = links.index(of: link) else { continue }
            let region = links[index].region
            guard !region.isEmpty, region != own else { continue }
            let saved = links[index].compress(with: &compressor)
            traffic.update(region) { $0.savedSending += saved }
        }
    }

    /// Returns the frames inside a `compressed` one: at most `PeerLimits.frameBytesMax` bytes, not
    /// verified yet. Hand the buffer back through `endExpanding`.
    ///
    /// - Throws: `DecodeError` if the frame is damaged or claims a greater length.
    public mutating func beginExpanding(_ frame: PeerFrame, over index: Int) throws(DecodeError)
        -> ByteBuffer
    {
        var run = expanded.take()
        try FrameCompressor.expand(frame.body, into: &run)
        let saved = max(0, run.count - frame.length)
        traffic.update(links[index].region) { $0.savedReceiving += saved }
        return run
    }

    /// Keeps the buffer of `beginExpanding` for the next frame.
    public mutating func endExpanding(_ run: consuming ByteBuffer) {
        run.removeAll()
        expanded = run
    }
}
