public import Access
internal import Bytes
internal import Commands
public import NodeCore
public import RESP
public import Replication

/// The options of CLIENT TRACKING ON.
public struct TrackingOptions {
    public enum Mode { case always, optIn, optOut, broadcast }

    public private(set) var mode = Mode.always
    /// NOLOOP.
    public private(set) var ignoresOwnWrites = false
    /// REDIRECT: a client id, or 0.
    public private(set) var redirect: Int64 = 0
    var prefixes: [[UInt8]] = []

    public struct Refusal: Error { public let text: String }

    /// - Parameter current: the options in force, to whose prefixes the new ones are added.
    public init(_ request: NodeRequest, over current: TrackingOptions?) throws(Refusal) {
        var modes: Set<Mode> = []
        var at = 3
        while at < request.count {
            let hasValue = at + 1 < request.count
            switch request.word(at) {
            case "bcast": modes.insert(.broadcast)
            case "optin": modes.insert(.optIn)
            case "optout": modes.insert(.optOut)
            case "noloop": ignoresOwnWrites = true
            case "prefix" where hasValue:
                at += 1
                prefixes.append(request.arguments[at])
            case "redirect" where hasValue:
                at += 1
                guard redirect == 0 else {
                    throw Refusal(text: "ERR A client can only redirect to a single other client")
                }
                guard let id = request.integer(at) else {
                    throw Refusal(text: "\(ErrorText.notAnInteger)")
                }
                guard id > 0 else { throw Self.noTarget }
                redirect = id
            default: throw Refusal(text: "ERR syntax error")
            }
            at += 1
        }
        guard request.word(2) == "on" else { return }
        if let text = Self.conflict(modes, hasPrefixes: !prefixes.isEmpty, current?.mode) {
            throw Refusal(text: text)
        }
        mode = modes.first ?? .always
        if mode == .broadcast { try addPrefixes(to: current?.prefixes ?? []) }
    }

    public static let noTarget = Refusal(
        text: "ERR The client ID you want redirect to does not exist")
    /// Every changed key is compared with all of them.
    private static let prefixesMax = 256

    private static func conflict(_ modes: Set<Mode>, hasPrefixes: Bool, _ current: Mode?) -> String?
    {
        let broadcasts = modes.contains(.broadcast)
        if hasPrefixes, !broadcasts { return "ERR PREFIX option requires BCAST mode to be enabled" }
        if let current, broadcasts != (current == .broadcast) {
            return
                "ERR You can't switch BCAST mode on/off while tracking is on. Send CLIENT TRACKING OFF first"
        }
        if modes.count > 1 {
            return broadcasts
                ? "ERR OPTIN and OPTOUT are not compatible with BCAST"
                : "ERR You can't specify both OPTIN mode and OPTOUT mode"
        }
        guard let current, current != .always, let wanted = modes.first, wanted != current else {
            return nil
        }
        return
            "ERR You can't switch OPTIN/OPTOUT mode while tracking is on. Send CLIENT TRACKING OFF first"
    }

    private mutating func addPrefixes(to known: [[UInt8]]) throws(Refusal) {
        guard known.count + prefixes.count <= Self.prefixesMax else {
            throw Refusal(text: "ERR A client can have at most \(Self.prefixesMax) prefixes")
        }
        for (at, prefix) in prefixes.enumerated() {
            for (others, which) in [
                (known[...], "an existing"), (prefixes[(at + 1)...], "another provided"),
            ] {
                guard
                    let other = others.first(where: {
                        $0.starts(with: prefix) || prefix.starts(with: $0)
                    })
                else { continue }
                throw Refusal(
                    text:
                        "ERR Prefix '\(prefix.span.text)' overlaps with \(which) prefix '\(other.span.text)'. Prefixes for a single client must not overlap."
                )
            }
        }
        prefixes = Set(known + (prefixes.isEmpty ? [[]] : prefixes)).sorted {
            $0.lexicographicallyPrecedes($1)
        }
    }
}

/// A client that has tracking on.
public final class TrackingClient {
    /// An invalidation that must be sent, and possibly once more.
    struct Invalidation {
        /// Nil for all keys.
        let key: [UInt8]?
        /// The end of the client's last read that may concern it, as a ticket of `ReplyOrder`.
        let readsEnd: UInt32
    }

