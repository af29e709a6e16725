public import Commands
public import RESP

/// What a logged command is. Whatever handles it relies on the kind and compares no names. So the
/// kind is checked where a command enters the log.
public enum CommandKind: UInt8 {
    /// A command of the table.
    case command = 0
    /// `EXEC` with the queued commands (`LoggedTransaction`).
    case transaction = 1
    /// `SKEIN.ONCE` with a command.
    case once = 2
    /// `SKEIN.ONCE` with a transaction.
    case onceTransaction = 3
    /// `SKEIN.SESSION OPEN`.
    case sessionOpening = 4
    /// What scripts have written, instead of the command that ran them (`ScriptRun`). Only leaders
    /// log it.
    case effects = 5
    /// A `TransactionStep`; among reads, a `ReadStep`.
    case step = 6
    /// In place of a command whose script needs keys that are locked or in other groups. Only leaders log it.
    case returned = 7
    /// A `ReplyConfirmation`.
    case confirmation = 8

    public var isOnce: Bool { self == .once || self == .onceTransaction }
    public var isTransaction: Bool { self == .transaction || self == .onceTransaction }

    /// The cluster version since which every replica can decode and execute the request, now and on
    /// every replay; nil if the request is not a sound one of this kind.
    public func version(for request: Request) -> UInt32? {
        switch self {
        case .command:
            guard case .found(let spec) = CommandTable.resolve(request), case .some = spec.handler
            else { return nil }
            return spec.since
        case .transaction:
            return LoggedTransaction.version(for: request)
        case .once, .onceTransaction:
            guard OnceCall.isSound(request) else { return nil }
            let command = OnceCall.command(of: request)
            if isTransaction { return LoggedTransaction.version(for: command) }
            guard case .found(let spec) = CommandTable.resolve(command), OnceCall.mayCarry(spec)
            else { return nil }
            return spec.since
        case .sessionOpening:
            return OnceCall.window(ofOpening: request) == nil ? nil : 1
        case .step: return request.count == 1 ? TransactionStep.version(of: request[0]) : nil
        case .confirmation: return ReplyConfirmation(request) == nil ? nil : ReplyConfirmation.since
        case .effects, .returned: return nil
        }
    }

    /// Calls `body` with each command of the table that a sound request of this kind executes, and with
    /// its database.
    ///
    /// - Parameter withConditions: whether the WATCHes in front of a transaction count.
    public func forEachCommand(
        of request: Request, database: Int, withConditions: Bool = false,
        _ body: (Request, CommandSpec, Int) -> Void
    ) {
        switch self {
        case .sessionOpening, .effects, .step, .returned, .confirmation: return
        case .once, .onceTransaction:
            let inner: CommandKind = isTransaction ? .transaction : .command
            inner.forEachCommand(
                of: OnceCall.command(of: request), database: database,
                withConditions: withConditions, body)
        case .command:
            if case .found(let spec) = CommandTable.resolve(request) {
                body(request, spec, database)
            }
        case .transaction:
            LoggedTransaction.forEachCommand(
                of: request, database: database, withConditions: withConditions, body)
        }
    }

    /// Whether a sound request runs a script, so that it needs the flag `scripted`.
    public func runsScript(_ request: Request) -> Bool {
        switch self {
        case .command: Self.script(of: request)
        case .transaction: LoggedTransaction.runsScript(request)
        case .once: Self.script(of: OnceCall.command(of: request))
        case .onceTransaction: LoggedTransaction.runsScript(OnceCall.command(of: request))
        case .sessionOpening, .effects, .step, .returned, .confirmation: false
        }
    }

    static func script(of request: Request) -> Bool {
        guard case .found(let spec) = CommandTable.resolve(request) else { return false }
        return spec.script != nil
    }
}
