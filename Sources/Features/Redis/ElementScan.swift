internal import Bytes
internal import Commands
internal import RESP

// Shared code of HSCAN, SSCAN and ZSCAN.
extension CommandContext {
    /// Parses the cursor argument, which Redis checks before the key. Writes the error reply and
    /// returns nil if it is invalid.
    mutating func scanCursor(_ request: borrowing Request, at position: Int = 2) -> UInt64? {
        if let cursor = CommandTable.scanCursor(request[position]) { return cursor }
        return refuse("ERR invalid cursor")
    }

    /// Writes the reply around the elements that `body` writes. `body` returns the next cursor and
    /// the number of values written.
    ///
    /// - Parameter size: the number of elements in the collection.
    mutating func replyScan(
        _ options: consuming ScanOptions, of size: Int,
        _ body: (inout CommandContext, inout ScanOptions) -> (next: UInt64, written: Int)
    ) {
        guard mayLookAt(min(size, options.count)) else { return }
        // The cursor comes before the elements, but is known only after them.
        var elements = ByteBuffer()
        swap(&elements, &reply.bytes)
        let (next, written) = body(&self, &options)
        swap(&elements, &reply.bytes)
        guard !options.isGivenUp else { return reply.error(ErrorText.slowPattern) }
        reply.array(2)
        reply.bulk(decimal: Int64(next))
        reply.array(written)
        reply.raw(elements.readable)
    }
}
