public import Bytes

/// "My event loop runs and my disk writes": sent to every peer on every heartbeat.
public struct LivenessPing: Equatable, Sendable {
    public var sender: NodeID
    /// The sender's boot number; higher with every start of its process.
    public var boot: UInt64
    /// On the sender's clock, read before the bytes are handed to the socket.
    public var sendTime: Instant
    /// Increases with every ping of one boot to one peer.
    public var sequence: UInt64
    /// The sender's priority as a leader; the highest is preferred. Only a hint.
    public var priority = LivenessPing.usualPriority
    /// The sender is still loading its snapshots, and would be unable to serve as a leader.
    public var isLoading = false
    /// The sender could lead, but would keep some reads waiting. Only a hint.
    public var isWarmingUp = false

    /// The priority of a node that sets none.
    public static let usualPriority = 100
    /// The highest priority.
    public static let priorityMax = 1000

    /// Bytes of the encoding:
    /// `u8 1 | u8 version | u16 sender | u16 priority + 1, or 0 | u16 flags | u64 boot, time, sequence`.
    public static let encodedBytes = 32
    fileprivate static let loadingFlag: UInt32 = 1 << 16
    fileprivate static let warmingUpFlag: UInt32 = 1 << 17

    public init(sender: NodeID, boot: UInt64, sendTime: Instant, sequence: UInt64) {
        self.sender = sender
        self.boot = boot
        self.sendTime = sendTime
        self.sequence = sequence
    }
}

/// "Heard, and promised": the reply to one ping. See `PairLiveness` for what is promised.
public struct LivenessPong: Equatable, Sendable {
    /// The replying node.
    public var sender: NodeID
    /// The replying node's boot number.
    public var boot: UInt64
    /// Boot, time and sequence of the ping, echoed.
    public var pingBoot: UInt64
    public var pingTime: Instant
    public var pingSequence: UInt64
    /// The replying node's follow epoch for the pinging node, at the moment of the promise.
    public var followEpoch: UInt64
    /// When the replying node promised, on its own clock. Compared only with other readings of
    /// that clock, to measure its rate.
    public var promisedAt: Instant
    /// The length of the promise, so that the receiver never counts on more than a differently
    /// configured node promised (S4 d).
    public var promise: Interval
    /// The replying node's wall clock and cluster clock at that moment, in milliseconds since
    /// 1970; nil if it has none.
    public var wall: Int64?
    public var clusterTime: Int64?
    /// The replying node has etcd clients, and a slow command keeps it from serving them.
    public var isStalled = false

    /// Bytes of the encoding: `u8 2 | u8 version | u16 sender | u32 1 if stalled, else 0 | 9 * u64`. A missing
    /// clock is encoded as `Int64.min`.
    public static let encodedBytes = 80

    public init(
        sender: NodeID, boot: UInt64, pingBoot: UInt64, pingTime: Instant, pingSequence: UInt64,
        followEpoch: UInt64, promisedAt: Instant, promise: Interval
    ) {
        self.sender = sender
        self.boot = boot
        self.pingBoot = pingBoot
        self.pingTime = pingTime
        self.pingSequence = pingSequence
        self.followEpoch = followEpoch
        self.promisedAt = promisedAt
        self.promise = promise
    }
}

/// One of the two messages of a liveness connection.
public enum LivenessMessage: Equatable, Sendable {
    case ping(LivenessPing)
    case pong(LivenessPong)

    /// The version of both encodings.
    public static let formatVersion: UInt8 = 2

    /// Appends the encoding of this message.
    public func encode(into buffer: inout ByteBuffer) {
        switch self {
        case .ping(let ping):
            let flags =
                (ping.isLoading ? LivenessPing.loadingFlag : 0)
                | (ping.isWarmingUp ? LivenessPing.warmingUpFlag : 0)
            Self.encodeHead(1, ping.sender, UInt32(ping.priority + 1) | flags, into: &buffer)
            buffer.append(littleEndian: ping.boot)
            buffer.append(littleEndian: ping.sendTime.nanoseconds)
            buffer.append(littleEndian: ping.sequence)
        case .pong(let pong):
            Self.encodeHead(2, pong.sender, pong.isStalled ? 1 : 0, into: &buffer)
            buffer.append(littleEndian: pong.boot)
            buffer.append(littleEndian: pong.pingBoot)
            buffer.append(littleEndian: pong.pingTime.nanoseconds)
            buffer.append(littleEndian: pong.pingSequence)
            buffer.append(littleEndian: pong.followEpoch)
            buffer.append(littleEndian: pong.promisedAt.nanoseconds)
            buffer.append(littleEndian: pong.promise.nanoseconds)
            buffer.append(littleEndian: pong.wall ?? .min)
            buffer.append(littleEndian: pong.clusterTime ?? .min)
        }
    }

    private static func encodeHead(
        _ type: UInt8, _ sender: NodeID, _ extra: UInt32, into buffer: inout ByteBuffer
    ) {
        buffer.append(type)
        buffer.append(formatVersion)
        buffer.append(littleEndian: sender.raw)
        buffer.append(littleEndian: extra)
    }

    /// Decodes a message that fills `bytes` exactly.
    ///
    /// - Throws: `.truncated`, or `.invalid` for an unknown type or version or bytes left over.
    public static func decode(_ bytes: Span<UInt8>) throws(DecodeError) -> LivenessMessage {
        var reader = ByteReader(bytes)
        let type = try reader.read(UInt8.self)
        guard try reader.read(UInt8.self) == formatVersion else {
            throw .invalid("liveness version")
        }
        let sender = NodeID(try reader.read())
        let extra = try reader.read(UInt32.self)
        let message: LivenessMessage
        switch type {
        case 1:
            var ping = LivenessPing(
                sender: sender, boot: try reader.read(),
                sendTime: Instant(nanoseconds: try reader.read()), sequence: try reader.read())
            let priority = Int(extra & 0xFFFF)
            if priority > 0 { ping.priority = min(priority - 1, LivenessPing.priorityMax) }
            ping.isLoading = extra & LivenessPing.loadingFlag != 0
            ping.isWarmingUp = extra & LivenessPing.warmingUpFlag != 0
            message = .ping(ping)
        case 2:
            var pong = LivenessPong(
                sender: sender, boot: try reader.read(), pingBoot: try reader.read(),
                pingTime: Instant(nanoseconds: try reader.read()),
                pingSequence: try reader.read(), followEpoch: try reader.read(),
                promisedAt: Instant(nanoseconds: try reader.read()),
                promise: Interval(nanoseconds: try reader.read()))
            pong.wall = Self.time(try reader.read())
            pong.clusterTime = Self.time(try reader.read())
            pong.isStalled = extra & 1 != 0
            message = .pong(pong)
        default:
            throw .invalid("liveness message type")
        }
        guard reader.remaining == 0 else { throw .invalid("liveness message length") }
        return message
    }

    /// Treats an impossible time as no clock, so that later arithmetic cannot overflow.
    private static func time(_ milliseconds: Int64) -> Int64? {
        (-timeMax...timeMax).contains(milliseconds) ? milliseconds : nil
    }

    /// About 35,000 years.
    private static let timeMax: Int64 = 1 << 50
}
