/// Why a command has no reply. It tells whether the command was executed.
public enum SkeinError: Error, Sendable, Equatable, CustomStringConvertible {
    /// The server replied with an error. The command changed nothing, and trying again gives the same error unless
    /// something else changes.
    case refused(ServerError)
    /// The command was certainly not executed: no node could take it in time. It can be sent again.
    case notExecuted(String)
    /// The command was executed once or not at all: its reply is lost. Sending it again could execute it twice.
    case unknownOutcome(String)
    /// The client was shut down.
    case closed
    /// An address is not `host:port`.
    case invalidNode(String)
    /// The stored string is no value of the type that was asked for.
    case unexpectedValue(String)
    /// The lock with this name was lost while `withLock` ran its body.
    case lockLost(String)

    public var description: String {
        switch self {
        case .refused(let error): "refused: \(error.message)"
        case .notExecuted(let reason): "not executed: \(reason)"
        case .unknownOutcome(let reason): "executed once or not at all: \(reason)"
        case .lockLost(let name): "the lock \(name) was lost"
        case .closed: "the client is shut down"
        case .invalidNode(let address): "not an address of the form host:port: \(address)"
        case .unexpectedValue(let what): "unexpected value: \(what)"
        }
    }
}
