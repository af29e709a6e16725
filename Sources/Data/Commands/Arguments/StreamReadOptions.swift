public import Bytes
public import RESP
public import Store

/// The options of XREAD and XREADGROUP.
public struct StreamReadOptions {
    /// The positions of the keys. Each key's id follows as many positions later.
    public private(set) var keys = 0..<0
    /// The position of the group's name, which its consumer's follows.
    public private(set) var group: Int?
    public private(set) var limit = Int.max
    public private(set) var needsNoAck = false
    /// With CLAIM, how long pending entries must have been idle, in milliseconds.
    public private(set) var idleMin: Int64?

    private enum Option { case block, count, claim, streams, group, noAck, unknown }

    private static func option(_ request: borrowing Request, _ position: Int) -> Option {
        let values = request.count - position - 1
        if values >= 1, request.matches(position, "block") { return .block }
        if values >= 1, request.matches(position, "count") { return .count }
        if values >= 1, request.matches(position, "streams") { return .streams }
        if values >= 1, request.matches(position, "claim") { return .claim }
        if values >= 2, request.matches(position, "group") { return .group }
        return request.matches(position, "noack") ? .noAck : .unknown
    }

    /// Finds options without checking their values: STREAMS, or BLOCK before it.
    private static func find(_ wanted: Option, in request: borrowing Request) -> Int? {
        var position = 1
        while position < request.count {
            let option = option(request, position)
            if option == wanted { return position + 1 }
            switch option {
            case .block, .count, .claim: position += 2
            case .group: position += 3
            case .noAck: position += 1
            case .streams, .unknown: return nil
            }
        }
        return nil
    }

    /// The positions of the keys, whether the other options are right or not.
    static func keys(of request: borrowing Request) -> Range<Int>? {
        find(.streams, in: request).map { $0..<$0 + (request.count - $0) / 2 }
    }

    /// The position of the time after BLOCK.
    static func block(in request: borrowing Request) -> Int? { find(.block, in: request) }

    /// The position of the group's name.
    static func group(in request: borrowing Request) -> Int? { find(.group, in: request) }

    /// Writes the error reply and returns nil for invalid options.
    public init?(_ context: inout CommandContext, _ request: borrowing Request, isGroup: Bool) {
        var position = 1
        while position < request.count, keys.isEmpty {
            switch Self.option(request, position) {
            case .block:
                position += 1
                guard let time = request.integer(at: position) else {
                    context.reply.error("ERR timeout is not an integer or out of range")
                    return nil
                }
                if let error = ErrorText.refusal(ofTimeout: time) {
                    context.reply.error(error)
                    return nil
                }
            case .count:
                position += 1
                guard let count = context.integer(request, position) else { return nil }
                limit = count > 0 ? Int(count) : .max
            case .claim:
                position += 1
                idleMin = context.claimTime(request, position, isGroup: isGroup)
                if idleMin == nil { return nil }
            case .streams:
                let rest = request.count - position - 1
                guard rest % 2 == 0 else {
                    let (name, id) = isGroup ? ("xreadgroup", ">") : ("xread", "$")
                    context.reply.error(
                        text:
                            "ERR Unbalanced '\(name)' list of streams: for each stream key an ID or '\(id)' must be specified."
                    )
                    return nil
                }
                keys = position + 1..<position + 1 + rest / 2
            case .group:
                guard isGroup else {
                    context.reply.error(
                        "ERR The GROUP option is only supported by XREADGROUP, not by XREAD"
                    )
                    return nil
                }
                group = position + 1
                position += 2
            case .noAck:
                guard isGroup else {
                    context.reply.error(
                        "ERR The NOACK option is only supported by XREADGROUP, not by XREAD"
                    )
                    return nil
                }
                needsNoAck = true
            case .unknown:
                context.reply.error(ErrorText.syntax)
                return nil
            }
            position += 1
        }
        guard !keys.isEmpty else {
            context.reply.error(ErrorText.syntax)
            return nil
        }
        guard !isGroup || group != nil else {
            context.reply.error("ERR Missing GROUP option for XREADGROUP")
            return nil
        }
    }
}

extension CommandSpec {
    /// The position of the group for whose consumer a client waits.
    public func awaitedGroup(of request: Request) -> Int? {
        awaits == .stream ? StreamReadOptions.group(in: request) : nil
    }
}

/// `$` in an XREAD that waits: it must stay what it was when the leader first looked.
public enum StreamWait {
    /// The most bytes that `encode` adds to a command.
    public static func growth(of request: Request) -> Int {
        guard let keys = StreamReadOptions.keys(of: request) else { return 0 }
        var hasLast = false
        for position in keys.upperBound..<request.count
        where request[position].count > 0
            && [UInt8(ascii: "$"), UInt8(ascii: "+")].contains(request[position][0])
        {
            hasLast = true
        }
        return hasLast ? 42 * keys.count : 0
    }

    /// Appends the arguments with these ids after the keys.
    public static func encode(
        _ request: Request, lastIDs: [StreamID], into bytes: inout ByteBuffer
    ) {
        bytes.append(varint: UInt64(request.count))
        for position in 0..<request.count - lastIDs.count {
            bytes.append(lengthPrefixed: request[position])
        }
        for id in lastIDs { bytes.append(lengthPrefixed: StreamIDText(id).span) }
    }
}

extension CommandContext {
    /// The value of CLAIM. Writes the error reply if it is invalid.
    fileprivate mutating func claimTime(
        _ request: borrowing Request, _ position: Int, isGroup: Bool
    ) -> Int64? {
        guard isGroup else {
            return refuse("ERR The CLAIM option is only supported by XREADGROUP, not by XREAD")
        }
        guard let time = request.integer(at: position) else {
            return refuse("ERR min-idle-time is not an integer or out of range")
        }
        guard time >= 0 else { return refuse("ERR min-idle-time must be a positive integer") }
        return time
    }
}
