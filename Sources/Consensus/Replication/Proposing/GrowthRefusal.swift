internal import Bytes
internal import Commands
internal import RESP
internal import Raft
internal import Store

/// Why a leader refuses commands that add data. The log holds this in place of their arguments.
public enum GrowthRefusal: UInt8 {
    case memory = 0
    case transactionMemory = 1
    case disk = 2
    case transactionDisk = 3

    /// The error that Redis gives; for a full disk, the one for an append-only file that cannot be
    /// written.
    public var error: String {
        switch self {
        case .memory: Self.outOfMemory
        case .transactionMemory: Self.discarded + Self.outOfMemory
        case .disk: Self.diskFull
        case .transactionDisk: Self.discarded + Self.diskFull
        }
    }

    private static let discarded = "EXECABORT Transaction discarded because of: "
    private static let outOfMemory = AllocationBudget.error.description
    private static let diskFull =
        "MISCONF Errors writing to the AOF file: No space left on device"
}

extension GrowthRefusal {
    /// A copy of the run in which every command is marked that must not add data now.
    func mark(
        _ run: Span<UInt8>, _ state: borrowing ReplicatedState
    ) throws(DecodeError) -> ByteBuffer {
        var reader = ByteReader(run)
        var marked = ByteBuffer()
        let header = try RunHeader(from: &reader)
        header.encode(into: &marked)
        var decoder = ArgumentDecoder()
        for _ in 0..<header.count {
            let command = try LoggedCommand(from: &reader)
            let growth = try growth(of: command, from: header.origin, &decoder, state)
            guard growth != .none else {
                LoggedCommand.encodeHead(
                    command.kind, flags: command.flags, database: Int(command.database),
                    slotsEnd: command.slotsEnd, after: command.after,
                    argumentBytes: command.arguments.count, into: &marked)
                marked.append(command.arguments)
                continue
            }
            // The reference of a large command stays, so that replicas can drop its fragments.
            let isLarge = command.flags.contains(.large)
            LoggedCommand.encodeHead(
                command.kind, flags: command.flags.union(.growthRefused),
                database: Int(command.database), after: command.after,
                argumentBytes: 1 + (isLarge ? command.arguments.count : 0), into: &marked)
            marked.append(rawValue + (growth == .transaction ? 1 : 0))
            if isLarge { marked.append(command.arguments) }
        }
        return marked
    }

    private enum Growth {
        case none, command, transaction
    }

    private func growth(
        of command: borrowing LoggedCommand, from origin: Origin,
        _ decoder: inout ArgumentDecoder, _ state: borrowing ReplicatedState
    ) throws(DecodeError) -> Growth {
        if command.flags.contains(.abandoned) { return .none }
        if command.flags.contains(.large) {
            let reference = try LargeReference(decoding: command.arguments)
            if command.kind == .step {
                let adds = state.reassembly.lend(origin: origin, reference) {
                    CommandKind.step.version(for: $0) != nil && TransactionStep.addsData($0[0])
                }
                return adds == false ? .none : .command
            }
            return state.reassembly.startsGrowth(origin: origin, reference, command.kind)
                ? .command : .none
        }
        _ = try decoder.decode(command.arguments)
        var request = decoder.request(over: command.arguments)
        if command.kind == .step { return TransactionStep.addsData(request[0]) ? .command : .none }
        if command.kind.isOnce {
            // A repeated command adds nothing, and its client waits for the first reply.
            if state.knowsOnce(request) { return .none }
            request = OnceCall.command(of: request)
        }
        if command.kind.isTransaction {
            return LoggedTransaction.addsData(request) ? .transaction : .none
        }
        guard case .found(let spec) = CommandTable.resolve(request) else { return .none }
        return spec.flags.contains(.denyoom) ? .command : .none
    }
}

extension ReplicatedState {
    /// The ceilings for an entry that is proposed now.
    func ceilings(inTerm term: Term, _ moment: Moment) -> AllocationBudget.Ceilings? {
        guard let share = moment.memory else { return nil }
        if holdsTenants {
            return context.allocation.ceilings(
                inTerm: term, soft: MemoryShare.unlimited, hard: share.tenants)
        }
        let reserved = transactions.parts.values.reduce(0) { $0 + $1.reservedBytes }
        return context.allocation.ceilings(
            inTerm: term, soft: share.soft - reserved, hard: share.hard - reserved,
            overshoot: share.overshoot.map { $0 - reserved })
    }

    /// Replies to a command that the leader refused.
    mutating func refuse(
        _ command: borrowing LoggedCommand, origin: Origin
    ) throws(DecodeError) {
        var reader = ByteReader(command.arguments)
        let refusal: GrowthRefusal = try reader.readCase("refusal")
        try dropFragments(of: command, from: origin)
        context.reply.error(text: refusal.error)
    }
}

extension TransactionStep {
    /// Whether a checked step prepares a write that may add data. A commit is never refused.
    static func addsData(_ bytes: Span<UInt8>) -> Bool {
        let (step, rest) = decoding(bytes)
        guard step.action == .prepare else { return false }
        var adds = false
        Operation.forEach(in: bytes.extracting(rest)) { operation, _, spec, _ in
            if operation.use.isKept, !operation.ignoresMaxMemory, spec.flags.contains(.denyoom) {
                adds = true
            }
        }
        return adds
    }
}

extension LoggedTransaction {
    /// Whether one of the queued commands may add data.
    static func addsData(_ request: Request) -> Bool {
        var decoder = ArgumentDecoder()
        for position in 1..<request.count {
            let encoded = request[position]
            guard (try? decoder.decode(encoded)) != nil,
                case .found(let spec) = CommandTable.resolve(decoder.request(over: encoded))
            else { continue }
            if spec.flags.contains(.denyoom) { return true }
        }
        return false
    }
}

extension LoggedTransaction {
    /// Whether `maxmemory` lets a transaction begin. If not, writes the error reply.
    static func admit(_ request: Request, _ context: inout CommandContext) -> Bool {
        guard context.allocation.isBeyondSoftCeiling, addsData(request) else { return true }
        context.reply.error(text: GrowthRefusal.transactionMemory.error)
        return false
    }

    /// Whether none of the queued commands will be refused for memory. If one would, writes the error reply.
    ///
    /// A command's size can depend on those before it, so a transaction with charged commands is executed speculatively
    /// first. Inside a `ScriptBatch` that is not possible: there the caller looks at `hasRefused` afterwards.
    static func fits(_ request: Request, from first: Int, _ context: inout CommandContext) -> Bool {
        guard context.allocation.ceilings != nil, !context.keyspace.isSpeculating else {
            return true
        }
        var isCharged = false
        forEachCommand(of: request, database: 0, withConditions: false) { _, spec, _ in
            if spec.traits.contains(.charged) { isCharged = true }
        }
        guard isCharged else { return true }
        let before = (context.allocation, context.database, context.random, context.lookedAt)
        let events = context.events.take()
        let scripts = context.scripts
        var unread = ReplyWriter(version: context.reply.version)
        unread.limitReply(to: 1024)
        swap(&unread, &context.reply)
        context.allocation.hasRefused = false
        context.keyspace.beginSpeculation()
        context.allocation.speculation = SpeculationMeter()
        runAll(request, from: first, &context)
        context.keyspace.endSpeculation()
        let hasRefused = context.allocation.hasRefused
        swap(&unread, &context.reply)
        context.events = events
        context.scripts.restore(scripts)
        (context.allocation, context.database, context.random, context.lookedAt) = before
        if hasRefused { context.reply.error(text: GrowthRefusal.transactionMemory.error) }
        return !hasRefused
    }
}
