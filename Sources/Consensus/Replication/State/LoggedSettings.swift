internal import Bytes
internal import Commands
public import Store

/// Settings that affect applied state, and the payload of the entry of kind `configuration` that changes them:
/// `u8 version | count | (directive | value) ...`, LEB128. Directives: 1 `once-max-size` in bytes,
/// 2 `once-timeout` in ms, and from 3 on `EncodingLimits.fields`.
public struct LoggedSettings: Equatable {
    var once: ClientSessions.Limits
    var encodings: EncodingLimits

    /// Encodes the values that differ from `current`.
    func encode(over current: LoggedSettings, into bytes: inout ByteBuffer) {
        let changed = zip(values, current.values).enumerated().filter { $1.0 != $1.1 }
        invariant(!changed.isEmpty, "settings differ in a value that has no number")
        bytes.append(CommandPayload.version)
        bytes.append(varint: UInt64(changed.count))
        for (place, value) in changed {
            bytes.append(varint: UInt64(place + 1))
            bytes.append(varint: UInt64(value.0))
        }
    }

    /// The values, in the order of the directives' numbers.
    private var values: [Int] {
        [once.bytes, Int(once.idleMilliseconds)] + encodings.fields
    }

    public init(once: ClientSessions.Limits, encodings: EncodingLimits) {
        self.once = once
        self.encodings = encodings
    }

    init(
        decoding payload: Span<UInt8>, over current: LoggedSettings
    ) throws(DecodeError) {
        var reader = ByteReader(payload)
        try reader.expectVersion()
        self = current
        for _ in 0..<(try reader.readCount()) {
            let directive = try reader.readVarint()
            let value = try reader.readCount()
            switch directive {
            case 1: once.bytes = value
            case 2: once.idleMilliseconds = Int64(value)
            case 3...UInt64(values.count): encodings.setField(Int(directive) - 3, to: value)
            default: throw .invalid("directive")
            }
        }
    }
}

extension ReplicatedState {
    /// The settings that the log has made so far.
    var settings: LoggedSettings {
        LoggedSettings(once: sessions.limits, encodings: context.keyspace.limits)
    }

    /// Applies an entry of kind `configuration`.
    mutating func applySettings(_ payload: Span<UInt8>) throws(DecodeError) {
        let settings = try LoggedSettings(decoding: payload, over: settings)
        sessions.apply(settings.once)
        context.keyspace.limits = settings.encodings
    }
}
