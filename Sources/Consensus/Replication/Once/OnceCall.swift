public import Commands
public import RESP
internal import Store

/// `SKEIN.ONCE session sequence command [argument ...]` and `SKEIN.SESSION OPEN [WINDOW n]` as they
/// are logged. The former is as the client sent it, except that a transaction is `SKEIN.ONCE session
/// sequence EXEC` followed by the queued commands (`LoggedTransaction`). To the latter the node adds the owner.
public enum OnceCall {
    /// Sequences are in 1..<sequenceMax, so that adding to one cannot overflow.
    static let sequenceMax = Int64(1) << 62

    /// The client's sequence number for the request; nil if it is invalid.
    public static func sequence(of request: Request) -> UInt64? {
        guard let number = request.integer(at: 2), number >= 1, number < sequenceMax else {
            return nil
        }
        return UInt64(number)
    }

    /// The inner command.
    @_lifetime(copy request)
    public static func command(of request: Request) -> Request {
        request.dropFirst(CommandTable.onceCommandStart)
    }

    /// Whether the request is a SKEIN.ONCE that every replica can decode, now and on every replay.
    /// The inner command is not considered.
    static func isSound(_ request: Request) -> Bool {
        request.matches(0, "skein.once") && request.count > CommandTable.onceCommandStart
            && sequence(of: request) != nil && request[1].count <= OnceSession.bytesMax
    }

    /// Whether SKEIN.ONCE may wrap a command: it must be one that the group of its keys executes.
    public static func mayCarry(_ spec: CommandSpec) -> Bool {
        if case .keyed = spec.scope { true } else { false }
    }

    /// The requested window; nil if the request does not open a session correctly.
    public static func window(ofOpening request: Request) -> Int? {
        guard request.count > 1, request.matches(0, "skein.session"), request.matches(1, "open")
        else { return nil }
        if request.count == 2 { return OnceSession.windowDefault }
        guard 4...5 ~= request.count, request.matches(2, "window"),
            let window = request.integer(at: 3),
            window >= 1, window <= Int64(OnceSession.windowMax)
        else { return nil }
        return Int(window)
    }

    /// The request that is logged to open a session.
    ///
    /// - Parameter user: `User.number`.
    public static func opening(window: Int, user: UInt64) -> [[UInt8]] {
        let owner = max(1, UInt32(truncatingIfNeeded: user))
        return ["SKEIN.SESSION", "OPEN", "WINDOW", "\(window)", "\(owner)"].map { Array($0.utf8) }
    }

    static func owner(ofOpening request: Request) -> UInt32 {
        request.count == 5 ? UInt32(truncatingIfNeeded: request.integer(at: 4) ?? 0) : 0
    }

    /// Detects that a sequence is reused for another command.
    ///
    /// - Parameter first: of the arguments that count. The conditions of WATCH before it do not,
    ///   because they differ when a client repeats its transaction.
    static func digest(of command: Request, from first: Int, database: Int) -> UInt64 {
        var hash = StateHash(seed: UInt64(database))
        hash.feed(command.count - first + 1)
        hash.feed(command[0])
        for position in first..<command.count { hash.feed(command[position]) }
        return hash.value
    }

    // Errors of SKEIN.ONCE itself. Clients rely on the first word.
    public static let expired: StaticString =
        "ONCEEXPIRED The session is unknown or has expired, the command was not executed"
    static let behind: StaticString =
        "ONCEEXPIRED The sequence is behind the window of its session, the command was not executed"
    static let replyDropped: StaticString =
        "ONCEDONE The command was executed before, its reply was too large to be kept"
    static let mismatch: StaticString =
        "ONCEMISMATCH The sequence belongs to another command, this one was not executed"
    public static let noSequence: StaticString =
        "ERR The sequence must be an integer from 1 to 4611686018427387903"
    public static let inTransaction: StaticString =
        "ERR SKEIN.ONCE is not allowed inside a transaction, end it with SKEIN.ONCE session sequence EXEC"
    public static let noWindow: StaticString =
        "ERR syntax error, try SKEIN.SESSION OPEN [WINDOW n] with n from 1 to 1024"
}
