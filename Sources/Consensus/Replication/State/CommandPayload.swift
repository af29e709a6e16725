public import Bytes
internal import Commands
internal import Slots
internal import Store

/// The payload of an entry of kind `commands`, and of a forward frame.
///
///     payload:  u8 format version (3 or 5) | log time (`LogTime`) | u64 seed | [ceilings] | [allowance] | run ...
///     ceilings: term | soft | hard | overshoot         (`AllocationBudget`; in version 5)
///     allowance: u8 count of 8 MiB                     (`ReplyRetention`; if 128 is added to the version)
///     run:      origin node | origin boot | replied | first number | count | command ...
///     replied:  floor | count of ranges | (gap | length) ...         (`NumberSet`)
///     command:  u8 kind | u8 flags | u8 database | [user] | [import] | [client] | slots | after | length | arguments
///
/// Numbers without a type are LEB128. A run consists of commands from one origin with consecutive
/// numbers. A forward frame carries one run, and the leader copies it into the entry unchanged.
///
/// `replied` are the commands that the origin needs no reply to: all below its oldest pending
/// one, the floor, and some above it. Replicas need not keep the replies to these.
///
/// `user` follows if 128 is added to the database: see `Flags.user`. No effect of apply depends on it.
/// `import` follows if 64 is added: the command is executed only while that import lasts (`ImportFence`).
/// `client` follows if 32 is added: twice `Flags.trackingClient`, plus 1 for `Flags.readOnlyScripts`.
///
/// `slots` is 0, or the end of the group's slots as the client's node knows them (the last one plus one), for a command
/// that concerns all keys of the group. If they are others by now, the command is not executed.
///
/// `after` is 0, or how far back the previous command of the same client is, if that one had no
/// reply when this one was queued. A command never takes effect before that one is finished.
///
/// An entry that may give elements to clients that wait for them (BLPOP) begins with runs of these
/// waiters: see `PresentWaiters`.
///
/// Flags:
/// - 1: the client speaks RESP3.
/// - 2: the arguments are a reference to a large command, whose fragments came earlier
///   (`LargeReference`).
/// - 4: abandoned. The command uses up its number and changes nothing.
/// - 8: the leader refused the command for lack of memory or disk space. It changes nothing, and
///   its reply is that error. Instead of arguments it has a `GrowthRefusal`, followed by the
///   reference if the command is large.
/// - 16: the command does not count as a use of its keys.
/// - 32: on reads: the command is WATCH. On waiters: the client has waited before. With 128: the origin has monitors.
/// - 64: the leader found the watched keys of this transaction unchanged. Without this flag, a
///   transaction that begins with WATCH changes nothing, and its reply is nil. On waiters: it only peeks.
/// - 128: the command runs scripts. The leader executes it, and logs a `ScriptRun` instead, unless it came as a read.
enum CommandPayload {
    static let version: UInt8 = 3
    private static let versionWithCeilings: UInt8 = 5
    private static let hasAllowance: UInt8 = 0x80
    private static let allowanceUnit = 8 << 20

    /// - Parameter allowance: for long replies, in bytes. It is rounded down.
    static func appendHeader(
        time: LogTime, seed: UInt64, ceilings: AllocationBudget.Ceilings? = nil,
        allowance: Int = 0, to bytes: inout ByteBuffer
    ) {
        let format = ceilings == nil ? version : versionWithCeilings
        bytes.append(allowance > 0 ? format | hasAllowance : format)
        time.encode(into: &bytes)
        bytes.append(littleEndian: seed)
        ceilings?.encode(into: &bytes)
        if allowance > 0 { bytes.append(UInt8(allowance / allowanceUnit)) }
    }

    static func readHeader(from reader: inout ByteReader) throws(DecodeError) -> (
        time: LogTime, seed: UInt64, ceilings: AllocationBudget.Ceilings?, allowance: Int
    ) {
        let first = try reader.read(UInt8.self)
        let format = first & ~hasAllowance
        guard format == version || format == versionWithCeilings else {
            throw .invalid("payload version")
        }
        let time = try LogTime(from: &reader)
        let seed: UInt64 = try reader.read()
        let ceilings = format == version ? nil : try AllocationBudget.Ceilings(from: &reader)
        let allowance = format == first ? 0 : Int(try reader.read(UInt8.self)) * allowanceUnit
        guard allowance <= ReplicationLimits.overflowReplyBytes.upperBound else {
            throw .invalid("allowance")
        }
        return (time, seed, ceilings, allowance)
    }

