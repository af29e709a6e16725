internal import Bytes
internal import NodeCore
internal import RESP

/// Unsolicited output for clients: pub/sub messages and MONITOR lines.
///
/// Pushes are queued during a turn. At its end, when no reply can be rolled back any more, they are appended after the
/// turn's replies. From then on they are ordinary output: a client that does not read them is closed at
/// `client-output-buffer-limit`.
struct Pushes: ~Copyable {
    private var bytes = ByteBuffer()
    /// Who gets which part of `bytes`, in order.
    private var parcels: [Parcel] = []
    /// The total size in bytes, counted once per receiver.
    private(set) var byteCount = 0

    private struct Parcel {
        let receiver: SessionID
        let part: Range<Int>
    }

    var isEmpty: Bool { parcels.isEmpty }
    var count: Int { parcels.count }

    /// Queues what `body` writes for each of the receivers.
    mutating func push(to receivers: [SessionID], _ body: (inout ByteBuffer) -> Void) {
        let start = bytes.count
        body(&bytes)
        for at in receivers.indices {
            parcels.append(Parcel(receiver: receivers[at], part: start..<bytes.count))
        }
        byteCount += receivers.count * (bytes.count - start)
    }

    /// Discards the pushes queued for a client.
    mutating func withdraw(from receiver: SessionID) {
        for at in parcels.indices where parcels[at].receiver == receiver {
            byteCount -= parcels[at].part.count
        }
        parcels.removeAll { $0.receiver == receiver }
    }

    /// Appends a client's queued pushes to its output now, ahead of a reply that must follow them.
    mutating func deliver(to session: inout Session) {
        guard !parcels.isEmpty else { return }
        for at in parcels.indices where parcels[at].receiver == session.id {
            session.take(push: bytes.readable.extracting(parcels[at].part))
        }
        withdraw(from: session.id)
    }

    /// Appends one parcel to its receiver's output. Returns the session's index; nil if it is gone or closing.
    func deliver(_ at: Int, _ sessions: inout SessionTable) -> Int? {
        guard let index = sessions.index(of: parcels[at].receiver), !sessions[index].isClosing
        else { return nil }
        sessions[index].take(push: bytes.readable.extracting(parcels[at].part))
        return index
    }

    mutating func removeAll() {
        parcels.removeAll(keepingCapacity: parcels.count <= EngineLimits.idlePushes)
        bytes.removeAll(keepingCapacityUpTo: EngineLimits.idleBufferBytes)
        byteCount = 0
    }

    func checkInvariants() { invariant(isEmpty, "a push that no turn has delivered") }
}

extension Session {
    /// Appends a push that is encoded in RESP2. For RESP3, only a message's first byte changes.
    mutating func take(push: Span<UInt8>) {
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
