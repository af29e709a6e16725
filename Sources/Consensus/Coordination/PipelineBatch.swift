public import Commands
public import RESP
internal import Replication

/// Consecutive commands of one connection that run as one cross-group transaction. Each has its keys in one group.
///
/// Taking effect at one moment is one way to keep their order, and it costs three rounds however often the group changes.
/// But the client has not asked for a transaction, so no command may fail because of another. If any reply is an error, or a
/// group is unavailable or slow, the batch is aborted, and the node sends its commands one after the other.
public final class PipelineBatch {
    private(set) var commands: [Command] = []
    /// The size of all arguments.
    public private(set) var byteCount = 0
    public private(set) var readCount = 0

    public init() {}

    public var count: Int { commands.count }

    public func append(_ request: Request, database: Int, version: RESPVersion) {
        let command = Command(request, database: database, version: version)
        byteCount += request.argumentBytes
        if !command.spec.isWrite { readCount += 1 }
        commands.append(command)
    }

    public func arguments(at position: Int) -> [[UInt8]] { commands[position].words }
    public func spec(at position: Int) -> CommandSpec { commands[position].spec }
}

extension Planner {
    /// The calls of a `PipelineBatch`, all in one round. Nil if a split has separated the keys of a command since it was added.
    func plan(pipeline commands: [Command]) -> Plan? {
        var calls: [Call] = []
        calls.reserveCapacity(commands.count)
        for command in commands {
            let first = firstGroup(of: command)
            guard command.keys.dropFirst().allSatisfy({ group(command, $0) == first }) else {
                return nil
            }
            // A plain SET always replies OK, so replicas need not execute it speculatively.
            let isBlind = command.spec.id == Self.setID && command.words.count == 3
            calls.append(command.call(isBlind ? .writeBlindly : nil, in: first))
        }
        return .last(calls) { [calls] replies in
            var rest = replies[...]
            return .array(calls.map { $0.operation.use.hasReply ? rest.removeFirst() : .ok })
        }
    }

    private static let setID = CommandTable.all.first { $0.name.description == "set" }!.id
}
