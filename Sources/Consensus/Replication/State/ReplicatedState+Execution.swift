internal import Bytes
public import Commands
internal import PeerProtocol
public import RESP
public import Slots

extension CommandContext {
    /// Sets what a command brings along from its client.
    mutating func prepare(_ flags: LoggedCommand.Flags, database: Int) {
        self.database = database
        reply.version = flags.contains(.resp3) ? .three : .two
        touches = !flags.contains(.noTouch)
        areWatchedUnchanged = flags.contains(.unchanged)
        importID = flags.importID
    }
}

// Executes logged commands, with the same result on every replica.
extension ReplicatedState {
    /// No limits here: the origin checked its own when the command arrived.
    public static let anyLength = RESPLimits(
        bulkBytesMax: 1 << 60, argumentsMax: 1 << 60, inlineBytesMax: 1 << 60)

    public static let givenUpError =
        "TRYAGAIN The pieces of the command were given up, it was not executed"

    /// Executes a command at the entry's log time, and appends the reply to `context.reply`.
    mutating func execute(
        _ command: borrowing LoggedCommand, origin: Origin
    ) throws(DecodeError) -> ReplyStatus {
        context.mode = .apply
        context.prepare(command.flags, database: Int(command.database))
        if command.flags.contains(.growthRefused) {
            try refuse(command, origin: origin)
            return .complete
        }
        // Coordinators need the verdicts on their steps.
        if isRetired, command.kind != .step {
            invariant(command.kind != .effects, "a script has run in a retired group")
            try dropFragments(of: command, from: origin)
            return .moved
        }
        defer { context.writer = 0 }
        if command.kind == .effects {
            let client = command.flags.trackingClient
            if client != 0 { context.writer = origin.writer(client: client) }
            allowLongReply()
            return try applyRun(command, origin: origin)
        }
        guard isRetired || hasSlots(upTo: command.slotsEnd) else { return .moved }
        context.writer = command.flags.writer
        guard command.flags.contains(.large) else {
            var decoder = ArgumentDecoder()
            swap(&decoder, &arguments)
            defer { swap(&decoder, &arguments) }
            _ = try decoder.decode(command.arguments)
            return execute(decoder.request(over: command.arguments), command.kind, of: origin)
        }
        let reference = try LargeReference(decoding: command.arguments)
        guard let owner = reassembly.take(origin: origin, reference: reference) else {
            context.reply.error(text: Self.givenUpError)
            return .complete
        }
        // Check the reassembled command here, because only its origin has seen all of it before.
        var parser = RequestParser(limits: Self.anyLength)
        guard parser.parse(owner.span) == .request, parser.consumed == owner.count,
            command.kind.version(for: parser.request(over: owner.span)) != nil
        else {
            context.reply.error("ERR unreadable command")
            return .complete
        }
        context.argumentOwner = owner
        defer { context.argumentOwner = nil }
        return execute(parser.request(over: owner.span), command.kind, of: origin)
    }

    private mutating func execute(_ request: Request, _ kind: CommandKind, of origin: Origin)
        -> ReplyStatus
    {
        if kind == .confirmation {
            ReplyConfirmation(request)?.apply(to: &deduplication, origin: origin)
            context.reply.ok()
            return .complete
        }
        if mayHoldOnlyCopy(request, kind) { allowLongReply() }
        return run(request, kind)
    }

    private mutating func run(_ request: Request, _ kind: CommandKind) -> ReplyStatus {
        if context.refusesForImport(request, kind) { return .complete }
        // An importer combines keys only to save round trips.
        if context.importID == 0, sampler.countCommand() { sampler.sample(request, kind) }
        let status = runOne(request, kind)
        if !present.isEmpty { noteWrites(of: request, kind) }
        return status
    }

