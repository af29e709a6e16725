internal import Glibc

/// Tells systemd about this process, for units with `Type=notify` (sd_notify(3)): one datagram per
/// message to the socket in NOTIFY_SOCKET. Without that variable it does nothing.
struct ServiceManager {
    enum Message: String {
        case ready = "READY=1"
        case stopping = "STOPPING=1"
        /// Expected every `WatchdogSec`, otherwise systemd restarts the process.
        case alive = "WATCHDOG=1"
    }

    private let address: sockaddr_un?
    private let addressLength: socklen_t

    /// - Parameter path: the socket's path, or its abstract name after a `@`.
    init(path: String? = getenv("NOTIFY_SOCKET").map { String(cString: $0) }) {
        var address = sockaddr_un()
        let start = MemoryLayout<sockaddr_un>.offset(of: \.sun_path)!
        let isUsable = path.map { !$0.isEmpty && $0.utf8.count < 108 } ?? false
        guard let path, isUsable else {
            self.address = nil
            addressLength = 0
            return
        }
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { bytes in
            bytes.copyBytes(from: path.utf8)
            if path.hasPrefix("@") { bytes[0] = 0 }
        }
        self.address = address
        addressLength = socklen_t(start + path.utf8.count)
    }

    /// Sends a message. Never blocks; a lost message has no consequence but systemd's own.
    func tell(_ message: Message) {
        guard var address else { return }
        let socket = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard socket >= 0 else { return }
        defer { close(socket) }
        let text = Array(message.rawValue.utf8)
        withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { pointer in
                _ = sendto(
                    socket, text, text.count, Int32(MSG_DONTWAIT | MSG_NOSIGNAL),
                    pointer, addressLength)
            }
        }
    }
}
