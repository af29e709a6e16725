public import Bytes
public import NodeCore
public import PeerProtocol
public import RESP
public import Raft
public import Replication

/// A command that this node sends to a group on its own account.
public final class GroupRequest {
    /// The reply if the group no longer has the slots. The command was not executed.
    public static let movedError = "TRYAGAIN The slot moved"

    public let sentAt: Instant
    /// Nil while it is in flight. It ends within `request-timeout`, with an error if need be.
    public fileprivate(set) var reply: ParsedReply?
    fileprivate let waiter: SessionID?

    fileprivate init(sentAt: Instant, waiter: SessionID?) {
        self.sentAt = sentAt
        self.waiter = waiter
    }
}

/// The `GroupRequest`s in flight. They take the routes of clients' commands, under session ids of their own.
public struct GroupRequests {
    fileprivate var pending: [UInt32: GroupRequest] = [:]
    fileprivate var nextNumber: UInt32 = 0

    /// Ends a request. Returns the session to wake.
    public mutating func end(_ number: UInt32, _ status: ReplyStatus, _ reply: Span<UInt8>)
        -> SessionID?
    {
        guard status == .complete else {
            return end(
                number,
                .error(
                    status == .tooLong
                        ? "ERR The value is too large for this node" : GroupRequest.movedError))
        }
        var parser = ReplyParser()
        parser.append(reply.copied)
        return end(number, (try? parser.next()) ?? .error("TRYAGAIN The reply is lost"))
    }

    /// Completes a request with a reply that is already parsed. Returns the session to wake.
    public mutating func end(_ number: UInt32, _ reply: ParsedReply) -> SessionID? {
        let request = pending.removeValue(forKey: number)
        request?.reply = reply
        return request?.waiter
    }
}

extension Router {
    /// Sends a `GroupRequest`.
    ///
    /// The group executes it only if it still has the slots that this node's map gives it. Otherwise the reply is -TRYAGAIN.
    ///
    /// - Parameter waiter: the session to wake when the reply arrives.
    public mutating func send(
        _ arguments: [[UInt8]], to group: GroupID, in queue: OriginQueue = .reads,
        flags: LoggedCommand.Flags = [], database: Int = 0, waking waiter: SessionID? = nil,
        _ context: borrowing NodeContext
    ) -> GroupRequest {
        let request = GroupRequest(sentAt: context.now.boot, waiter: waiter)
        guard routes.contains(group), context.cluster.muteReason == nil else {
            request.reply = .error(Router.downError)
            return request
        }
        requests.nextNumber &+= 1
        requests.pending[requests.nextNumber] = request
        let packed = PackedRequest(arguments)
        _ = routes[group].append(
            packed.request, to: queue, flags: flags.union(.noTouch), database: database,
            slotsEnd: context.cluster.slotsEnd(of: group),
            session: SessionID(request: requests.nextNumber), ticket: 0,
            command: CommandStatistics.none,
            now: context.now.boot)
        return request
    }
}

extension SessionID {
    /// Stands for a `GroupRequest` in the routes' queues; never assigned to a connection.
    fileprivate init(request: UInt32) { self.init(index: .max - 2, generation: request) }

    /// The number of the `GroupRequest` that it stands for, if any.
    public var request: UInt32? { index == .max - 2 ? generation : nil }
}
