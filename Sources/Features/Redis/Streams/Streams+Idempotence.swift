internal import Bytes
internal import Commands
internal import RESP
internal import Store

/// `IDMP producer message` or `IDMPAUTO producer` in XADD.
struct IdempotenceOption {
    /// The position of the producer's name.
    let producer: Int
    let isAutomatic: Bool

    /// Nil if there is no such option at `position`.
    init?(_ request: borrowing Request, at position: Int) {
        producer = position + 1
        isAutomatic = request.matches(position, "idmpauto")
        let isExplicit = request.matches(position, "idmp")
        guard isAutomatic || isExplicit, last < request.count else { return nil }
    }

    /// The position of its last argument.
    var last: Int { isAutomatic ? producer : producer + 1 }

    func error(in request: borrowing Request) -> StaticString? {
        if request[producer].isEmpty {
            return isAutomatic
                ? "ERR syntax error, IDMPAUTO requires a non-empty producer ID"
                : "ERR syntax error, IDMP requires a non-empty producer ID"
        }
        return request[last].isEmpty
            ? "ERR syntax error, IDMP requires a non-empty idempotent ID" : nil
    }

    /// What identifies the message whose fields begin at `fields`.
    ///
    /// With IDMPAUTO that is a hash which ignores the order of the fields. It equals the one in Redis's RDB files, so a message
    /// that is repeated after an import is recognized.
    func message(in request: borrowing Request, fields: Int) -> ByteBuffer {
        var bytes = ByteBuffer()
        guard isAutomatic else {
            bytes.append(request[last])
            return bytes
        }
        var sum = SIMD2<UInt64>.zero
        var parity = SIMD2<UInt64>.zero
        for position in stride(from: fields, to: request.count, by: 2) {
            bytes.append(request[position])
            bytes.append(littleEndian: UInt64(request[position].count))
            bytes.append(request[position + 1])
            let (low, high) = XXH3.hash128(bytes.readable)
            sum &+= SIMD2(low, high)
            parity ^= SIMD2(low, high)
            bytes.truncate(to: 0)
        }
        for half in 0..<2 {
            let other = parity[1 - half]
            bytes.append(littleEndian: sum[half] ^ (other << 1 | other >> 63))
        }
        return bytes
    }
}

extension Streams {
    /// `XCFGSET key [IDMP-DURATION seconds] [IDMP-MAXSIZE count]`
    static func xcfgset(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let stream = context.existingStream(request[1]) else { return }
        guard request.count > 2 else {
            return context.reply.error("ERR At least one parameter must be specified")
        }
        var seconds: Int?
        var size: Int?
        for position in stride(from: 2, to: request.count, by: 2) {
            let isDuration = request.matches(position, "idmp-duration")
            guard position + 1 < request.count,
                isDuration || request.matches(position, "idmp-maxsize")
            else { return context.reply.error(ErrorText.syntax) }
            let (name, range, unit) =
                isDuration
                ? ("IDMP-DURATION", IdempotenceWindow.secondsRange, "seconds")
                : ("IDMP-MAXSIZE", IdempotenceWindow.sizeRange, "entries")
            guard (isDuration ? seconds : size) == nil else {
                return context.reply.error(text: "ERR \(name) specified multiple times")
            }
            guard let value = context.integer(request, position + 1) else { return }
            guard range.contains(Int(value)) else {
                return context.reply.error(
                    text: "ERR \(name) must be between 1 and \(range.upperBound) \(unit)")
            }
            if isDuration { seconds = Int(value) } else { size = Int(value) }
        }
        stream.changeIdempotence {
            if let seconds { $0.window.seconds = seconds }
            if let size { $0.window.size = size }
        }
        context.reply.ok()
    }

    /// `XIDMPRECORD key producer message id`
    static func xidmprecord(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let id = context.streamID(request[4]) else { return }
        guard !request[2].isEmpty else {
            return context.reply.error("ERR producer ID must be non-empty")
        }
        guard !request[3].isEmpty else {
            return context.reply.error("ERR idempotent ID must be non-empty")
        }
        guard let stream = context.existingStream(request[1]) else { return }
        var cursor = StreamCursor.start
        // The source of an import or standby has checked both, by its own entries and its own clock.
        let isCopy = context.keyspace.limits.expiry == .suspended
        guard isCopy || stream.contains(id, &cursor) else {
            return context.reply.error("ERR No such message in stream")
        }
        if !isCopy, let known = stream.id(of: request[3], from: request[2], at: context.streamDate)
        {
            guard known != id else { return context.reply.ok() }
            return context.reply.error(
                "ERR IID already exists for this producer with a different stream ID")
        }
        stream.record(request[3], from: request[2], as: id)
        stream.sweepProducers(at: context.streamDate)
        context.reply.ok()
    }
}
