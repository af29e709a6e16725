internal import Bytes
internal import Commands
public import NodeCore
internal import RESP
internal import Replication
internal import Slots

/// The commands between MULTI and EXEC, in the binary form in which they are logged.
///
/// A single-group transaction is logged as one command, `EXEC`, with the queued commands as its arguments. So it takes
/// effect at one position in the group's log, on every replica, and has one reply. A cross-group transaction goes to
/// the `Coordinator` in the same form.
///
/// **Commands about the node or the connection** (TIME, CONFIG, CLIENT ...) cannot run on every
/// replica. The client's node keeps them and logs a PING in place of each, so that the group's
/// reply has one element per command. When that reply arrives, the node runs its own commands in
/// order and replaces these elements (`Engine.finishTransaction`). SELECT runs in both places: the
/// replicas need it for the commands after it, the node for its session.
public final class TransactionQueue {
    private(set) var commands: [[UInt8]] = []
    /// Their ids in the command table.
    public private(set) var tableIDs: [UInt16] = []
    /// The node-local commands, by their positions in `commands`.
    public private(set) var ownCommands: [Int: NodeRequest] = [:]
    /// The errors of commands that EXEC found no longer permitted. A PING is logged in their place.
    public private(set) var refusals: [Int: String] = [:]
    /// The reply, as far as the node has put it together, and the position of the next command. A node-local command may
    /// have to wait.
    var assembled = ByteBuffer()
    public var next = 0
    private var ownBytes = 0
    private(set) var byteCount = 0
    /// The memory of the queued commands, which for short ones is several times their size.
    private(set) var heldBytes = 0
    /// A command was refused, so EXEC will refuse the whole transaction.
    var isSpoiled = false

    /// The slot of the first key, for clients in cluster mode.
    private var slot: HashSlot?
    /// Whether a cluster-mode client has queued keys of several slots.
    private(set) var crossesSlots = false
    /// The group's reply, kept until the node has added the replies of its own commands.
    var groupReply: [UInt8]?

    /// The messages that its scripts published (`Announcement`), held until the node-local commands run, since those
    /// commands may also publish.
    var announcements = ByteBuffer()

    /// Whether it has a PUBLISH or SPUBLISH.
    var publishes: Bool { hasNodeCommand { if case .publish = $0 { true } else { false } } }

    private func hasNodeCommand(where isWanted: (NodeCommand) -> Bool) -> Bool {
        ownCommands.keys.contains {
            guard case .node(let command) = CommandTable.all[Int(tableIDs[$0])].scope else {
                return false
            }
            return isWanted(command)
        }
    }

    /// Whether a feature's command that the node executes is queued, and whether such a command only reads.
    private var featureCommands = (any: false, reading: false)

    /// Whether a command could change the outcome of a feature's earlier one, such as `FT.SEARCH`. Those run after all
    /// commands on keys. One that writes, such as `FT.CREATE`, is affected only by a flush or a swap of databases.
    func wouldReorder(_ spec: CommandSpec) -> Bool {
        guard featureCommands.any, LoggedTransaction.runsOnReplicas(spec) else { return false }
        if spec.script != nil { return !spec.flags.contains(.readonly) }
        guard spec.flags.contains(.write) else { return false }
        if case .everyGroup = spec.scope { return true }
        return featureCommands.reading
    }

    /// Adds a command. Returns false, and adds nothing, if the commands would exceed `bytesMax`
    /// bytes in total.
    func append(_ request: Request, _ spec: CommandSpec, bytesMax: Int) -> Bool {
        let size = encodedArgumentsCount(of: request)
        guard byteCount + ownBytes + size <= bytesMax else { return false }
        var encoded = ByteBuffer()
        if LoggedTransaction.runsOnReplicas(spec) {
            encodeArguments(of: request, into: &encoded)
        } else {
            let placeholder = PackedRequest([Array("PING".utf8)])
            encodeArguments(of: placeholder.request, into: &encoded)
        }
        if Self.isOwn(spec) {
            let own = NodeRequest(request)
            ownCommands[commands.count] = own
            heldBytes += own.arguments.heldBytes + Self.ownCommandBytes
            ownBytes += size
        }
        if case .node(.feature) = spec.scope {
            featureCommands = (true, featureCommands.reading || !spec.flags.contains(.write))
        }
        byteCount += encoded.count
        commands.append(encoded.copyBytes())
        heldBytes += commands[commands.count - 1].heldBytes
        tableIDs.append(UInt16(spec.id))
        return true
    }

