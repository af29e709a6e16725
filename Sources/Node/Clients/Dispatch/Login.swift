internal import Commands
internal import Configuration
internal import NodeCore
internal import RESP

/// AUTH and `requirepass`. There is one user, `default`; without a password everybody is that user.
///
/// As in Redis, a client stays logged in when the password changes.
enum Login {
    static let required: StaticString = "NOAUTH Authentication required."
    static let refused: StaticString =
        "WRONGPASS invalid username-password pair or user is disabled."
    static let helloRefused: StaticString =
        "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time"
    static let noPassword: StaticString =
        "ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?"

    /// Compares two secrets in a time that depends only on the length of `given`.
    static func areEqual(_ given: [UInt8], _ secret: [UInt8]) -> Bool {
        var difference = given.count ^ secret.count
        for position in given.indices {
            let expected = secret.isEmpty ? 0 : secret[position % secret.count]
            difference |= Int(given[position] ^ expected)
        }
        return difference == 0
    }
}

extension Dispatcher {
    /// Whether the user exists and has this password.
    func accepts(user: [UInt8], _ password: [UInt8], _ context: borrowing NodeContext) -> Bool {
        let isPassword = Login.areEqual(password, Array(context.configuration.requirepass.utf8))
        return user == Array("default".utf8)
            && (isPassword || context.configuration.requirepass.isEmpty)
    }

    /// Refuses a command of a client that must log in first; nil if it may proceed.
    func refuseUnauthenticated(
        _ session: inout Session, _ spec: CommandSpec, _ context: inout NodeContext
    )
        -> Step?
    {
        guard !spec.flags.contains(.noAuth), !context.configuration.requirepass.isEmpty else {
            return nil
        }
        return replyInPlace(&session, spec, isRejection: true, &context) {
            if case .node(.exec) = spec.scope {
                $0.error(
                    "EXECABORT Transaction discarded because of: NOAUTH Authentication required.")
            } else {
                $0.error(Login.required)
            }
        }
    }
}
