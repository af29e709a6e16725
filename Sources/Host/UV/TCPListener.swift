internal import CLibuv

/// Accepts TCP connections on an address.
///
/// If the process has no descriptor left, libuv accepts and closes waiting connections (it keeps
/// one descriptor in reserve for that), so the loop neither spins nor dies. Errors that libuv
/// cannot handle go to `onFailure`.
public final class TCPListener: Handle {
    /// Called with each connection. While it is nil, new connections are closed; none arrive before
    /// the loop runs.
    public var onConnection: ((TCPStream) -> Void)?
    /// Called with the error when a connection could not be accepted.
    public var onFailure: ((UVError) -> Void)?
    /// The address with its actual port, which the kernel chooses if 0 was given.
    public private(set) var address: Address

    /// Binds and listens. The thrown `UVError` names the address; it may be in use, not local, or
    /// not permitted.
    ///
    /// - Parameter backlog: the number of connections that the kernel holds until they are
    ///   accepted, at most net.core.somaxconn.
    public init(
        _ loop: Loop, address: Address, backlog: Int32 = 511,
        onConnection: ((TCPStream) -> Void)? = nil
    ) throws(UVError) {
        self.onConnection = onConnection
        self.address = address
        super.init(loop: loop, type: UV_TCP)
        try check(uv_tcp_init(loop.raw, pointer()), "create a listener")
        opened()
        do throws(UVError) {
            try listen(backlog: backlog)
        } catch {
            close()
            throw error
        }
    }

    private func listen(backlog: Int32) throws(UVError) {
        let wanted = address
        // IPv6 listeners accept only IPv6, so that both "0.0.0.0" and "::" can be configured.
        let flags = wanted.isIPv6 ? UV_TCP_IPV6ONLY.rawValue : 0
        try check(
            wanted.withSocketAddress { uv_tcp_bind(pointer(), $0, flags) }, "bind \(wanted)")
        // libuv reports EADDRINUSE here, not when binding.
        try check(uv_listen(pointer(), backlog, onConnectionWaiting), "listen on \(wanted)")
        address = Address.reading { uv_tcp_getsockname(pointer(), $0, $1) } ?? wanted
    }

    override func dropOwner() {
        onConnection = nil
        onFailure = nil
    }

    fileprivate func connectionWaiting(_ status: Int32) {
        do throws(UVError) {
            try check(status, "accept on \(address)")
            let stream = try TCPStream(loop)
            let accepted = uv_accept(pointer(), stream.pointer())
            guard accepted == 0 else {
                stream.close()
                throw UVError(code: accepted, operation: "accept on \(address)")
            }
            stream.becameConnected()
            guard let onConnection else { return stream.close() }
            onConnection(stream)
        } catch {
            onFailure?(error)
        }
    }
}

@c func onConnectionWaiting(_ listener: UnsafeMutablePointer<uv_stream_t>?, _ status: Int32) {
    TCPListener.recover(listener?.pointee.data).connectionWaiting(status)
}
