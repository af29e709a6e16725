internal import Bytes

/// The time in a log entry (`ClusterClock`).
public struct LogTime: Equatable, Sendable {
    /// Determines expiry, in milliseconds. Replicas ignore a time that is earlier than the newest
    /// one.
    public internal(set) var time: Int64
    /// How far `time` is ahead of the date.
    var ahead: Int64 = 0

    /// `i64 time | i64 ahead`
    func encode(into bytes: inout ByteBuffer) {
        bytes.append(littleEndian: time)
        bytes.append(littleEndian: ahead)
    }

    init(time: Int64, ahead: Int64 = 0) {
        self.time = time
        self.ahead = ahead
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        time = try reader.read()
        ahead = try reader.read()
    }
}
