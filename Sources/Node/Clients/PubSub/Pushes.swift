internal import Bytes
internal import NodeCore
internal import RESP

/// Bytes for clients that did not ask for them at this moment: messages, and the lines of MONITOR.
///
/// Any part of the node may leave some in the course of a turn. When the turn ends, and no reply can
/// be taken back any more, they go behind the turn's replies. From then on they are output like any
/// other: a client that does not read them is closed at `client-output-buffer-limit`.
public struct Pushes: ~Copyable {
    private var bytes = ByteBuffer()
    /// Who gets which part of `bytes`, in order.
    private var parcels: [Parcel] = []
    /// The sum of all parcels.
    public private(set) var byteCount = 0

    private struct Parcel {
        let receiver: SessionID
        let part: Range<Int>
    }

    public var isEmpty: Bool { parcels.isEmpty }
    public var count: Int { parcels.count }

    /// Leaves what `body` writes for each of the receivers.
    mutating func push(to receivers: [SessionID], _ body: (inout ByteBuffer) -> Void) {
        let start = bytes.count
        body(&bytes)
        for at in receivers.indices {
            parcels.append(Parcel(receiver: receivers[at], part: start..<bytes.count))
        }
        byteCount += receivers.count * (bytes.count - start)
    }

    /// Discards what was left for a client that no longer wants it.
    mutating func withdraw(from receiver: SessionID) {
        for at in parcels.indices where parcels[at].receiver == receiver {
            byteCount -= parcels[at].part.count
        }
        parcels.removeAll { $0.receiver == receiver }
    }

    /// Appends to a client's output what was left for it, ahead of a reply that must follow it.
    public mutating func deliver(to session: inout Session) {
        guard !parcels.isEmpty else { return }
        for at in parcels.indices where parcels[at].receiver == session.id {
            session.take(push: bytes.readable.extracting(parcels[at].part))
        }
        withdraw(from: session.id)
    }

    /// Appends one of the parcels to its receiver's output. Returns the session; nil if it is gone.
    public func deliver(_ at: Int, _ sessions: inout SessionTable) -> Int? {
        guard let index = sessions.index(of: parcels[at].receiver), !sessions[index].isClosing
        else { return nil }
        sessions[index].take(push: bytes.readable.extracting(parcels[at].part))
        return index
    }

    public mutating func removeAll() {
        parcels.removeAll(keepingCapacity: parcels.count <= EngineLimits.idlePushes)
        bytes.removeAll(keepingCapacityUpTo: EngineLimits.idleBufferBytes)
        byteCount = 0
    }

    public func checkInvariants() { invariant(isEmpty, "a push that no turn has delivered") }
}

extension Session {
    /// Takes a push, which is written as in RESP2. In RESP3 a message differs in its first byte.
    public mutating func take(push: Span<UInt8>) {
        invariant(leaseMark == nil, "a push behind replies that may be taken back")
        if pipeline.wait == .subscription, let subscriptions {
            subscriptions.confirmation.append(push: push, resp)
        } else {
            output.append(push: push, resp)
        }
    }
}

extension ByteBuffer {
    fileprivate mutating func append(push: Span<UInt8>, _ version: RESPVersion) {
        let start = count
        append(push)
        guard version == .three, push[0] == UInt8(ascii: "*") else { return }
        var written = mutableReadable
        written[start] = UInt8(ascii: ">")
    }
}
