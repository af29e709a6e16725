public import Commands
public import RESP

/// A feature that serves another protocol from keys of its own. The rules for Redis keys cannot tell what its commands touch.
public protocol NamespaceFeature: Feature {
    /// Like `User.denial`, for its commands that a group executes.
    static func denial(of request: Request, _ spec: CommandSpec, for user: User) -> Denial?
    /// The distinct keys that a request may use, as the audit log names them.
    static func auditedKeys(of request: Request, _ spec: CommandSpec, countMax: Int, bytesMax: Int)
        -> [Word]
    /// The positions of the arguments that logs must hide. The request may be malformed or truncated.
    static func valuePositions(in request: Request) -> [Int]
    /// The subcommands of SKEIN.PROXY that its front end sends all the time, and that are therefore not audited.
    static var periodicCommands: [StaticString] { get }
    /// The error, in its protocol's terms, if a standby must not serve this command.
    static func refusalOnStandby(of spec: CommandSpec) -> StaticString?
}

extension CommandTable {
    public static let namespaces = features.compactMap { $0 as? any NamespaceFeature.Type }
}

extension CommandSpec {
    public var namespace: (any NamespaceFeature.Type)? {
        CommandTable.namespaces.first { $0 == feature }
    }
}