    private mutating func runOne(_ request: Request, _ kind: CommandKind) -> ReplyStatus {
        switch kind {
        case .command, .transaction:
            return Self.run(
                request, isTransaction: kind.isTransaction, slots: slots, context: &context)
        case .once, .onceTransaction:
            return runOnce(request, isTransaction: kind.isTransaction)
        case .sessionOpening:
            openOnce(request)
            return .complete
        case .step:
            applyStep(request[0])
            return .complete
        case .effects, .returned, .confirmation:
            invariantFailed("\(kind) is not a client's request")
        }
    }

    /// Executes a command or a transaction within a speculative execution, for the scripts behind it. False if they cannot follow it: its
    /// keys are not here, or replicas will refuse the whole transaction for memory.
    mutating func attempt(
        _ command: borrowing LoggedCommand, _ flags: LoggedCommand.Flags, _ random: SeededGenerator
    ) -> Bool {
        guard hasSlots(upTo: command.slotsEnd) else { return false }
        let start = context.reply.bytes.count
        context.mode = .apply
        context.prepare(flags, database: Int(command.database))
        context.lookedAt = 0
        context.random = random
        // Nobody gets the reply, and replicas that cut it execute the command alike.
        context.reply.limitReply(to: ReplicationLimits.keptReplyBytesMax)
        var decoder = ArgumentDecoder()
        swap(&decoder, &arguments)
        defer { swap(&decoder, &arguments) }
        guard (try? decoder.decode(command.arguments)) != nil else {
            invariantFailed("a checked command cannot be read")
        }
        context.allocation.hasRefused = false
        let status = run(decoder.request(over: command.arguments), command.kind)
        context.reply.bytes.truncate(to: start)
        return status == .complete && !(command.kind.isTransaction && context.allocation.hasRefused)
    }

    /// Executes a command or a transaction.
    static func run(
        _ request: Request, isTransaction: Bool, slots: SlotRange?, context: inout CommandContext
    ) -> ReplyStatus {
        if isTransaction {
            return LoggedTransaction.run(request, slots: slots, context: &context)
        }
        // Not `!= nil`: comparing a closure allocates in debug builds.
        guard case .found(let spec) = CommandTable.resolve(request), case .some = spec.handler
        else {
            invariantFailed("a command in the log that is not in the table")
        }
        guard context.owns(request, spec, in: slots) else { return .moved }
        let outcome = spec.run(&context, request)
        invariant(outcome == .done, "a command in the log did not finish")
        return .complete
    }

    /// Whether the group has the slots that a command counts on: see `CommandPayload`.
    func hasSlots(upTo end: UInt16) -> Bool {
        if isRetired { return false }
        guard end > 0, let slots else { return true }
        return slots.last.raw + 1 == end
    }

    /// Whether the group has the keys or the tenant of a command. The client's node may have chosen it by an older map.
    func owns(_ request: Request, _ spec: CommandSpec) -> Bool {
        context.owns(request, spec, in: slots)
    }
}

extension CommandContext {
    /// - Parameter slots: the group's.
    fileprivate func owns(_ request: Request, _ spec: CommandSpec, in slots: SlotRange?) -> Bool {
        guard spec.hasOwnNamespace, let slot = spec.slot(ofTenantIn: request) else {
            return ReplicatedState.owns(request, spec, slots)
        }
        return hasTenants(at: slot, in: slots)
    }
}

extension CommandSpec {
    /// The slot of the etcd tenant that a command with `hasOwnNamespace` names in the place of a key.
    public func slot(ofTenantIn request: Request) -> HashSlot? {
        var slot: HashSlot?
        keys.forEachKey(of: request) { slot = HashSlot.of(key: request[$0]) }
        return slot
    }
}

extension ReplicatedState {
    /// Whether the keys of a command are in the slots.
    static func owns(_ request: Request, _ spec: CommandSpec, _ slots: SlotRange?) -> Bool {
        guard let slots, slots.count < HashSlot.count, case .keyed = spec.scope else { return true }
        var owned = true
        spec.keys.forEachKey(of: request) { position in
            if !slots.contains(HashSlot.of(key: request[position])) { owned = false }
        }
        return owned
    }
}
