public import Bytes
public import NodeCore

/// Unsolicited output for clients: pub/sub messages and MONITOR lines.
///
/// Pushes are queued during a turn. At its end, when no reply can be rolled back any more, they are appended after the
/// turn's replies. From then on they are ordinary output: a client that does not read them is closed at
/// `client-output-buffer-limit`.
public struct Pushes: ~Copyable {
    private var bytes = ByteBuffer()
    /// Who gets which part of `bytes`, in order.
    private var parcels: [PushMessage] = []
    /// The total size in bytes, counted once per receiver.
    public private(set) var byteCount = 0

    private struct PushMessage {
        let receiver: SessionID
        let part: Range<Int>
    }

    public init() {}

    public var isEmpty: Bool { parcels.isEmpty }

    /// Queues what `body` writes for each of the receivers.
    public mutating func push(to receivers: [SessionID], _ body: (inout ByteBuffer) -> Void) {
        let start = bytes.count
        body(&bytes)
        for at in receivers.indices {
            parcels.append(PushMessage(receiver: receivers[at], part: start..<bytes.count))
        }
        byteCount += receivers.count * (bytes.count - start)
    }

    /// Discards the pushes queued for a client.
    public mutating func withdraw(from receiver: SessionID) {
        for at in parcels.indices where parcels[at].receiver == receiver {
            byteCount -= parcels[at].part.count
        }
        parcels.removeAll { $0.receiver == receiver }
    }

    /// Passes on and removes one client's pushes now, ahead of a reply that must follow them.
    public mutating func deliver(to receiver: SessionID, _ body: (Span<UInt8>) -> Void) {
        guard !parcels.isEmpty else { return }
        for at in parcels.indices where parcels[at].receiver == receiver {
            body(bytes.readable.extracting(parcels[at].part))
        }
        withdraw(from: receiver)
    }

    /// Passes on and removes all pushes, in order.
    public mutating func deliverAll(_ body: (SessionID, Span<UInt8>) -> Void) {
        for at in parcels.indices {
            body(parcels[at].receiver, bytes.readable.extracting(parcels[at].part))
        }
        parcels.removeAll(keepingCapacity: parcels.count <= EngineLimits.idlePushes)
        bytes.removeAll(keepingCapacityUpTo: EngineLimits.idleBufferBytes)
        byteCount = 0
    }
}
