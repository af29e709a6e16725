public import Bytes
public import NodeCore
internal import PeerProtocol
public import Peers
public import RESP
public import Raft

/// `SKEIN.ASK`: commands that other nodes execute about themselves, carried over the cluster's links. A gateway or a
/// client behind a load balancer can so see every node with one connection and one login.
///
///     inquiry = varint number | u8 RESP version | user | varint count | argument ..., each with its length first
///     reply   = varint number | u8 is the last piece | bytes
///
/// The asking node has checked the user's permissions. Nothing is sent twice: a node that is silent for `timeout` is
/// reported as such.
@_spi(Admin) public struct Inquiries {
    /// A command as the other node receives it.
    struct Question {
        let number: UInt64
        let version: RESPVersion
        let user: [UInt8]
        let request: NodeRequest
    }

    private struct Inquiry {
        let number: UInt64
        let arguments: [[UInt8]]
        let deadline: Instant
        var replies: [(node: NodeID, bytes: [UInt8], isComplete: Bool)]
    }

    private static let timeout = Interval.milliseconds(700)
    /// Of a command's arguments, and of its reply.
    public static let requestBytesMax = 16 << 10
    private static let replyBytesMax = 1 << 20

    private var pending: [SessionID: Inquiry] = [:]
    private var sessions: [UInt64: SessionID] = [:]
    private var lastNumber: UInt64 = 0

    // MARK: Asking

    /// Whether `begin` was called for this command.
    public func hasBegun(_ request: NodeRequest, of session: SessionID) -> Bool {
        pending[session]?.arguments == request.arguments
    }

    /// Sends the command in `request`, from its third argument on, to `nodes`.
    ///
    /// - Parameter own: this node's reply, if it is among them.
    public mutating func begin(
        _ request: NodeRequest, of session: SessionID, user: [UInt8], version: RESPVersion,
        to nodes: [NodeID], own: [UInt8], _ peers: inout Peers, _ context: borrowing NodeContext
    ) {
        lastNumber += 1
        var inquiry = Inquiry(
            number: lastNumber, arguments: request.arguments,
            deadline: context.now.boot + context.liveness.scaled(Self.timeout), replies: [])
        for node in nodes {
            guard node != context.id, context.reaches(node) else {
                inquiry.replies.append((node, node == context.id ? own : Self.silence, true))
                continue
            }
            inquiry.replies.append((node, [], false))
            peers.send(.inquiry, to: node, in: .client) { bytes in
                bytes.append(varint: inquiry.number)
                bytes.append(version.rawValue)
                bytes.append(lengthPrefixed: user.span)
                bytes.append(varint: UInt64(request.count - 2))
                for argument in request.arguments[2...] {
                    bytes.append(lengthPrefixed: argument.span)
                }
            }
        }
        end(of: session)
        pending[session] = inquiry
        sessions[lastNumber] = session
    }

    private static let silence = Array("-NODEDOWN The node does not reply\r\n".utf8)

    /// Takes a piece of a reply. Returns the session to wake.
    mutating func receive(_ body: Span<UInt8>, from node: NodeID) throws(DecodeError)
        -> SessionID?
    {
        var reader = ByteReader(body)
        let number = try reader.readVarint()
        let isLast = try reader.read(UInt8.self) == 1
        guard let session = sessions[number],
            let at = pending[session]?.replies.firstIndex(where: {
                $0.node == node && !$0.isComplete
            })
        else { return nil }
        let piece = try reader.readBytes(reader.remaining).copied
        guard piece.count + (pending[session]?.replies[at].bytes.count ?? 0) <= Self.replyBytesMax
        else { throw .invalid("length of a reply") }
        pending[session]?.replies[at].bytes += piece
        pending[session]?.replies[at].isComplete = isLast
        return isLast ? session : nil
    }

    /// Each node's reply in RESP; nil while some are awaited.
    public mutating func finish(of session: SessionID, now: Instant) -> [(NodeID, [UInt8])]? {
        guard let inquiry = pending[session],
            now >= inquiry.deadline || inquiry.replies.allSatisfy(\.isComplete)
        else { return nil }
        end(of: session)
        return inquiry.replies.map { ($0.node, $0.isComplete ? $0.bytes : Self.silence) }
    }

    private mutating func end(of session: SessionID) {
        if let inquiry = pending.removeValue(forKey: session) { sessions[inquiry.number] = nil }
    }

    /// Drops the inquiries of clients that are gone.
    mutating func expire(now: Instant) {
        for (session, inquiry) in pending where now > inquiry.deadline + .seconds(10) {
            end(of: session)
        }
    }

    // MARK: Being asked

    static func question(in body: Span<UInt8>) throws(DecodeError) -> Question {
        var reader = ByteReader(body)
        let number = try reader.readVarint()
        guard let version = RESPVersion(rawValue: try reader.read()) else { throw .invalid("RESP") }
        let user = try reader.readLengthPrefixed().copied
        var arguments: [[UInt8]] = []
        for _ in 0..<(try reader.readCount()) {
            arguments.append(try reader.readLengthPrefixed().copied)
        }
        guard !arguments.isEmpty else { throw .invalid("command") }
        return Question(
            number: number, version: version, user: user, request: NodeRequest(arguments: arguments)
        )
    }

    /// A link that has a backlog gets no reply.
    static func reply(
        _ reply: [UInt8], to question: Question, of node: NodeID, _ peers: inout Peers
    ) {
        guard peers.queuedBytes(in: .messages, to: node) < 8 * replyBytesMax else { return }
        let reply =
            reply.count <= replyBytesMax ? reply : Array("-ERR The reply is too long\r\n".utf8)
        let pieceBytes = PeerLimits.bodyBytesMax - 16
        for start in stride(from: 0, to: reply.count, by: pieceBytes) {
            let end = min(reply.count, start + pieceBytes)
            peers.send(.inquiryReply, to: node, in: .messages) {
                $0.append(varint: question.number)
                $0.append(end == reply.count ? 1 : 0)
                $0.append(reply.span.extracting(start..<end))
            }
        }
    }
}
