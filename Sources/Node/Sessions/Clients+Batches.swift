internal import Bytes
internal import Commands
internal import Coordination
internal import NodeCore
internal import PeerProtocol
internal import RESP
internal import Replication
internal import Routing

/// The end of a `PipelineBatch`.
extension Clients {
    /// Gives each command of a batch its own reply. If the batch was aborted, its commands are sent one after the other.
    ///
    /// - Parameter first: the item of the first command.
    mutating func finish(
        _ batch: PipelineBatch, _ first: CommandQueue.Item, _ reply: [UInt8], of index: Int,
        _ router: inout Router, _ context: inout NodeContext
    ) {
        sessions[index].pipeline.job = nil
        func item(at position: Int) -> CommandQueue.Item {
            CommandQueue.Item(
                session: first.session, ticket: first.ticket &+ UInt32(position),
                command: UInt16(batch.spec(at: position).id), queuedAt: first.queuedAt)
        }
        if reply.first == UInt8(ascii: "*") {
            var elements = ReplyElements(of: reply.span)
            for position in 0..<batch.count {
                guard let element = elements.next() else {
                    invariantFailed("a command of a batch has no reply")
                }
                respond(
                    element, to: item(at: position), batch.arguments(at: position), index, &context)
            }
        } else if reply.dropFirst().starts(with: Self.uncertainError.utf8) {
            for position in 0..<batch.count {
                let error = batch.spec(at: position).isWrite ? Self.uncertainError : Self.downError
                timeOut(item(at: position), of: .undetermined, error, &router, &context)
            }
        } else {
            for position in 0..<batch.count {
                keepForResending(item(at: position), batch.arguments(at: position), index, &router)
            }
            resendMoved(&router, &context)
        }
        context.clientMemory.account(&sessions[index])
    }

    private mutating func respond(
        _ reply: Span<UInt8>, to item: CommandQueue.Item, _ arguments: [[UInt8]], _ index: Int,
        _ context: inout NodeContext
    ) {
        if context.diagnostics.commandLog.wants(
            Int(item.command), waited: context.now.boot - item.queuedAt, replyBytes: reply.count,
            of: item.session)
        {
            let packed = PackedRequest(arguments)
            var bytes = ByteBuffer()
            CommandLog.abbreviate(packed.request, into: &bytes)
            sessions[index].pipeline.abbreviated = bytes.copyBytes()
        }
        guard receiver(of: item, .undetermined, status: .complete, reply: reply, 0, &context) != nil
        else { return }
        sessions[index].respond(reply, to: item.ticket)
    }

    private mutating func keepForResending(
        _ item: CommandQueue.Item, _ arguments: [[UInt8]], _ index: Int, _ router: inout Router
    ) {
        let packed = PackedRequest(arguments)
        var bytes = ByteBuffer()
        LoggedCommand.encodeHead(
            flags: sessions[index].flags, database: sessions[index].database,
            argumentBytes: encodedArgumentsCount(of: packed.request), into: &bytes)
        encodeArguments(of: packed.request, into: &bytes)
        router.moved.add(
            MovedCommands.Command(
                group: .undetermined, item: item,
                queue: CommandTable.all[Int(item.command)].isWrite ? .writes : .reads,
                isReturned: true, wasLogged: false, bytes: bytes.copyBytes(), client: nil,
                large: nil))
        sessions[index].pipeline.moved += 1
    }
}
