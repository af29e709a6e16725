public import RESP
public import Store

/// How a blocking command is tried for a client that may wait.
public struct BlockingAttempt: Sendable {
    /// What `$` meant when XREAD was first tried, for each of its streams; empty for other commands.
    public var lastIDs: [StreamID] = []
    /// The position of the key that was just written; 0 if any may have been. A pop is repeated only if that key has elements.
    public var key = 0
    /// The client has waited before, so a key of another type does not wake it.
    public var isLater = false
    /// Nothing was there, so the client waits. There is no reply.
    public var mustWait = false
    /// For XREADGROUP with CLAIM, the log time from which it can take a pending entry; `.max` if there is none.
    public var claimsAt: Int64?

    public init(key: Int = 0, isLater: Bool) {
        self.key = key
        self.isLater = isLater
    }

    /// A timeout in milliseconds, 0 for none. One that is too long for 64 bits is clamped.
    public static func timeout(_ request: borrowing Request, at position: Int) -> Int64? {
        guard let seconds = FloatText.parseLongDouble(request[position]) else { return nil }
        return Int64(exactly: (seconds * 1000).rounded(.up)) ?? (seconds < 0 ? .min : .max)
    }
}

extension ErrorText {
    /// Why a timeout in milliseconds is refused, if it is. Added to the time since 1970, it must fit into 64 bits.
    public static func refusal(ofTimeout milliseconds: Int64) -> StaticString? {
        if milliseconds < 0 { return "ERR timeout is negative" }
        return milliseconds > .max - 1 << 41 ? "ERR timeout is out of range" : nil
    }
}

/// What a blocking command waits for.
public enum Awaited: Int, CaseIterable, Sendable {
    case sortedSet, list, stream
}

extension CommandSpec {
    /// Whether the client may have to wait for elements: always with BLPOP, and with BLOCK for streams.
    public func mayWait(_ request: Request) -> Bool {
        guard flags.contains(.blocking), case .keyed = scope else { return false }
        return awaits != .stream || StreamReadOptions.block(in: request) != nil
    }

    /// Calls `body` with the positions of the keys whose elements a blocking command waits for.
    public func forEachAwaitedKey(of request: Request, _ body: (Int) -> Void) {
        // The second key of BLMOVE and BRPOPLPUSH is the target.
        if flags.contains(.denyoom) { return body(1) }
        keys.forEachKey(of: request, body)
    }

    public var awaits: Awaited {
        categories.contains(.stream) ? .stream : categories.contains(.list) ? .list : .sortedSet
    }

    /// How long a client of this blocking command waits, in milliseconds. Nil if it waits without end,
    /// or if the timeout is invalid: the handler then replies with an error.
    public func timeout(of request: Request) -> Int64? {
        if awaits == .stream {
            let timeout = StreamReadOptions.block(in: request).flatMap { request.integer(at: $0) }
            return timeout.flatMap { $0 > 0 ? $0 : nil }
        }
        let position = flags.contains(.movablekeys) ? 1 : request.count - 1
        guard let timeout = BlockingAttempt.timeout(request, at: position), timeout > 0 else {
            return nil
        }
        return timeout
    }
}