    /// The generator of a command: `ordinal` is its place in an entry with this seed, from 1 on.
    static func random(seed: UInt64, ordinal: UInt64) -> SeededGenerator {
        SeededGenerator(seed: seed &+ ordinal &* 0x9e37_79b9_7f4a_7c15)
    }
}

/// The source of commands: a node and one start of its process.
public struct Origin: Hashable, Sendable {
    public var node: UInt16
    public var boot: UInt64

    public init(node: UInt16, boot: UInt64) {
        self.node = node
        self.boot = boot
    }

    func encode(into bytes: inout ByteBuffer) {
        bytes.append(varint: UInt64(node))
        bytes.append(varint: boot)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        let node: UInt16 = try reader.readNumber("origin")
        self.init(node: node, boot: try reader.readVarint())
    }

    /// The `CommandContext.writer` of one of its clients. It differs from those of other nodes and of earlier starts, whose writes
    /// may still be in flight.
    public func writer(client: UInt32) -> UInt64 {
        UInt64(node & 0xfff) << 44 | (boot & 0xfff) << 32 | UInt64(client & 0x7fff_ffff)
    }

    /// No node has an id with this bit (`ClusterMap.reservedNodes`).
    private static let waiterBit: UInt16 = 0x8000

    /// The node's clients that wait in blocking commands. They are numbered apart from its other
    /// commands, because they may get their replies hours later.
    var ofWaiters: Origin { Origin(node: node | Self.waiterBit, boot: boot) }
    var isOfWaiters: Bool { node & Self.waiterBit != 0 }
    /// The node itself.
    var plain: Origin { Origin(node: node & ~Self.waiterBit, boot: boot) }
}

/// The header of a run.
public struct RunHeader: Equatable {
    public var origin: Origin
    public var replied: NumberSet
    public var first: UInt64
    public var count: Int

    /// Ranges in `replied`. An origin with more names them in turn.
    public static let rangesMax = 16
    /// Upper limit of the encoded size.
    public static let encodedBytesMax = 3 + 10 + 10 + 1 + rangesMax * 20 + 10 + 5

    public func encode(into bytes: inout ByteBuffer) {
        invariant(replied.ranges.count <= Self.rangesMax, "a run names too many ranges")
        origin.encode(into: &bytes)
        replied.encode(into: &bytes)
        bytes.append(varint: first)
        bytes.append(varint: UInt64(count))
    }

    public init(origin: Origin, replied: NumberSet, first: UInt64, count: Int) {
        self.origin = origin
        self.replied = replied
        self.first = first
        self.count = count
    }

    public init(from reader: inout ByteReader) throws(DecodeError) {
        origin = try Origin(from: &reader)
        replied = try NumberSet(from: &reader)
        guard replied.ranges.count <= Self.rangesMax else { throw .invalid("replied") }
        first = try reader.readVarint()
        count = try reader.readCount()
        guard count >= 1, count <= reader.remaining / LoggedCommand.encodedBytesMin else {
            throw .invalid("run length")
        }
        // Numbers must not overflow. No process comes near the limit.
        guard first >= replied.floor, first < NumberSet.numberMax - UInt64(count) else {
            throw .invalid("run number")
        }
    }
}

/// One command of a run. It borrows the payload.
public struct LoggedCommand: ~Escapable {
    public struct Flags: OptionSet, Sendable {
        /// The flags in the low byte, and `user`, `importID` and `client` above it: they travel wherever the flags do.
        public let rawValue: UInt128

        public init(rawValue: UInt128) { self.rawValue = rawValue }
        public init(byte: UInt8) { rawValue = UInt128(byte) }
        public init(user: UInt64) { rawValue = UInt128(user << 8) }
        public init(importID: UInt32) { rawValue = UInt128(importID) << 64 }
        /// - Parameter trackingClient: only its lower 31 bits are kept.
        public init(trackingClient: UInt32) { rawValue = UInt128(trackingClient) << 97 }
        fileprivate init(client: UInt32) { rawValue = UInt128(client) << 96 }