    let session: SessionID
    /// Marks its writes in the journal: see `CommandContext.writer`.
    public let writer: UInt64
    /// Marks the writes of its scripts in the same way.
    public let scriptFlags: LoggedCommand.Flags
    public internal(set) var options: TrackingOptions {
        didSet { prefixBytes = options.prefixes.heldBytes }
    }
    /// The session with the id `options.redirect`.
    var target: SessionID?
    public internal(set) var isRedirectBroken = false
    /// CLIENT CACHING has made an exception of the next command or transaction.
    public var isExcepted = false
    /// Whether it has read a key since it was last told to drop all.
    var hasKeys = false
    var readsEnd: UInt32 = 0
    var isEnded = false
    /// What has changed in this turn.
    var due: [Invalidation] = []
    /// Invalidations that have overtaken the reply to a read. They are repeated behind it.
    var repeats: [Invalidation] = [] {
        didSet { repeatBytes = repeats.reduce(0) { $0 + ($1.key ?? []).heldBytes } }
    }
    private var prefixBytes: Int
    private var repeatBytes = 0

    /// Its keys in the tracker's table are not included: `tracking-table-max-keys` bounds those.
    public var heldBytes: Int { prefixBytes + repeatBytes }

    init(
        _ session: SessionID, clientID: Int64, _ options: TrackingOptions,
        _ context: borrowing NodeContext
    ) {
        self.session = session
        self.options = options
        prefixBytes = options.prefixes.heldBytes
        let id = UInt32(truncatingIfNeeded: clientID)
        writer = context.origin.writer(client: id)
        scriptFlags = LoggedCommand.Flags(trackingClient: id)
    }

    /// Whether the keys of its next read are tracked.
    var tracksRead: Bool {
        switch options.mode {
        case .always, .broadcast: true
        case .optIn: isExcepted
        case .optOut: !isExcepted
        }
    }

    /// The reply of CLIENT TRACKINGINFO.
    public static func describe(_ client: TrackingClient?, to reply: inout ReplyWriter) {
        var flags = [client == nil ? "off" : "on"]
        if let client {
            switch client.options.mode {
            case .always: break
            case .broadcast: flags.append("bcast")
            case .optIn: flags += client.isExcepted ? ["optin", "caching-yes"] : ["optin"]
            case .optOut: flags += client.isExcepted ? ["optout", "caching-no"] : ["optout"]
            }
            if client.options.ignoresOwnWrites { flags.append("noloop") }
            if client.isRedirectBroken { flags.append("broken_redirect") }
        }
        reply.map(3)
        reply.bulk("flags")
        reply.set(flags.count)
        for flag in flags { reply.bulk(flag) }
        reply.field("redirect", integer: client?.options.redirect ?? -1)
        reply.bulk("prefixes")
        reply.array(client?.options.prefixes.count ?? 0)
        for prefix in client?.options.prefixes ?? [] { reply.bulk(prefix.span) }
    }

    /// CLIENT CACHING. Returns the error, if any.
    public static func except(_ client: TrackingClient?, _ word: String) -> String? {
        guard let client else {
            return
                "ERR CLIENT CACHING can be called only when the client is in tracking mode. Send CLIENT TRACKING ON with OPTIN or OPTOUT first"
        }
        guard word == "yes" || word == "no" else { return "ERR syntax error" }
        guard client.options.mode == (word == "yes" ? .optIn : .optOut) else {
            return
                "ERR CLIENT CACHING \(word.uppercased()) is only valid when tracking is enabled in \(word == "yes" ? "OPTIN" : "OPTOUT") mode."
        }
        client.isExcepted = true
        return nil
    }
}

/// What the tracker must know about a connection at the end of a turn.
public struct TrackedConnection {
    let user: User?
    let version: RESPVersion
    let isSubscriber: Bool
    /// The tickets of the commands in flight, which may wrap around.
    private let inFlight: (first: UInt32, count: Int)

    public init(
        user: User?, version: RESPVersion, isSubscriber: Bool, inFlight: (first: UInt32, count: Int)
    ) {
        self.user = user
        self.version = version
        self.isSubscriber = isSubscriber
        self.inFlight = inFlight
    }

    /// Whether the last read that an invalidation may concern is still in flight.
    func awaitsRead(before invalidation: TrackingClient.Invalidation) -> Bool {
        invalidation.readsEnd &- inFlight.first &- 1 < UInt32(inFlight.count)
    }
}
