/// A quiet cluster writes a small chunk every second, and a restore would spend its time on requests. So small chunks are joined.
/// Only those of one level are, which limits how often an entry is rewritten.
extension Timeline {
    /// Consecutive chunks that should become one; nil if there are none.
    public func chunksToCompact(isDamaged: (String) -> Bool) -> [ChunkSummary]? {
        var start = 0
        for (at, chunk) in chunks.enumerated() {
            if chunk.bytes >= ArchiveLimits.smallChunkBytes || isDamaged(chunk.name) {
                // The chunks before a large or damaged one get no more neighbors.
                if at - start > 1 { return Array(chunks[start..<at]) }
                start = at + 1
            } else if chunk.level != chunks[start].level {
                start = at
            } else if at - start + 1 == ArchiveLimits.chunksPerCompaction {
                return Array(chunks[start...at])
            }
        }
        return nil
    }

    mutating func replace(_ names: [String], by chunk: ChunkSummary) throws(ArchiveError) {
        guard let start = chunks.lastIndex(where: { $0.name == names.first }),
            chunks[start...].prefix(names.count).map(\.name) == names
        else { throw .refused("the chunks that \(chunk.name) joins have changed") }
        chunks.replaceSubrange(start..<start + names.count, with: [chunk])
    }
}