        /// The flags as they are encoded.
        public var byte: UInt8 { UInt8(truncatingIfNeeded: rawValue) }
        /// For a command that runs scripts, the `User.number` whose permissions they have; 0 if they have all.
        public var user: UInt64 { UInt64(truncatingIfNeeded: rawValue) >> 8 }
        /// See `CommandContext.importID`.
        public var importID: UInt32 { UInt32(truncatingIfNeeded: rawValue >> 64) }
        /// A command without scripts has its `CommandContext.writer` in that place.
        public var writer: UInt64 { contains(.scripted) ? 0 : user }
        /// For a command that runs scripts, the id of its client if that tracks keys with NOLOOP; otherwise 0.
        var trackingClient: UInt32 { client >> 1 }
        fileprivate var client: UInt32 { UInt32(rawValue >> 96) }
        /// The command's scripts may run but not write, because the cluster is a standby or is importing data.
        public static let readOnlyScripts = Flags(rawValue: 1 << 96)
        public static let resp3 = Flags(rawValue: 1)
        public static let large = Flags(rawValue: 2)
        /// The read is a WAIT.
        public static let countsReplicas = Flags(rawValue: 2)
        public static let abandoned = Flags(rawValue: 4)
        public static let growthRefused = Flags(rawValue: 8)
        /// The command does not count as a use of its keys.
        public static let noTouch = Flags(rawValue: 16)
        /// The read is a WATCH.
        public static let watches = Flags(rawValue: 32)
        /// The waiter's client has waited before.
        public static let hasWaited = Flags(rawValue: 32)
        /// The origin has monitors, which want to see what the command's scripts call.
        public static let monitored = Flags(rawValue: 32)
        /// The leader found the transaction's watched keys unchanged.
        public static let unchanged = Flags(rawValue: 64)
        /// The waiter takes nothing. It only hears that there is something.
        public static let peeks = Flags(rawValue: 64)
        /// The command runs scripts, so the leader must execute it.
        public static let scripted = Flags(rawValue: 128)
        /// What only leaders set.
        public static let decisions: Flags = [.growthRefused, .unchanged]
    }

    public let kind: CommandKind
    public let flags: Flags
    public let database: UInt8
    /// See `slots` above.
    public let slotsEnd: UInt16
    public let after: UInt64
    public let arguments: Span<UInt8>

    static let encodedBytesMin = 6
    private static let hasUser: UInt8 = 0x80
    private static let hasImport: UInt8 = 0x40
    private static let hasClient: UInt8 = 0x20
    /// Where the flags are in an encoded command.
    public static let flagsOffset = 1

    @_lifetime(copy reader)
    public init(from reader: inout ByteReader) throws(DecodeError) {
        kind = try reader.readCase("command kind")
        let byte: UInt8 = try reader.read()
        let place: UInt8 = try reader.read()
        let user = place & Self.hasUser == 0 ? 0 : try reader.readVarint()
        let importID: UInt32 = place & Self.hasImport == 0 ? 0 : try reader.readNumber()
        let client: UInt32 = place & Self.hasClient == 0 ? 0 : try reader.readNumber()
        flags = Flags(byte: byte).union(Flags(user: user)).union(Flags(importID: importID))
            .union(Flags(client: client))
        database = place & ~(Self.hasUser | Self.hasImport | Self.hasClient)
        guard database < 16 else { throw .invalid("database") }
        guard let end = UInt16(exactly: try reader.readVarint()), end <= HashSlot.count else {
            throw .invalid("slots")
        }
        slotsEnd = end
        after = try reader.readVarint()
        arguments = try reader.readLengthPrefixed()
    }

    /// Appends everything but the arguments' bytes.
    public static func encodeHead(
        _ kind: CommandKind = .command, flags: Flags, database: Int, slotsEnd: UInt16 = 0,
        after: UInt64 = 0,
        argumentBytes: Int, into bytes: inout ByteBuffer
    ) {
        invariant(
            database >= 0 && database < Keyspace.databaseCount, "a command for no database")
        bytes.append(kind.rawValue)
        bytes.append(flags.byte)
        bytes.append(
            UInt8(database) | (flags.user == 0 ? 0 : hasUser)
                | (flags.importID == 0 ? 0 : hasImport) | (flags.client == 0 ? 0 : hasClient))
        if flags.user != 0 { bytes.append(varint: flags.user) }
        if flags.importID != 0 { bytes.append(varint: UInt64(flags.importID)) }
        if flags.client != 0 { bytes.append(varint: UInt64(flags.client)) }
        bytes.append(varint: UInt64(slotsEnd))
        bytes.append(varint: after)
        bytes.append(varint: UInt64(argumentBytes))
    }
}

/// Represents a command in a run that is too large for one entry.
public struct LargeReference: Equatable {
    /// The command's number among the large commands of its origin.
    public var command: UInt64
    /// Length of the command in bytes.
    public var length: UInt64

    public func encode(into bytes: inout ByteBuffer) {
        bytes.append(varint: command)
        bytes.append(varint: length)
    }

    public init(command: UInt64, length: UInt64) {
        self.command = command
        self.length = length
    }

    public init(decoding bytes: Span<UInt8>) throws(DecodeError) {
        var reader = ByteReader(bytes)
        command = try reader.readVarint()
        length = try reader.readVarint()
    }
}
