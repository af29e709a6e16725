internal import Bytes
internal import DataFiles
internal import Raft
internal import UV

/// Passes connections on between two members that cannot reach each other, but both reach this node. Loop thread only.
///
/// The bytes are not looked at: the two ends exchange their hellos and check each other as on a direct connection. Masking a
/// partial partition below the protocol follows Alfatafta et al., "Toward a Generic Fault Tolerance Technique for Partial
/// Network Partitioning", OSDI 2020.
///
/// Forwarding only commands would leave the node's replicas stale, its blocked clients unserved and its subscribers without
/// messages. The simulator has no relays, so it tests what happens before one is found.
final class PeerRelays {
    private unowned let host: NodeHost
    private let bind: BindAddresses
    /// By the connection of the member that asked.
    private var dials: [ObjectIdentifier: (dial: PeerDial, caller: TCPStream)] = [:]
    private var splices: [ObjectIdentifier: (caller: TCPStream, callee: TCPStream)] = [:]
    /// One buffer for all: each read's bytes are passed on before the next read begins.
    fileprivate let readBuffer = UnsafeMutableRawBufferPointer.allocate(
        byteCount: ServerLimits.relayReadBytes, alignment: 16)

    init(_ host: NodeHost, from bind: BindAddresses) {
        self.host = host
        self.bind = bind
    }

    deinit { readBuffer.deallocate() }

    /// Takes over a connection that asks for `target`. It is closed unless that member is up and can be reached directly.
    func open(_ caller: TCPStream, to target: NodeID) {
        guard dials.count + splices.count < ServerLimits.relaysMax,
            host.liveness.isUp(target, now: bootInstant()),
            let peer = PeerEndpoint.all(of: host.engine).first(where: { $0.node == target })
        else { return caller.close() }
        let key = ObjectIdentifier(caller)
        let dial = PeerDial(
            host.loop, host: peer.host, port: peer.port, from: bind,
            within: ServerLimits.connectTime
        ) { [unowned self] result in
            dials[key] = nil
            guard case .success(let callee) = result else { return caller.close() }
            splices[key] = (caller, callee)
            for (stream, other) in [(caller, callee), (callee, caller)] {
                stream.setNoDelay()
                stream.setUnacknowledgedTimeout(
                    host.liveness.scaled(ServerLimits.unacknowledgedTime))
                stream.setKeepAlive(after: ServerLimits.relayKeepAliveSeconds)
                stream.readBytesPerTurn = ServerLimits.readBytesPerTurn
                stream.owner = RelayEnd(self, key, other: other)
            }
            caller.write(ConnectionGreeting(.relay(to: target)).bytes)
            caller.startReading()
            callee.startReading()
        }
        dials[key] = (dial, caller)
    }

    fileprivate func close(_ key: ObjectIdentifier) {
        guard let splice = splices.removeValue(forKey: key) else { return }
        splice.caller.close()
        splice.callee.close()
    }

    /// Closes everything at the end of the process.
    func closeAll() {
        for (dial, caller) in dials.values {
            dial.cancel()
            caller.close()
        }
        dials = [:]
        for key in splices.keys { close(key) }
    }
}

/// Copies what arrives on one connection of a relay to the other one. Backpressure: it reads nothing while bytes are queued there.
private final class RelayEnd: TCPStreamOwner {
    private unowned let relays: PeerRelays
    private let key: ObjectIdentifier
    private let other: TCPStream

    init(_ relays: PeerRelays, _ key: ObjectIdentifier, other: TCPStream) {
        self.relays = relays
        self.key = key
        self.other = other
    }

    func readBuffer(for _: TCPStream) -> UnsafeMutableRawBufferPointer { relays.readBuffer }

    func stream(_ stream: TCPStream, received count: Int) {
        let received = UnsafeRawBufferPointer(rebasing: relays.readBuffer[..<count])
        let bytes = Span<UInt8>(_unsafeBytes: received)
        guard let written = try? other.tryWrite(bytes) else { return relays.close(key) }
        guard written < count else { return }
        stream.pauseReading()
        other.write(ByteBuffer(copying: bytes.extracting(droppingFirst: written)))
    }

    func streamWrote(_ stream: TCPStream) {
        if stream.queuedBytes == 0 { other.startReading() }
    }

    func streamEnded(_: TCPStream) { relays.close(key) }

    func stream(_: TCPStream, failed _: UVError) { relays.close(key) }
}
