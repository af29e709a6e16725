public import Bytes
public import NodeCore
internal import PeerProtocol
public import Raft

/// Opens and closes links, and moves their bytes to and from the host.
extension Peers {
    /// Registers a new connection. Returns its index, or nil if too many are pending already.
    public mutating func open(_ id: LinkID, dialed: NodeID?, _ context: borrowing NodeContext)
        -> Int?
    {
        let index = links.open(id, dialed: dialed, now: context.now.boot)
        guard dialed == nil, links.pendingConnectionCount > EngineLimits.pendingConnectionsMax
        else { return index }
        links.closeAfterFlush(index)
        return nil
    }

    /// Closes the pending connections that did not complete the handshake in time.
    public mutating func closePendingConnections(_ context: borrowing NodeContext) {
        for index in links.openIndices
        where links[index].peer == nil && !links[index].isClosing
            && links[index].openedAt
                + (links[index].applicant == nil
                    ? EngineLimits.helloTime : EngineLimits.applicantTime) <= context.now.boot
        {
            links.closeAfterFlush(index)
        }
    }

    /// Sends a refusal, with `reason` limited to 1000 characters, and closes the link.
    public mutating func refuse(_ index: Int, reason: String) {
        links.send(.refused, over: index) { $0.append(String(reason.prefix(1000))) }
        links.closeAfterFlush(index)
    }

    /// Logs why a peer refuses this node, once per reason.
    public mutating func refused(by index: Int, reason: String, _ context: inout NodeContext) {
        // Anybody can connect and claim anything: only a member's refusal counts.
        guard let who = links[index].peer ?? links[index].dialed,
            let at = self.index(of: who)
        else {
            return
        }
        let name = context.name(of: who)
        let reason = reason.printable
        noteRefusal(at, "refused-by-peer peer=\(name) reason=\"\(reason)\"", reason, &context)
        self.slowDown(at)
    }

    /// A member sent a frame about a group, so the two nodes have accepted each other.
    private mutating func noteAcceptance(by at: Int, _ context: inout NodeContext) {
        guard self.accepted(at) else { return }
        context.log(.notice, "peer-accepted peer=\(all[at].name)")
    }

    // MARK: Input

    /// Takes the link's unread input, with `bytes` appended. The caller must hand the buffer back through
    /// `endReceiving`.
    public mutating func beginReceiving(
        _ bytes: Span<UInt8>, over index: Int, _ context: inout NodeContext
    ) -> ByteBuffer {
        context.diagnostics.count(.peerReads)
        context.diagnostics.count(.peerBytesReceived, bytes.count)
        links[index].receivedAt = context.now.boot
        count(received: bytes.count, over: index)
        var input = links[index].input.take()
        input.append(bytes)
        return input
    }

    /// - Parameter consumed: the bytes of the complete frames.
    public mutating func endReceiving(_ input: consuming ByteBuffer, consumed: Int, over index: Int)
    {
        input.consume(consumed)
        if input.isEmpty { input.removeAll(keepingCapacityUpTo: 1 << 20) }
        links[index].input = input
    }

    /// Returns the peer that sent a non-handshake frame. Returns nil if the frame must be ignored: the sender already
    /// considers this node a member, but this node has not learned of its admission yet.
    ///
    /// - Throws: `.invalid` if the sender has not sent its hello.
    public mutating func sender(over index: Int, _ context: inout NodeContext) throws(DecodeError)
        -> NodeID?
    {
        guard let peer = links[index].peer, let at = self.index(of: peer) else {
            if links[index].applicant != nil { return nil }
            throw .invalid("frame before hello")
        }
        noteAcceptance(by: at, &context)
        return peer
    }

    // MARK: Output

    /// Number of output bytes of a link.
    public func outputCount(of link: LinkID) -> Int {
        links.index(of: link).map { links[$0].output.bytes.count } ?? 0
    }

    /// Lends the link's output to `body`, which returns how many bytes it wrote.
    public mutating func writeOutput(
        of link: LinkID, _ context: inout NodeContext, _ body: (Span<UInt8>) -> Int
    ) {
        guard let index = links.index(of: link), !links[index].output.bytes.isEmpty else { return }
        let written = body(links[index].output.bytes.readable)
        sent(written, over: index, &context)
        links[index].output.bytes.consume(written)
        links[index].sealedBytes = links[index].output.bytes.count
        // Frames that were waiting for the window can go out now, and no other event would trigger the flush.
        if links[index].hasWaiting {
            links.markFlushing(index)
            context.hasMoreWork = true
        }
    }

    /// Moves the rest of the link's output out, for the host to queue.
    public mutating func takeOutput(of link: LinkID, _ context: inout NodeContext) -> ByteBuffer {
        guard let index = links.index(of: link) else { return ByteBuffer() }
        sent(links[index].output.bytes.count, over: index, &context)
        links[index].sealedBytes = 0
        return links[index].output.bytes.take()
    }

    /// Records how many bytes the host has queued for the link.
    public mutating func outputQueued(_ bytes: Int, for link: LinkID) {
        guard let index = links.index(of: link) else { return }
        links[index].queued(bytes)
        if links[index].hasWaiting { links.markFlushing(index) }
    }

    private mutating func sent(_ bytes: Int, over index: Int, _ context: inout NodeContext) {
        context.diagnostics.count(.peerWrites)
        context.diagnostics.count(.peerBytesSent, bytes)
        self.count(sent: bytes, over: index)
    }

    // MARK: Turns

    /// When to dial the next peer, or to close a pending or silent connection.
    public func nextDeadline(_ context: borrowing NodeContext) -> Instant {
        let dialAt = context.isShuttingDown ? .distantFuture : nextDialAt
        return min(
            dialAt, silenceCheckAt ?? .distantFuture,
            links.oldestPendingConnection.map { $0 + EngineLimits.helloTime } ?? .distantFuture)
    }

    /// Tells the host whom to dial, and which links have output.
    public mutating func flush(into outbox: inout Outbox, _ context: borrowing NodeContext) {
        if !context.isShuttingDown { dial(into: &outbox, now: context.now.boot) }
        if takeNews() { outbox.arePeersNew = true }
        links.flush(into: &outbox)
        compressOutput(of: outbox.linksToFlush, context)
    }
}

extension String {
    /// The first 500 bytes, made safe for a log line: double quotes and all but printable ASCII become `?`.
    public var printable: String {
        let bytes = utf8.prefix(500).map { (0x20..<0x7F).contains($0) && $0 != 0x22 ? $0 : 0x3F }
        return String(decoding: bytes, as: UTF8.self)
    }
}
