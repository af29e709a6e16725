import Foundation
import RESP

enum Reply: Equatable, Sendable {
    case simple(String)
    case error(String)
    case integer(Int)
    case bulk([UInt8])
    case null
    case array([Reply])

    init(_ reply: ParsedReply) {
        switch reply {
        case .simple(let text): self = .simple(text)
        case .error(let text): self = .error(text)
        case .integer(let number): self = .integer(Int(number))
        case .bulk(let bytes): self = .bulk(bytes)
        case .null: self = .null
        case .array(let items): self = .array(items.map(Reply.init))
        }
    }

    static func text(_ text: String) -> Reply { .bulk(Array(text.utf8)) }

    var isError: Bool { if case .error = self { true } else { false } }

    var integer: Int? { if case .integer(let number) = self { number } else { nil } }

    var string: String? {
        switch self {
        case .simple(let text), .error(let text): text
        case .bulk(let bytes): String(decoding: bytes, as: UTF8.self)
        default: nil
        }
    }
}

enum ClientError: Error {
    case connect(errno: Int32)
    case closed
    case timedOut
    case unexpected(String)
}

/// A blocking RESP2 client on one socket. It sends one command at a time, or raw bytes.
final class RESPClient {
    private let descriptor: Int32
    private var parser = ReplyParser()
    private let timeout: Duration

    init(port: Int, timeout: Duration = .seconds(15)) throws {
        self.timeout = timeout
        descriptor = try connectedSocket(port: port)
    }

    deinit { close(descriptor) }

    /// Sends one command and waits for its reply; an error reply is a value.
    @discardableResult
    func call(_ arguments: String...) throws -> Reply {
        try send(encoded(arguments.map { Array($0.utf8) }))
        return try reply()
    }

    func call(bytes arguments: [[UInt8]]) throws -> Reply {
        try send(encoded(arguments))
        return try reply()
    }

    func encoded(_ arguments: [[UInt8]]) -> [UInt8] {
        var bytes = Array("*\(arguments.count)\r\n".utf8)
        for argument in arguments {
            bytes += Array("$\(argument.count)\r\n".utf8)
            bytes += argument
            bytes += [13, 10]
        }
        return bytes
    }

    func send(_ bytes: [UInt8]) throws {
        var sent = 0
        while sent < bytes.count {
            let count = bytes.withUnsafeBytes {
                Foundation.send(
                    descriptor, $0.baseAddress! + sent, bytes.count - sent, Int32(MSG_NOSIGNAL))
            }
            if count < 0 && errno == EINTR { continue }
            guard count > 0 else { throw ClientError.closed }
            sent += count
        }
    }

    /// Half-closes the connection, as `nc -N` does; replies can still be read.
    func endSending() { shutdown(descriptor, Int32(SHUT_WR)) }

    func reply() throws -> Reply {
        while true {
            if let parsed = try parser.next() { return Reply(parsed) }
            try receiveMore()
        }
    }

    /// Reads everything until the server closes the connection.
    func untilClosed() throws -> [UInt8] {
        while true {
            do { try receiveMore() } catch ClientError.closed { return Array(parser.unparsed) }
        }
    }

    private func receiveMore() throws {
        var ready = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
        guard poll(&ready, 1, Int32(milliseconds(timeout))) > 0 else { throw ClientError.timedOut }
        let count = withUnsafeTemporaryAllocation(byteCount: 1 << 16, alignment: 1) { space in
            let count = recv(descriptor, space.baseAddress!, space.count, 0)
            if count > 0 { parser.append(space[..<count]) }
            return count
        }
        guard count > 0 else { throw ClientError.closed }
    }
}

/// A TCP connection to 127.0.0.1; the caller closes it.
func connectedSocket(port: Int) throws -> Int32 {
    let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
    guard descriptor >= 0 else { throw ClientError.connect(errno: errno) }
    var one: Int32 = 1
    setsockopt(
        descriptor, Int32(IPPROTO_TCP), TCP_NODELAY, &one, socklen_t(MemoryLayout<Int32>.size))
    var address = loopback(port: port)
    let result = withUnsafePointer(to: &address) {
        $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
            connect(descriptor, $0, socklen_t(MemoryLayout<sockaddr_in>.size))
        }
    }
    guard result == 0 else {
        let reason = errno
        close(descriptor)
        throw ClientError.connect(errno: reason)
    }
    return descriptor
}

func loopback(port: Int) -> sockaddr_in {
    var address = sockaddr_in()
    address.sin_family = sa_family_t(AF_INET)
    address.sin_port = in_port_t(port).bigEndian
    address.sin_addr.s_addr = inet_addr("127.0.0.1")
    return address
}
