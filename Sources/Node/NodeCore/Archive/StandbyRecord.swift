internal import Bytes
public import Cluster

/// What a standby knows about following its archive. It is among the cluster's settings, so that every node can report it,
/// and a follower on another node can resume.
public struct StandbyRecord: Equatable, Sendable {
    public enum Phase: UInt8, Sendable {
        /// All keys are being copied, so any may be missing or outdated.
        case loading
        case following
        /// Another standby was promoted, which has ended the archive.
        case superseded
        case promoted
    }

    /// A cut in the archive.
    public struct Position: Equatable, Sendable {
        public let timeline: UInt64
        public let sequence: UInt64
        /// In milliseconds since 1970.
        public let time: Int64
        /// The standby's own `raft_log_time_ahead_ms` when it got its expiry times. Nil if unknown: version 0.2 drops it.
        public var clockAdjustment: Int64?

        public init(timeline: UInt64, sequence: UInt64, time: Int64) {
            self.timeline = timeline
            self.sequence = sequence
            self.time = time
        }
    }

    /// Its name among the settings.
    public static let key = "standby"
    /// Longer texts are cut.
    private static let textBytesMax = 400

    /// The node that hosts the follower; 0 at first.
    public var node: UInt16 = 0
    /// An operator has asked for the promotion.
    public var isPromoting = false

    // The follower reports the others.

    public var phase = Phase.loading
    /// The id of the archived cluster; empty until the follower has found the standby empty.
    public var source = ""
    /// Invariant: every key is as of this cut or a later one of its timeline, unless it has changed after this cut.
    public var position: Position?
    /// When the standby was last known to have all of the primary's writes, in milliseconds since 1970; 0 for never.
    public var currentAt: Int64 = 0
    /// Why the follower makes no progress; empty if it does.
    public var error = ""

    public init() {}

    /// Nil if the bytes are no record.
    public init?(decoding bytes: [UInt8]) {
        var reader = ByteReader(bytes.span)
        do throws(DecodeError) {
            node = try reader.read()
            isPromoting = try reader.read(UInt8.self) != 0
            guard let known = Phase(rawValue: try reader.read(UInt8.self)) else { return nil }
            phase = known
            currentAt = max(0, try reader.read(Int64.self))
            source = try reader.readLengthPrefixed().text
            self.error = try reader.readLengthPrefixed().text
            guard try reader.read(UInt8.self) != 0 else { return }
            position = try Position(
                timeline: reader.read(), sequence: reader.read(), time: reader.read())
            if reader.remaining > 0 { position?.clockAdjustment = try reader.read(Int64.self) }
        } catch { return nil }
    }

    public var encoded: [UInt8] {
        var buffer = ByteBuffer()
        buffer.append(littleEndian: node)
        buffer.append(UInt8(isPromoting ? 1 : 0))
        buffer.append(phase.rawValue)
        buffer.append(littleEndian: currentAt)
        for text in [source, error] {
            // They appear in lines of INFO, and between quotes in the log.
            let line: [UInt8] = text.utf8.prefix(Self.textBytesMax).map {
                $0 < 0x20 || $0 >= 0x7F || $0 == UInt8(ascii: "\"") ? 0x20 : $0
            }
            buffer.append(lengthPrefixed: line.span)
        }
        buffer.append(UInt8(position == nil ? 0 : 1))
        if let position {
            buffer.append(littleEndian: position.timeline)
            buffer.append(littleEndian: position.sequence)
            buffer.append(littleEndian: position.time)
            if let adjustment = position.clockAdjustment { buffer.append(littleEndian: adjustment) }
        }
        return buffer.copyBytes()
    }
}

extension ClusterSettings {
    /// Whether the cluster is a standby that is copying all keys, and may lack any of them.
    public var isLoadingStandby: Bool {
        guard values["standby-of"]?.isEmpty == false else { return false }
        let record = values[StandbyRecord.key].flatMap { StandbyRecord(decoding: $0) }
        return (record ?? StandbyRecord()).phase == .loading
    }
}
