internal import Bytes
internal import NodeCore
internal import PeerProtocol
internal import RESP
internal import Raft
internal import Replication
internal import Routing

/// A command that this node sends to a group on its own account.
final class GroupRequest {
    let sentAt: Instant
    /// Nil while it is in flight. It ends within `request-timeout`, with an error if need be.
    fileprivate(set) var reply: ParsedReply?
    fileprivate let waiter: SessionID?

    fileprivate init(sentAt: Instant, waiter: SessionID?) {
        (self.sentAt, self.waiter) = (sentAt, waiter)
    }
}

/// The `GroupRequest`s in flight. They take the routes of clients' commands, under session ids of their own.
struct GroupRequests {
    private var pending: [UInt32: GroupRequest] = [:]
    private var nextNumber: UInt32 = 0

    /// The group executes it only if it still has the slots that this node's map gives it. Otherwise the reply is -TRYAGAIN.
    ///
    /// - Parameter waiter: the session to wake when the reply arrives.
    mutating func send(
        _ arguments: [[UInt8]], to group: GroupID, in queue: OriginQueue = .reads,
        database: Int = 0,
        waking waiter: SessionID? = nil, _ router: inout Router, _ context: borrowing NodeContext
    ) -> GroupRequest {
        let request = GroupRequest(sentAt: context.now.boot, waiter: waiter)
        guard router.routes.contains(group), context.cluster.muteReason == nil else {
            request.reply = .error(Router.downError)
            return request
        }
        nextNumber &+= 1
        pending[nextNumber] = request
        let packed = PackedRequest(arguments)
        _ = router.routes[group].append(
            packed.request, to: queue, flags: .noTouch, database: database,
            slotsEnd: context.cluster.slotsEnd(of: group),
            session: SessionID(request: nextNumber), ticket: 0, command: CommandStatistics.none,
            now: context.now.boot)
        return request
    }

    /// Ends a request. Returns the session to wake.
    mutating func end(_ number: UInt32, _ status: ReplyStatus, _ reply: Span<UInt8>) -> SessionID? {
        guard status == .complete else {
            return end(
                number,
                .error(
                    status == .tooLong
                        ? "ERR The value is too large for this node" : "TRYAGAIN The slot moved"))
        }
        var parser = ReplyParser()
        parser.append(reply.copied)
        return end(number, (try? parser.next()) ?? .error("TRYAGAIN The reply is lost"))
    }

    mutating func end(_ number: UInt32, _ reply: ParsedReply) -> SessionID? {
        let request = pending.removeValue(forKey: number)
        request?.reply = reply
        return request?.waiter
    }
}

extension SessionID {
    /// Stands for a `GroupRequest` in the routes' queues; never assigned to a connection.
    fileprivate init(request: UInt32) { self.init(index: .max - 2, generation: request) }

    var request: UInt32? { index == .max - 2 ? generation : nil }
}
