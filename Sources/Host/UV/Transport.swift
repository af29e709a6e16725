// All transfer of bytes between sockets and their owners:
//
//      socket -> onReadBufferNeeded -> owner.readBuffer      (the owner's memory, no copy)
//             -> onRead             -> owner.received
//      owner  -> tryWrite           -> socket                (borrowed, as much as the kernel takes)
//             -> write              -> queue -> socket       (moved, freed when it is out)
//
// TLS sits at the two ends of each arrow, invisibly to the owners: see TCPStream+TLS.swift.
//
// 1. Bytes are sent in the order of the calls: `tryWrite` writes nothing while bytes are queued.
// 2. A request owns its queued buffer until libuv's callback, which comes for each request, even if
//    the stream is closed first.
// 3. The queue has no limit here. Owners check `queuedBytes`, and the engine enforces its limits.
public import Bytes
internal import CLibuv
internal import Glibc

extension TCPStream {
    /// The number of bytes passed to `write` that the kernel has not accepted yet.
    public var queuedBytes: Int { socketQueueBytes + (secure?.unencryptedBytes ?? 0) }

    var socketQueueBytes: Int { Int(uv_stream_get_write_queue_size(pointer())) }

    /// Writes as many bytes as the kernel accepts at once, and returns their number: 0 if it
    /// accepts none or bytes are already queued. Throws if the connection is broken; the owner then
    /// gets no other report.
    public func tryWrite(_ bytes: Span<UInt8>) throws(UVError) -> Int {
        guard let secure else { return try tryWriteToSocket(bytes) }
        return isConnected && secure.unencrypted.isEmpty ? try encrypt(bytes, secure) : 0
    }

    func tryWriteToSocket(_ bytes: Span<UInt8>) throws(UVError) -> Int {
        guard isConnected, !bytes.isEmpty else { return 0 }
        let status = bytes.withUnsafeBufferPointer { bytes in
            var buffer = uv_buf_t(
                base: UnsafeMutableRawPointer(mutating: bytes.baseAddress!)
                    .assumingMemoryBound(to: CChar.self),
                len: bytes.count)
            return uv_try_write(pointer(), &buffer, 1)
        }
        if status == -EAGAIN { return 0 }
        guard status >= 0 else {
            hasFailed = true
            throw UVError(code: status, operation: "write")
        }
        return Int(status)
    }

    /// Queues `bytes` after those already queued; `streamWrote` is called when they are sent.
    public func write(_ bytes: consuming ByteBuffer) {
        guard let secure, !bytes.isEmpty else { return writeToSocket(bytes) }
        secure.unencryptedBytes += bytes.count
        secure.unencrypted.append(SharedBytes(bytes))
        sendUnencrypted(secure)
    }

    func writeToSocket(_ bytes: consuming ByteBuffer) {
        guard isConnected, !bytes.isEmpty else { return }
        let request = WriteRequest(bytes)
        let status = request.start(on: self)
        if status < 0 { fail(status, "write") }
    }

    /// Ends this direction of the connection after all queued bytes are sent. Reading continues.
    public func endWriting() {
        invariant(secure == nil, "a TLS stream is closed whole")
        guard isConnected else { return }
        let request = UnsafeMutablePointer<uv_shutdown_t>.allocate(capacity: 1)
        if uv_shutdown(request, pointer(), onShutDown) < 0 { request.deallocate() }
    }

    fileprivate func lendReadBuffer() -> uv_buf_t {
        let memory = secure == nil ? owner?.readBuffer(for: self) : loop.ciphertextBuffer
        guard let memory, let base = memory.baseAddress else {
            return uv_buf_t(base: nil, len: 0)
        }
        return uv_buf_t(
            base: base.assumingMemoryBound(to: CChar.self), len: min(memory.count, readAllowance))
    }

    fileprivate func read(_ count: Int) {
        switch count {
        case 1...:
            countRead(count)
            if discardsInput { return }
            if let secure { decrypt(count, secure) } else { owner?.stream(self, received: count) }
        case 0:
            break  // EAGAIN: nothing there after all.
        case Int(UV_EOF.rawValue):
            ended()
        default:
            fail(Int32(count), "read")
        }
    }

    func ended() {
        pauseReading()
        if endHandshake(UVError("TLS handshake", because: "the other end closed the connection")) {
            return
        }
        owner?.streamEnded(self)
    }

    fileprivate func wrote(_ status: Int32) {
        guard status < 0 else {
            if let secure { sendUnencrypted(secure) }
            owner?.streamWrote(self)
            return
        }
        fail(status, "write")
    }
}

/// Queued bytes, and libuv's struct for them.
private final class WriteRequest {
    private let bytes: ByteBuffer
    private let raw: UnsafeMutablePointer<uv_write_t>

    init(_ bytes: consuming ByteBuffer) {
        self.bytes = bytes
        raw = .allocate(capacity: 1)
    }

    deinit { raw.deallocate() }

    func start(on stream: TCPStream) -> Int32 {
        let readable = bytes.unsafeReadable
        var buffer = uv_buf_t(
            base: UnsafeMutableRawPointer(mutating: readable.baseAddress!)
                .assumingMemoryBound(to: CChar.self),
            len: readable.count)
        // libuv holds this reference until `onWritten`.
        raw.pointee.data = Unmanaged.passRetained(self).toOpaque()
        let status = uv_write(raw, stream.pointer(), &buffer, 1, onWritten)
        if status < 0 { Unmanaged.passUnretained(self).release() }
        return status
    }
}

@c func onReadBufferNeeded(
    _ handle: UnsafeMutablePointer<uv_handle_t>?, _: Int, _ buffer: UnsafeMutablePointer<uv_buf_t>?
) {
    buffer?.pointee = TCPStream.recover(handle?.pointee.data).lendReadBuffer()
}

@c func onRead(
    _ stream: UnsafeMutablePointer<uv_stream_t>?, _ count: Int, _: UnsafePointer<uv_buf_t>?
) {
    TCPStream.recover(stream?.pointee.data).read(count)
}

@c func onWritten(_ request: UnsafeMutablePointer<uv_write_t>?, _ status: Int32) {
    let stream = TCPStream.recover(request?.pointee.handle.pointee.data)
    Unmanaged<WriteRequest>.fromOpaque(request!.pointee.data).release()
    stream.wrote(status)
}

@c func onShutDown(_ request: UnsafeMutablePointer<uv_shutdown_t>?, _: Int32) {
    request?.deallocate()
}
