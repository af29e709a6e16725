public import Commands
public import RESP

/// Lets a script call commands on keys that are not at hand. The script pauses at such a command until it has the reply.
public final class RemoteCalls {
    public struct Question {
        public let command: [[UInt8]]
        public let database: Int
        public let version: RESPVersion
        /// The script has written before, or has the flag `allow-oom`.
        public let ignoresMaxMemory: Bool
    }

    let isRemote: (Request, CommandSpec) -> Bool
    /// The command at which the script has paused.
    public internal(set) var question: Question?
    var reply: [UInt8]?

    /// - Parameter isRemote: whether a command cannot be executed on the script's own keyspace.
    public init(_ isRemote: @escaping (Request, CommandSpec) -> Bool) { self.isRemote = isRemote }

    /// The script continues with this reply when it is resumed.
    public func respond(_ reply: [UInt8]) {
        question = nil
        self.reply = reply
    }
}
