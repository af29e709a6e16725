internal import CLibuv
internal import Glibc

/// A name lookup by the system's resolver, with the reply on the loop thread.
///
/// It runs in a thread of libuv's pool. A running lookup cannot be interrupted; `cancel` only makes
/// sure that its reply is ignored.
public final class NameLookup {
    private let request: UnsafeMutablePointer<uv_getaddrinfo_t>
    private let host: String
    private let port: UInt16
    private var onReply: ((Result<[Address], UVError>) -> Void)?

    /// Looks up the addresses of `host`, which may also be a numeric address.
    public init(
        _ loop: Loop, host: String, port: UInt16,
        onReply: @escaping (Result<[Address], UVError>) -> Void
    ) throws(UVError) {
        request = .allocate(capacity: 1)
        self.host = host
        self.port = port
        self.onReply = onReply
        var hints = addrinfo()
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        request.pointee.data = Unmanaged.passRetained(self).toOpaque()
        let status = uv_getaddrinfo(loop.raw, request, onAddresses, host, nil, &hints)
        guard status == 0 else {
            Unmanaged.passUnretained(self).release()
            throw UVError(code: status, operation: "look up \(host)")
        }
    }

    deinit { request.deallocate() }

    /// Ignores the reply.
    public func cancel() {
        onReply = nil
        uv_cancel(UnsafeMutableRawPointer(request).assumingMemoryBound(to: uv_req_t.self))
    }

    fileprivate func replied(status: Int32, first: UnsafeMutablePointer<addrinfo>?) {
        defer { uv_freeaddrinfo(first) }
        guard let onReply else { return }
        self.onReply = nil
        guard status == 0 else {
            onReply(.failure(UVError(code: status, operation: "look up \(host)")))
            return
        }
        var addresses: [Address] = []
        var next = first
        while let entry = next {
            next = entry.pointee.ai_next
            guard let bytes = UnsafeRawPointer(entry.pointee.ai_addr) else { continue }
            var storage = sockaddr_storage()
            withUnsafeMutableBytes(of: &storage) {
                $0.copyMemory(
                    from: UnsafeRawBufferPointer(
                        start: bytes, count: min($0.count, Int(entry.pointee.ai_addrlen))))
            }
            if let address = Address(storage) { addresses.append(address.with(port: port)) }
        }
        onReply(.success(addresses))
    }
}

@c func onAddresses(
    _ request: UnsafeMutablePointer<uv_getaddrinfo_t>?, _ status: Int32,
    _ first: UnsafeMutablePointer<addrinfo>?
) {
    Unmanaged<NameLookup>.fromOpaque(request!.pointee.data).takeRetainedValue()
        .replied(status: status, first: first)
}
