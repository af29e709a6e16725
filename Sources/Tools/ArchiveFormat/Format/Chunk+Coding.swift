internal import Bytes

extension Chunk {
    /// The contents of its object.
    public var encoded: [UInt8] { packed }

    /// Decodes the contents of the object `name`.
    public init(decoding contents: [UInt8], of name: String) throws(ArchiveError) {
        self = try Self.unpack(contents, of: name)
    }
}

extension Chunk: Packable {
    func pack(into bytes: inout ByteBuffer) { bytes.put(runs, cuts) }

    static func unpack(from reader: inout ByteReader) throws(DecodeError) -> Self {
        var chunk = Self()
        chunk.runs = try reader.field()
        chunk.cuts = try reader.field()
        return chunk
    }
}

extension Chunk.Run: Packable {
    func pack(into bytes: inout ByteBuffer) {
        bytes.put(group, first, last, lastTerm)
        bytes.append(lengthPrefixed: records.span)
    }

    static func unpack(from reader: inout ByteReader) throws(DecodeError) -> Self {
        try Self(
            group: reader.field(), first: reader.field(), last: reader.field(),
            lastTerm: reader.field(), records: reader.blob())
    }
}

extension ArchivedCut: Packable {
    func pack(into bytes: inout ByteBuffer) { bytes.put(sequence, time, positions) }

    static func unpack(from reader: inout ByteReader) throws(DecodeError) -> Self {
        try Self(sequence: reader.field(), time: reader.field(), positions: reader.field())
    }
}

extension ChunkSummary: Packable {
    func pack(into bytes: inout ByteBuffer) { bytes.put(name, self.bytes, level, runs, times) }

    static func unpack(from reader: inout ByteReader) throws(DecodeError) -> Self {
        try Self(
            name: reader.field(), bytes: reader.field(), level: reader.field(),
            runs: reader.field(), times: reader.field())
    }
}

extension ChunkSummary.Run: Packable {
    func pack(into bytes: inout ByteBuffer) { bytes.put(group, first, last, lastTerm) }

    static func unpack(from reader: inout ByteReader) throws(DecodeError) -> Self {
        let run = try Self(
            group: reader.field(), first: reader.field(), last: reader.field(),
            lastTerm: reader.field())
        guard run.first > 0, run.first <= run.last, run.last < .max else { throw .invalid("run") }
        return run
    }
}

extension ClosedRange<Int64>: Packable {
    func pack(into bytes: inout ByteBuffer) { bytes.put(lowerBound, upperBound) }

    static func unpack(from reader: inout ByteReader) throws(DecodeError) -> Self {
        let lower: Int64 = try reader.field()
        let upper: Int64 = try reader.field()
        guard lower <= upper else { throw .invalid("times") }
        return lower...upper
    }
}
