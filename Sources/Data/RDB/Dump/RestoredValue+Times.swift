internal import Bytes
internal import Store

// Hashes with fields that expire, in the formats of Redis 7.4 and Valkey 9.
extension RestoredValue {
    /// Redis refuses later times.
    private static let lastTime: Int64 = 1 << 48 - 1

    /// Valkey 9 writes each field's time behind its value, and -1 if it has none.
    static func valkeyHash(
        _ reader: inout DumpReader, _ order: SipHash, _ limits: EncodingLimits, ahead: Int64
    ) throws(DecodeError) -> HashValue {
        let hash = HashValue(order: order)
        var field = ByteBuffer()
        var value = ByteBuffer()
        for _ in 0..<(try reader.readLength()) {
            try reader.readString(into: &field)
            try reader.readString(into: &value)
            let time = try reader.readMilliseconds()
            guard time >= -1, hash.set(field.readable, value.readable, limits: limits) else {
                throw .invalid("field")
            }
            if time >= 0 { hash.setTime(of: field.readable, to: min(time, lastTime) + ahead) }
        }
        return hash
    }

    /// The types that are not of release candidates begin with the earliest time. In a listpack, three
    /// elements are a field, its value and its time. Elsewhere the time comes first, and counts from the
    /// earliest one, which is 1. Without a time it is 0.
    static func timedHash(
        _ type: DumpFormat.ValueType, _ reader: inout DumpReader, _ order: SipHash,
        _ limits: EncodingLimits, ahead: Int64
    ) throws(DecodeError) -> HashValue {
        let hash = HashValue(order: order)
        let isEarly = type == .earlyTimedHash || type == .earlyTimedHashListpack
        let first = isEarly ? 1 : try reader.readMilliseconds()
        guard first >= 0, first <= lastTime else { throw .invalid("time") }
        func add(
            _ field: Span<UInt8>, _ value: Span<UInt8>, _ time: Int64
        ) throws(DecodeError) {
            guard time >= 0, time <= lastTime, hash.set(field, value, limits: limits) else {
                throw .invalid("field")
            }
            if time > 0 { hash.setTime(of: field, to: time + ahead) }
        }
        var field = ByteBuffer()
        var value = ByteBuffer()
        guard type == .earlyTimedHashListpack || type == .timedHashListpack else {
            for _ in 0..<(try reader.readLength()) {
                let time = Int64(try reader.readLength())
                guard time <= lastTime else { throw .invalid("time") }
                try reader.readString(into: &field)
                try reader.readString(into: &value)
                try add(field.readable, value.readable, time == 0 ? 0 : time + first - 1)
            }
            return hash
        }
        var place = 0
        try elements(type, &reader) { element throws(DecodeError) in
            switch place % 3 {
            case 0:
                field.removeAll()
                field.append(element)
            case 1:
                value.removeAll()
                value.append(element)
            default:
                guard let time = IntegerText.parse(element) else { throw .invalid("time") }
                try add(field.readable, value.readable, time)
            }
            place += 1
        }
        guard place % 3 == 0 else { throw .invalid("number of elements") }
        return hash
    }
}
