public import Bytes
internal import Commands
public import RESP
internal import Store

/// One command in a `TransactionStep`: `u8 use | u8 database | u8 version of RESP | arguments`.
///
/// Keys outside the group's slots are *guests*: copies that the coordinator restores for a command like SINTERSTORE, and
/// deletes right behind it. They are not locked, and cause no events.
public struct Operation: Equatable {
    /// What happens besides the locking of the command's keys.
    public enum Use: UInt8, Sendable {
        /// Nothing. A WATCH with its mark is a condition of the step.
        case lock
        /// The command gets a reply, and never takes effect. For commands that run scripts, the reply is their code.
        case ask
        /// The command gets a reply, and takes effect with the commit.
        case write
        /// The command takes effect with the commit and gets no reply, which saves its speculative execution.
        case writeBlindly
        /// A DUMP that fails if the key is large, is a stream, or can expire.
        case copy
        /// Like `copy`, but with a higher size limit.
        case copyLarge

        public var hasReply: Bool { self == .ask || self == .write || isCopy }
        public var isCopy: Bool { self == .copy || self == .copyLarge }
        public var isKept: Bool { self == .write || self == .writeBlindly }
    }

    public var use: Use
    public var database: Int
    public var version: RESPVersion
    /// See `CommandContext.isInScript`.
    public var isInScript: Bool
    /// Redis would execute the client's command beyond `maxmemory`: this is a part of RENAME, or a script's later write.
    public var ignoresMaxMemory = false

    // In the byte of the version.
    private static let scriptBit: UInt8 = 0x80
    private static let memoryBit: UInt8 = 0x40

    public init(_ use: Use, database: Int, version: RESPVersion, isInScript: Bool = false) {
        self.use = use
        self.database = database
        self.version = version
        self.isInScript = isInScript
    }

    /// Appends everything in front of the arguments.
    public func encode(into bytes: inout ByteBuffer) {
        bytes.append(use.rawValue)
        bytes.append(UInt8(database))
        bytes.append(
            version.rawValue | (isInScript ? Self.scriptBit : 0)
                | (ignoresMaxMemory ? Self.memoryBit : 0))
    }

    private static let headBytes = 3

    /// Calls `body` with each operation of a checked list, and with the place of its bytes.
    static func forEach(
        in list: Span<UInt8>, _ body: (Operation, Request, CommandSpec, Range<Int>) -> Void
    ) {
        let isSound = visit(list, body)
        invariant(isSound, "checked operations cannot be read")
    }

    /// The cluster version since which every replica can execute the list; nil if it is not sound.
    static func version(of list: Span<UInt8>, mayWrite: Bool) -> UInt32? {
        var version = UInt32(1)
        var isAllowed = true
        let isSound = visit(list) { operation, command, spec, _ in
            if operation.use.isCopy, !command.matches(0, "dump") { isAllowed = false }
            version = max(version, spec.since)
            if operation.use.isKept, !mayWrite || spec.script != nil { isAllowed = false }
        }
        return isSound && isAllowed ? version : nil
    }

    private static func visit(
        _ list: Span<UInt8>, _ body: (Operation, Request, CommandSpec, Range<Int>) -> Void
    ) -> Bool {
        var decoder = ArgumentDecoder()
        var start = 0
        while start < list.count {
            guard start + headBytes < list.count, let use = Use(rawValue: list[start]),
                list[start + 1] < Keyspace.databaseCount,
                let version = RESPVersion(rawValue: list[start + 2] & ~(scriptBit | memoryBit))
            else { return false }
            let arguments = list.extracting(start + headBytes..<list.count)
            guard let length = try? decoder.decode(arguments) else { return false }
            let request = decoder.request(over: arguments)
            guard case .found(let spec) = CommandTable.resolve(request), case .some = spec.handler
            else { return false }
            let end = start + headBytes + length
            var operation = Operation(
                use, database: Int(list[start + 1]), version: version,
                isInScript: list[start + 2] & scriptBit != 0)
            operation.ignoresMaxMemory = list[start + 2] & memoryBit != 0
            body(operation, request, spec, start..<end)
            start = end
        }
        return true
    }
}
