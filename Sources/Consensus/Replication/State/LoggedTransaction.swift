internal import Bytes
public import Commands
internal import PeerProtocol
public import RESP
internal import Slots
internal import Store

/// A transaction in the log: `EXEC`, with each queued command in binary form as one argument. In front
/// of them there may be conditions (`WatchMark`).
public enum LoggedTransaction {
    /// The cluster version since which every replica can decode and execute all queued commands;
    /// nil if the request is not a sound transaction.
    static func version(for request: Request) -> UInt32? {
        guard request.matches(0, "exec"), request.count > 1 else { return nil }
        var version: UInt32 = 1
        var decoder = ArgumentDecoder()
        for position in 1..<request.count {
            let encoded = request[position]
            guard let length = try? decoder.decode(encoded), length == encoded.count else {
                return nil
            }
            let command = decoder.request(over: encoded)
            guard case .found(let spec) = CommandTable.resolve(command),
                runsOnReplicas(spec)
            else { return nil }
            version = max(version, spec.since)
        }
        return version
    }

    /// Whether a queued command is logged as the client sent it.
    public static func runsOnReplicas(_ spec: CommandSpec) -> Bool {
        spec.handler != nil || isServable(spec) || isSelect(spec)
    }

    /// PING and ECHO, which any node that executes the transaction can serve.
    public static func isServable(_ spec: CommandSpec) -> Bool {
        switch spec.scope {
        case .node(.ping), .node(.echo): true
        default: false
        }
    }

    private static func isSelect(_ spec: CommandSpec) -> Bool {
        if case .node(.select) = spec.scope { true } else { false }
    }

    /// Whether one of the queued commands runs a script.
    static func runsScript(_ request: Request) -> Bool {
        var decoder = ArgumentDecoder()
        for position in 1..<request.count {
            guard (try? decoder.decode(request[position])) != nil else { continue }
            if CommandKind.script(of: decoder.request(over: request[position])) { return true }
        }
        return false
    }

    /// The position of the first queued command, behind the conditions.
    public static func firstCommand(of request: Request) -> Int {
        var decoder = ArgumentDecoder()
        var position = 1
        while position < request.count, (try? decoder.decode(request[position])) != nil,
            WatchMark(of: decoder.request(over: request[position])) != nil
        {
            position += 1
        }
        return position
    }

    /// Calls `body` with each queued command and its database.
    static func forEachCommand(
        of request: Request, database: Int, withConditions: Bool,
        _ body: (Request, CommandSpec, Int) -> Void
    ) {
        var decoder = ArgumentDecoder()
        var database = database
        for position in (withConditions ? 1 : firstCommand(of: request))..<request.count {
            let encoded = request[position]
            guard (try? decoder.decode(encoded)) != nil else { continue }
            let command = decoder.request(over: encoded)
            guard case .found(let spec) = CommandTable.resolve(command) else { continue }
            if isSelect(spec) {
                database = selected(by: command) ?? database
            } else {
                body(command, spec, database)
            }
        }
    }

    /// The database that a queued SELECT chooses; nil if it names none.
    public static func selected(by command: Request) -> Int? {
        guard let number = command.integer(at: 1),
            (0..<Keyspace.databaseCount).contains(Int(number))
        else { return nil }
        return Int(number)
    }

    /// Executes the queued commands in order. The reply is an array of their replies, or nil if watched
    /// keys have changed.
    static func run(_ request: Request, slots: SlotRange?, context: inout CommandContext)
        -> ReplyStatus
    {
        guard owns(request, slots) else { return .moved }
        let first = firstCommand(of: request)
        if first > 1, !context.areWatchedUnchanged {
            context.reply.nullArray()
            return .complete
        }
        if admit(request, &context), fits(request, from: first, &context) {
            runAll(request, from: first, &context)
        }
        return .complete
    }

    /// Executes the queued commands from position `first` on.
    static func runAll(_ request: Request, from first: Int, _ context: inout CommandContext) {
        var decoder = ArgumentDecoder()
        context.allocation.enforcement = .hard
        defer { context.allocation.enforcement = .both }
        context.reply.array(request.count - first)
        // Each command gets its own random seed: if its reply is cut, it may stop early on some
        // replicas.
        var seeds = context.random
        for position in first..<request.count {
            context.random = SeededGenerator(seed: seeds.next())
            let encoded = request[position]
            guard (try? decoder.decode(encoded)) != nil else {
                invariantFailed("a queued command that cannot be read")
            }
            runOne(decoder.request(over: encoded), &context)
        }
    }

    /// Executes a queued command.
    public static func runOne(_ command: Request, _ context: inout CommandContext) {
        guard case .found(let spec) = CommandTable.resolve(command) else {
            invariantFailed("a queued command that is not in the table")
        }
        if spec.handler != nil {
            let outcome = spec.run(&context, command)
            invariant(outcome == .done, "a queued command did not finish")
        } else if isSelect(spec) {
            // This sets the database for the commands that follow. The client's node writes the
            // actual reply, which may be an error.
            context.database = selected(by: command) ?? context.database
            context.reply.ok()
        } else if command.count > 1 {
            context.reply.bulk(command[1])
        } else {
            context.reply.simple("PONG")
        }
    }

    /// Whether the keys of all queued commands are in the slots.
    static func owns(_ request: Request, _ slots: SlotRange?) -> Bool {
        guard let slots, slots.count < HashSlot.count else { return true }
        var decoder = ArgumentDecoder()
        for position in 1..<request.count {
            guard (try? decoder.decode(request[position])) != nil else { return false }
            let command = decoder.request(over: request[position])
            guard case .found(let spec) = CommandTable.resolve(command),
                ReplicatedState.owns(command, spec, slots)
            else { return false }
        }
        return true
    }
}
