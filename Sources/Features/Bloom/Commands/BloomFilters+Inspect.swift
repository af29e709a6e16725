internal import Bytes
internal import Commands
internal import RESP

// The commands that describe a filter, and that copy it in chunks.
extension BloomFilters {
    /// Redis sends up to 16 MB, which would delay other commands.
    private static let chunkBytesMax = 1 << 20
    private static let badData: StaticString = "ERR received bad data"

    /// Nil after an error reply.
    private static func existing(_ key: Span<UInt8>, _ context: inout CommandContext) -> BloomValue?
    {
        switch context.find(key, .bloom) {
        case .refused: return nil
        case .missing: return context.refuse(notFound)
        case .found(let handle):
            let filter = context.keyspace.filter(handle)
            return context.mayLookAt(4 * filter.layout.layers.count) ? filter : nil
        }
    }

    static func card(_ context: inout CommandContext, _ request: borrowing Request) {
        switch context.find(request[1], .bloom) {
        case .refused: return
        case .missing: context.reply.integer(0)
        case .found(let handle):
            context.reply.integer(Int64(context.keyspace.filter(handle).layout.itemCount))
        }
    }

    private static let infoFields:
        [(option: StaticString, title: StaticString, value: @Sendable (BloomLayout) -> Int?)] = [
            ("capacity", "Capacity", { $0.capacity }),
            // The size in Redis.
            ("size", "Size", { 32 + 64 * $0.layers.count + $0.byteCount }),
            ("filters", "Number of filters", { $0.layers.count }),
            ("items", "Number of items inserted", { $0.itemCount }),
            (
                "expansion", "Expansion rate",
                { $0.options.contains(.nonScaling) ? nil : $0.expansion }
            ),
        ]

    static func info(_ context: inout CommandContext, _ request: borrowing Request) {
        guard request.count <= 3 else {
            return CommandTable.writeWrongArity("bf.info", to: &context.reply)
        }
        guard let layout = existing(request[1], &context)?.layout else { return }
        var fields = infoFields[...]
        if request.count == 3 {
            fields = fields.drop { !request.matches(2, $0.option) }.prefix(1)
            guard !fields.isEmpty else { return context.reply.error("Invalid information value") }
        }
        let hasTitles = fields.count > 1 || context.reply.version != .two
        if hasTitles { context.reply.map(fields.count) } else { context.reply.array(1) }
        for field in fields {
            if hasTitles { context.reply.simple(field.title) }
            if let value = field.value(layout) {
                context.reply.integer(Int64(value))
            } else {
                context.reply.null()
            }
        }
    }

    static func debug(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let layout = existing(request[1], &context)?.layout,
            context.mayLookAt(4096 * layout.layers.count)
        else { return }
        let width = layout.options.contains(.wideHashes) ? 64 : 32
        context.reply.array(1 + layout.layers.count)
        context.reply.bulk("size:\(layout.itemCount)")
        for layer in layout.layers {
            context.reply.bulk(
                """
                bytes:\(layer.byteCount) bits:\(max(layer.bitCount, layer.modulus)) \
                hashes:\(layer.hashCount) hashwidth:\(width) capacity:\(layer.capacity) \
                size:\(layer.itemCount) ratio:\(FixedText.general(fraction: layer.errorRate))
                """)
        }
    }

    static func scandump(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let filter = existing(request[1], &context) else { return }
        guard let cursor = request.integer(at: 2) else {
            return context.reply.error("Second argument must be numeric")
        }
        var bytes = ByteBuffer()
        var next = 0
        if cursor == 0 {
            filter.layout.encodeHeader(into: &bytes)
            next = 1
        } else if let chunk = filter.layout.chunk(at: Int(cursor &- 1), bytesMax: chunkBytesMax) {
            guard context.mayLookAt(chunk.range.count / 16) else { return }
            bytes = filter.bytes(of: chunk)
            next = chunk.cursor
        }
        context.reply.array(2)
        context.reply.integer(Int64(next))
        context.reply.bulk(bytes.readable)
    }

    static func loadchunk(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let cursor = request.integer(at: 2) else {
            return context.reply.error("ERR Second argument must be numeric")
        }
        if cursor == 1, context.peek(request[1]) == nil {
            guard let layout = try? BloomLayout(header: request[3]) else {
                return context.reply.error(badData)
            }
            return create(layout, at: request[1], "bf.loadchunk", &context)
        }
        guard let filter = existing(request[1], &context) else { return }
        let count = request[3].count
        guard cursor >= max(1, count) else { return context.reply.error(badData) }
        let offset = Int(cursor) - 1 - count
        guard let chunk = filter.layout.chunk(at: offset, bytesMax: count) else {
            return context.reply.error("ERR invalid offset - no link found")
        }
        guard chunk.range.count == count else {
            return context.reply.error("ERR invalid chunk - Too big for current filter")
        }
        guard context.mayLoad(chunk, at: request[1]) else { return }
        filter.write(request[3], at: offset)
        context.note(.module, "bf.loadchunk", request[1])
        context.reply.ok()
    }
}
