public import Access
public import Bytes
public import Commands
public import NodeCore
public import RESP
public import Raft
public import Store

/// A feature that also works on the client's node.
public protocol NodeFeature: Feature {
    /// Called once for each node.
    static func makeService() -> any NodeService
    /// For a command with `CommandTraits.deferred`. Nil if the request is malformed, which its handler will say.
    static func condition(of request: Request) -> (any ReadCondition)?
}

extension NodeFeature {
    public static func condition(of request: Request) -> (any ReadCondition)? { nil }
}

/// A feature's state on one node. It is not replicated.
public protocol NodeService: AnyObject {
    /// Executes `NodeCommand.feature(number)`. Called again whenever the command is resumed.
    func execute(
        _ number: UInt8, _ request: NodeRequest, _ spec: CommandSpec, from caller: CommandCaller,
        _ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext
    ) -> ServiceStep
    /// Executes a command of its own that a service has sent with `ServiceStep.ask`.
    func reply(
        toInquiry request: NodeRequest, _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext, to writer: inout ReplyWriter)
    /// Executes a subcommand of SKEIN.PROXY, whose secret has been checked. Nil if it is not one of its own.
    func serveFrontEnd(
        _ request: NodeRequest, _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext
    ) -> ServiceStep?
    /// If the task that ran last was refused for its user's permissions: the keys to name in ACL LOG.
    func takeDeniedPattern() -> [UInt8]?

    /// The memory that it holds for clients, in bytes. O(1).
    var heldBytes: Int { get }
    /// Frees what has timed out. Called in every tick.
    func expire(now: Instant)

    /// The name of its section of INFO.
    var infoSection: String { get }
    func info(_ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext) -> [String]
    /// Its part of SKEIN.STATUS.
    func status(_ replicas: borrowing LocalReplicas, _ context: borrowing NodeContext)
        -> [ReportLine]
}

extension NodeService {
    public func serveFrontEnd(
        _ request: NodeRequest, _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext
    ) -> ServiceStep? { nil }
    public func reply(
        toInquiry request: NodeRequest, _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext, to writer: inout ReplyWriter
    ) { writer.error(ErrorText.syntax) }
    public func takeDeniedPattern() -> [UInt8]? { nil }
    public var heldBytes: Int { 0 }
    public func expire(now: Instant) {}
}

/// How a `NodeService` gets to its reply.
public enum ServiceStep {
    case reply((inout ReplyWriter) -> Void)
    /// Runs a task, which is made once, from a random number.
    case task((_ seed: UInt64) -> any CommandTask)
    /// Sends a command to nodes as SKEIN.ASK does, and writes the reply from theirs.
    case ask([NodeID], [String], ([(NodeID, [UInt8])], inout ReplyWriter) -> Void)
}

/// Who sends a command, and how.
public struct CommandCaller {
    public let name: [UInt8]
    /// As of now. Unless it `isBuiltIn`, a long task must look up the current rules by `name`.
    public let user: User?
    public let isBuiltIn: Bool
    public let database: Int
    public let isInTransaction: Bool

    public init(name: [UInt8], user: User?, isBuiltIn: Bool, database: Int, isInTransaction: Bool) {
        self.name = name
        self.user = user
        self.isBuiltIn = isBuiltIn
        self.database = database
        self.isInTransaction = isInTransaction
    }
}

/// Decides when a deferred read is worth executing. It is only a hint: the read must be correct at any time.
public protocol ReadCondition {
    var timeout: Interval { get }
    /// Looks at a local replica, which may lag.
    func step(on keyspace: borrowing Keyspace) -> DeferredReadStep
    /// The read with which a node without a usable replica polls the leader.
    var poll: [[UInt8]] { get }
    func isMet(by pollReply: ParsedReply) -> Bool
}

/// What a client with a deferred read does next.
public enum DeferredReadStep { case wait, readLocally, readLinearizably }
