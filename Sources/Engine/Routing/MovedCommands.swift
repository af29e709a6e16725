internal import Bytes
internal import Commands
internal import Configuration
internal import DequeModule
internal import RESP
internal import Raft
internal import Replication

/// Commands of this node's clients that a group has not executed, because their keys are elsewhere now or locked. They are
/// sent again, in order, once the map names their groups and all other commands of their client are answered or here, too.
struct MovedCommands {
    struct Command {
        /// The group that did not execute it.
        let group: GroupID
        var item: CommandQueue.Item
        /// Its queue in the next group.
        let queue: OriginQueue
        /// See `ReplyStatus.returned`. It needs no newer map.
        let isReturned: Bool
        /// As in a run.
        let bytes: [UInt8]
        /// For a blocking command.
        let client: BlockedClients.Client?
        /// If it was too large for an entry.
        let large: LargeCommand?

        func withCommand<R>(_ body: (borrowing LoggedCommand) -> R) -> R {
            var reader = ByteReader(bytes.span)
            guard let command = try? LoggedCommand(from: &reader) else {
                invariantFailed("a command that was queued cannot be read")
            }
            return body(command)
        }

        func withRequest<R>(_ body: (Request) -> R) -> R {
            guard let large else {
                return withCommand { command in
                    var decoder = ArgumentDecoder()
                    guard (try? decoder.decode(command.arguments)) != nil else {
                        invariantFailed("a command that was queued cannot be read")
                    }
                    return body(decoder.request(over: command.arguments))
                }
            }
            // Its client's limits held when it came.
            var parser = RequestParser(
                limits: ReplicatedState.anyLength)
            guard parser.parse(large.command.span) == .request else {
                invariantFailed("a large command that was queued cannot be read")
            }
            return body(parser.request(over: large.command.span))
        }
    }

    /// Each client's, in the order in which it sent them.
    private var commands: [SessionID: Deque<Command>] = [:]
    /// The clients that have some, in order of their first one.
    private(set) var clients: [SessionID] = []
    /// Sessions whose gathered command must be repeated by a newer map.
    private var gathers: [SessionID] = []

    var isEmpty: Bool { commands.isEmpty && gathers.isEmpty }

    mutating func add(_ command: Command) {
        var own = commands.removeValue(forKey: command.item.session) ?? []
        if own.isEmpty { clients.append(command.item.session) }
        let earlier = own.lastIndex { Int32(bitPattern: $0.item.ticket &- command.item.ticket) < 0 }
        own.insert(command, at: earlier.map { $0 + 1 } ?? 0)
        commands[command.item.session] = own
    }

    mutating func hold(_ session: SessionID) {
        if !gathers.contains(session) { gathers.append(session) }
    }

    mutating func takeGathers() -> [SessionID] {
        defer { gathers = [] }
        return gathers
    }

    func first(of session: SessionID) -> Command? { commands[session]?.first }

    /// Whether the group has not executed one of the client's commands.
    func has(of session: SessionID, from group: GroupID) -> Bool {
        commands[session]?.contains { $0.group == group } ?? false
    }

    mutating func removeFirst(of session: SessionID) {
        _ = commands[session]?.popFirst()
        if first(of: session) == nil { removeAll(of: session) }
    }

    mutating func removeAll(of session: SessionID) {
        commands[session] = nil
        clients.removeAll { $0 == session }
    }

    /// Takes out the commands that were queued at `limit` or earlier.
    mutating func takeOld(since limit: Instant) -> [Command] {
        var old: [Command] = []
        for session in clients {
            while let command = first(of: session), command.client == nil,
                command.item.queuedAt <= limit
            {
                old.append(command)
                removeFirst(of: session)
            }
        }
        return old
    }

    /// The time of the client's commands begins anew, because they have only waited for their own predecessor.
    mutating func renew(_ session: SessionID, now: Instant) {
        for at in commands[session]?.indices ?? 0..<0 { commands[session]?[at].item.queuedAt = now }
    }

    func countAwaited(_ counts: inout [SessionID: Int]) {
        for (session, own) in commands { counts[session, default: 0] += own.count }
    }
}

extension NodeState {
    /// Whether a read was answered ahead of an earlier command of its client that is to be sent again. So is the read then.
    func followsMovedRead(_ group: GroupID, _ queue: OriginQueue, _ sequence: UInt64) -> Bool {
        guard !moved.clients.isEmpty, queue == .reads || queue == .followerReads,
            let read = routes[group].copy(queue, sequence)
        else { return false }
        return moved.has(of: read.session, from: group)
    }

    /// Keeps a command that its group did not execute. Returns false if it is not to be sent
    /// again by itself: the parts of a gathered one are asked for again together.
    mutating func keepMoved(
        _ group: GroupID, _ queue: OriginQueue, _ sequence: UInt64, isReturned: Bool,
        _ reply: Span<UInt8>,
        _ sessions: inout SessionTable, now: ClockReading
    ) -> Bool {
        let session: SessionID
        let bytes: [UInt8]
        if queue == .placedReads {
            guard let read = routes[group].placedReads.first(where: { $0.number == sequence })
            else { return false }
            (session, bytes) = (read.item.session, reply.copied)
        } else {
            guard let copy = routes[group].copy(queue, sequence) else { return false }
            (session, bytes) = copy
        }
        guard let index = sessions.index(of: session), sessions[index].gather == nil else {
            return false
        }
        let client = queue == .waiters ? routes[group].blocked[sequence] : nil
        let large = queue == .writes ? routes[group].takeLarge(sequence) : nil
        let item = routes[group].answer(
            queue, sequence, waitLimit: configuration.queueWaitLimit, now: now.boot)
        guard let item else { return false }
        moved.add(
            MovedCommands.Command(
                group: group, item: item,
                // Reads between writes stay there: in the log.
                queue: queue == .placedReads || isReturned
                    ? .writes : queue == .followerReads ? .reads : queue,
                isReturned: isReturned,
                bytes: bytes, client: client, large: large))
        sessions[index].underWay.end(group)
        sessions[index].underWay.begin(.writes, .undetermined)
        sessions[index].moved += 1
        diagnostics.count(.movedCommands)
        return true
    }

    /// The slots that the group must have to execute a command which the engine has composed; 0 for any.
    ///
    /// With several groups, a transaction that goes to one of them concerns only the keys that it names. It must not count
    /// on more: the map divides a group before the group's log does.
    func slotsEnd(for kind: CommandKind, in group: GroupID) -> UInt16 {
        kind == .command || routes.ids.onlyData != nil ? roster.slotsEnd(of: group) : 0
    }

    /// The groups of a command's keys.
    enum Owner {
        /// It names no key, so any group can execute it.
        case any
        case one(GroupID)
        case several
    }

    func owner(of moved: MovedCommands.Command) -> Owner {
        let kind = moved.withCommand { $0.kind }
        return moved.withRequest { owner(of: $0, kind) }
    }

    func owner(of request: Request, _ kind: CommandKind) -> Owner {
        var (owner, isOne): (GroupID?, Bool) = (nil, true)
        kind.forEachCommand(of: request, database: 0, withConditions: true) { request, spec, _ in
            switch spec.scope {
            case .keyed, .everyGroup(.watch):
                // A condition has its mark in front of the keys.
                let group = self.group(
                    of: request.dropFirst(WatchMark(of: request) == nil ? 0 : 1), spec)
                if owner == nil { owner = group }
                if group == nil || group != owner { isOne = false }
            case .everyGroup: if routes.ids.onlyData == nil { isOne = false }
            default: break
            }
        }
        guard isOne else { return .several }
        return owner.map { .one($0) } ?? .any
    }
}
