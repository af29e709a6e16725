internal import Commands
internal import RESP
internal import Store

extension CommandContext {
    /// An id among the arguments; writes the error reply if it is invalid.
    mutating func streamID(_ text: Span<UInt8>, sequence: UInt64 = 0, isStrict: Bool = true)
        -> StreamID?
    {
        if let id = StreamIDText.parse(text, sequence: sequence, isStrict: isStrict) { return id }
        return refuse("ERR Invalid stream ID specified as stream command argument")
    }

    /// The first id of an interval; `(` excludes the one that follows.
    mutating func firstID(_ text: Span<UInt8>) -> StreamID? {
        guard text.count > 1, text[0] == UInt8(ascii: "(") else {
            return streamID(text, isStrict: false)
        }
        guard let id = streamID(text.extracting(1..<text.count)) else { return nil }
        if id.next == nil { reply.error("ERR invalid start ID for the interval") }
        return id.next
    }

    /// The last id of an interval.
    mutating func lastID(_ text: Span<UInt8>) -> StreamID? {
        guard text.count > 1, text[0] == UInt8(ascii: "(") else {
            return streamID(text, sequence: .max, isStrict: false)
        }
        guard let id = streamID(text.extracting(1..<text.count), sequence: .max) else { return nil }
        if id.previous == nil { reply.error("ERR invalid end ID for the interval") }
        return id.previous
    }
}

extension ReplyWriter {
    mutating func id(_ id: StreamID) { bulk(StreamIDText(id).span) }

    /// An entry: its id, and its fields with their values.
    mutating func entry(_ entry: borrowing StreamEntry) {
        array(2)
        id(entry.id)
        array(2 * entry.count)
        entry.forEach { bulk($0) }
    }
}