    /// Calls `body` with a queued command as the client sent it.
    func withRequest<R>(at position: Int, _ body: (Request, CommandSpec) -> R) -> R {
        let spec = CommandTable.all[Int(tableIDs[position])]
        if let own = ownCommands[position] {
            let packed = PackedRequest(own.arguments)
            return body(packed.request, spec)
        }
        var decoder = ArgumentDecoder()
        let command = commands[position]
        guard (try? decoder.decode(command.span)) != nil else {
            invariantFailed("a queued command that cannot be read")
        }
        return body(decoder.request(over: command.span), spec)
    }

    /// Calls `body` with each queued command that EXEC has not refused, in order.
    func forEachRequest(_ body: (Request, CommandSpec) -> Void) {
        for position in commands.indices where refusals[position] == nil {
            withRequest(at: position, body)
        }
    }

    /// Replaces a command by its error.
    func refuse(_ position: Int, _ error: String) {
        let placeholder = PackedRequest([Array("PING".utf8)])
        var encoded = ByteBuffer()
        encodeArguments(of: placeholder.request, into: &encoded)
        byteCount += encoded.count - commands[position].count
        commands[position] = encoded.copyBytes()
        tableIDs[position] = Self.pingID
        ownCommands[position] = NodeRequest(placeholder.request)
        refusals[position] = error
    }

    /// An entry of `ownCommands` without its arguments.
    private static let ownCommandBytes = 80
    private static let pingID = UInt16(CommandTable.all.first { $0.name.description == "ping" }!.id)

    /// Records the slot of a key that a cluster-mode client has queued.
    func note(_ slot: HashSlot) {
        if self.slot == nil { self.slot = slot }
        if self.slot != slot { crossesSlots = true }
    }

    /// Whether the client's node executes this command itself.
    private static func isOwn(_ spec: CommandSpec) -> Bool {
        spec.handler == nil && !LoggedTransaction.isServable(spec)
    }

    /// Whether all commands are node-local and none can wait, so that EXEC can reply at once.
    var isOwnAlone: Bool {
        ownCommands.count == commands.count && !hasNodeCommand(where: \.mayWait)
    }

    /// Whether EXEC must wait for `AccessState.isCurrent`.
    var needsCurrentUsers: Bool { !isOwnAlone || hasNodeCommand(where: \.needsCurrentUsers) }

    /// The first command that no replica runs, if there is one. SKEIN.ONCE cannot keep the reply of
    /// such a command.
    var commandOfNodeAlone: CommandSpec? {
        tableIDs.lazy.map { CommandTable.all[Int($0)] }
            .first { !LoggedTransaction.runsOnReplicas($0) }
    }

    /// The commands under which the elements of the group's reply are counted in the statistics.
    /// The node's own commands are counted when they run.
    var countedIDs: [UInt16] {
        tableIDs.enumerated().map { ownCommands[$0] == nil ? $1 : CommandStatistics.none }
    }

    /// The request that is logged.
    ///
    /// - Parameter conditions: the WATCH conditions to check first.
    func request(after conditions: [[UInt8]]) -> [[UInt8]] {
        [Array("EXEC".utf8)] + conditions + commands
    }

    func checkInvariants() {
        invariant(commands.count == tableIDs.count, "queued commands without a name")
        invariant(ownCommands.count <= commands.count, "the node answers more than was queued")
        invariant(
            ownCommands.keys.allSatisfy(commands.indices.contains),
            "the node answers a command that was not queued")
        let bytes = commands.reduce(0) { $0 + $1.count }
        invariant(bytes == byteCount, "queued commands hold \(bytes) bytes, not \(byteCount)")
    }
}

extension TransactionQueue {
    /// Whether one of the queued commands may add data.
    var addsData: Bool {
        tableIDs.contains { CommandTable.all[Int($0)].flags.contains(.denyoom) }
    }

    /// Whether one of the queued commands runs a script.
    var runsScript: Bool { tableIDs.contains { CommandTable.all[Int($0)].script != nil } }
}
