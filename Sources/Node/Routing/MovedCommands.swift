public import Bytes
internal import DequeModule
public import NodeCore
public import RESP
public import Raft
public import Replication

/// Commands of this node's clients that a group did not execute because their keys have moved or are locked. They are
/// resent in order once the map names their groups and each of the client's other commands has either completed or
/// ended up here too.
public struct MovedCommands {
    public struct Command {
        /// The group that did not execute it.
        public let group: GroupID
        public internal(set) var item: CommandQueue.Item
        /// Its queue in the next group.
        public let queue: OriginQueue
        /// See `ReplyStatus.returned`. It needs no newer map.
        public let isReturned: Bool
        /// It was sent as a write. A script that is returned then needs the coordinator, and otherwise only the log.
        public let wasLogged: Bool
        /// The command, encoded as in a run.
        let bytes: [UInt8]
        /// Set for a blocking command.
        public let client: BlockedClients.Client?
        /// Set if the command is too large for one log entry.
        public let large: LargeCommand?

        public init(
            group: GroupID, item: CommandQueue.Item, queue: OriginQueue, isReturned: Bool,
            wasLogged: Bool,
            bytes: [UInt8], client: BlockedClients.Client?, large: LargeCommand?
        ) {
            self.group = group
            self.item = item
            self.queue = queue
            self.isReturned = isReturned
            self.wasLogged = wasLogged
            self.bytes = bytes
            self.client = client
            self.large = large
        }

        public func withCommand<R>(_ body: (borrowing LoggedCommand) -> R) -> R {
            var reader = ByteReader(bytes.span)
            guard let command = try? LoggedCommand(from: &reader) else {
                invariantFailed("a command that was queued cannot be read")
            }
            return body(command)
        }

        public func withRequest<R>(_ body: (Request) -> R) -> R {
            guard let large else {
                return withCommand { command in
                    var decoder = ArgumentDecoder()
                    guard (try? decoder.decode(command.arguments)) != nil else {
                        invariantFailed("a command that was queued cannot be read")
                    }
                    return body(decoder.request(over: command.arguments))
                }
            }
            // The client's limits were checked when the command arrived.
            var parser = RequestParser(
                limits: ReplicatedState.anyLength)
            guard parser.parse(large.command.span) == .request else {
                invariantFailed("a large command that was queued cannot be read")
            }
            return body(parser.request(over: large.command.span))
        }
    }

    /// Each client's commands, in the order it sent them.
    private var commands: [SessionID: Deque<Command>] = [:]
    /// The clients that have commands here, in the order they were first added.
    public private(set) var clients: [SessionID] = []
    /// Sessions whose scatter-gather command must be retried with a newer map.
    private var gathers: [SessionID] = []
    /// Commands that were queued at this time or earlier are not resent, because the users that authorized them were stale.
    public var cancelledAt = Instant(nanoseconds: .min)

    var isEmpty: Bool { commands.isEmpty && gathers.isEmpty }

    public mutating func add(_ command: Command) {
        var own = commands.removeValue(forKey: command.item.session) ?? []
        if own.isEmpty { clients.append(command.item.session) }
        let earlier = own.lastIndex { Int32(bitPattern: $0.item.ticket &- command.item.ticket) < 0 }
        own.insert(command, at: earlier.map { $0 + 1 } ?? 0)
        commands[command.item.session] = own
    }

    public mutating func hold(_ session: SessionID) {
        if !gathers.contains(session) { gathers.append(session) }
    }

    public mutating func takeGathers() -> [SessionID] { exchange(&gathers, with: []) }

    public func first(of session: SessionID) -> Command? { commands[session]?.first }

    /// Whether `group` has returned one of the client's commands unexecuted.
    func has(of session: SessionID, from group: GroupID) -> Bool {
        commands[session]?.contains { $0.group == group } ?? false
    }

    public mutating func removeFirst(of session: SessionID) {
        _ = commands[session]?.popFirst()
        if first(of: session) == nil { removeAll(of: session) }
    }

    public mutating func removeAll(of session: SessionID) {
        commands[session] = nil
        clients.removeAll { $0 == session }
    }

    /// Removes and returns the commands queued at `limit` or earlier. Stops at each client's first blocking command.
    public mutating func takeOld(since limit: Instant, of sessions: [SessionID]) -> [Command] {
        var old: [Command] = []
        for session in sessions {
            while let command = first(of: session), command.client == nil,
                command.item.queuedAt <= limit
            {
                old.append(command)
                removeFirst(of: session)
            }
        }
        return old
    }

    /// Restarts the timeout of the client's commands, because they were only waiting for their own predecessor.
    public mutating func renew(_ session: SessionID, now: Instant) {
        for at in commands[session]?.indices ?? 0..<0 { commands[session]?[at].item.queuedAt = now }
    }

    func countAwaited(_ counts: inout [SessionID: Int]) {
        for (session, own) in commands { counts[session, default: 0] += own.count }
    }
}
