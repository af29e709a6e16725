import Bytes
import Testing
import UV

/// With pre-shared keys, which need no files. `scripts/test security` covers certificates.
@Suite struct TLSTests {
    /// Runs both handshakes, and returns their errors: the client's first.
    private func secure(_ pair: LoopbackPair, serverKey: UInt8 = 1) throws -> [UVError?] {
        var results: [Int: UVError?] = [:]
        let ends: [(TCPStream, Recorder, TLSSession.Role, UInt8)] = [
            (pair.client, pair.clientEnd, .client(host: nil), 1),
            (pair.server, pair.serverEnd, .server, serverKey),
        ]
        for (at, (stream, owner, role, byte)) in ends.enumerated() {
            let key = TLSContext.SharedKey(
                identity: "key", key: [UInt8](repeating: byte, count: 32))
            stream.startTLS(try TLSContext(keys: [key]), as: role, within: .seconds(20)) {
                [unowned stream] error in
                results[at] = .some(error)
                if error == nil { stream.owner = owner }
            }
        }
        #expect(pair.loop.run { results.count == 2 })
        return [0, 1].map { results[$0] ?? nil }
    }

    @Test func `a reader that pauses loses nothing, and sees the end after all bytes`() throws {
        let pair = try LoopbackPair()
        try #require(try secure(pair).allSatisfy { $0 == nil })
        let bytes = pattern(from: 0, count: 12 << 20)
        pair.server.pauseReading()
        let sent = try pair.client.tryWrite(bytes.span)
        #expect(sent < bytes.count)
        pair.client.write(ByteBuffer(Array(bytes[sent...])))
        pair.server.startReading()
        #expect(pair.loop.run { pair.client.queuedBytes == 0 })
        pair.client.close()
        #expect(pair.loop.run { pair.serverEnd.ended })
        #expect(pair.serverEnd.received == bytes)
    }

    @Test func `another key fails the handshake at both ends`() throws {
        let pair = try LoopbackPair()
        #expect(try secure(pair, serverKey: 2).allSatisfy { $0 != nil })
        #expect(pair.client.isClosing && pair.server.isClosing)
    }

    @Test func `plaintext is not delivered`() throws {
        let pair = try LoopbackPair()
        try #require(try secure(pair).allSatisfy { $0 == nil })
        pair.client.stopTLS()
        pair.client.write(ByteBuffer(pattern(from: 0, count: 100)))
        #expect(pair.loop.run { !pair.serverEnd.errors.isEmpty })
        #expect(pair.serverEnd.receivedCount == 0)
    }

    @Test func `a stream may close while it decrypts, with bytes waiting in both directions`()
        throws
    {
        let pair = try LoopbackPair()
        try #require(try secure(pair).allSatisfy { $0 == nil })
        pair.serverEnd.onReceived = { $0.close() }
        for stream in [pair.client, pair.server] {
            stream.write(ByteBuffer(pattern(from: 0, count: 8 << 20)))
        }
        #expect(pair.loop.run { pair.clientEnd.ended || !pair.clientEnd.errors.isEmpty })
        #expect(pair.serverEnd.receivedCount <= 65536)
    }
}
