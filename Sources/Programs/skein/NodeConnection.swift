import Bytes
import Glibc
import RESP
import UV

/// Why a node could not be queried; one line for the operator.
struct ConnectionError: Error, CustomStringConvertible {
    let description: String
    init(_ description: String) { self.description = description }

    /// Whether the node refused the password, or its absence. Trying again would not help.
    var isAboutPassword: Bool {
        ["NOAUTH", "WRONGPASS", "AUTH", "NOPERM"].contains(where: description.hasPrefix)
    }
}

/// The replies of a node that these commands use.
enum NodeReply {
    case text(String)
    case bytes([UInt8])
    case integer(Int)
    case null
    case list([NodeReply])

    /// Throws an error reply.
    init(_ reply: ParsedReply) throws {
        switch reply {
        case .simple(let text): self = .text(text)
        case .error(let text):
            throw ConnectionError(text.hasPrefix("ERR ") ? String(text.dropFirst(4)) : text)
        case .integer(let number): self = .integer(Int(number))
        case .bulk(let bytes): self = .bytes(bytes)
        case .null: self = .null
        case .array(let items): self = .list(try items.map(NodeReply.init))
        }
    }

    var string: String {
        switch self {
        case .text(let text): text
        case .bytes(let bytes): String(decoding: bytes, as: UTF8.self)
        case .integer(let number): "\(number)"
        case .null, .list: ""
        }
    }
}

/// A map in a reply: names, each followed by its value.
struct ReplyFields {
    private(set) var fields: [String: String] = [:]

    init(_ reply: NodeReply) {
        guard case .list(let parts) = reply else { return }
        for at in stride(from: 0, to: parts.count - 1, by: 2) {
            fields[parts[at].string] = parts[at + 1].string
        }
    }

    /// Empty if the reply does not have it.
    subscript(_ name: String) -> String { fields[name] ?? "" }
    func integer(_ name: String) -> Int { Int(self[name]) ?? 0 }
}

/// A connection to a node's client port: one command at a time, in RESP2.
final class NodeConnection {
    /// The replies used here are much shorter.
    private static let replyBytesMax = 64 << 20

    private let descriptor: Int32
    private var parser = ReplyParser()

    private let tls: TLSSession?

    /// Each reply may take `seconds` at most.
    init(host: String, port: Int, _ tls: TLSSession?, seconds: Int) throws {
        descriptor = try Self.connect(host, port, seconds: seconds)
        self.tls = tls
        guard let tls else { return }
        try tls.handshake()
        while !tls.isEstablished {
            try send(tls.output.take().copyBytes())
            try receive().withUnsafeBytes {
                tls.input = $0
                do { try tls.handshake() } catch {
                    // The alert tells the node why.
                    try? send(tls.output.take().copyBytes())
                    throw error
                }
            }
        }
    }

    deinit { close(descriptor) }

    private static func connect(_ host: String, _ port: Int, seconds: Int) throws -> Int32 {
        var hints = addrinfo()
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var found: UnsafeMutablePointer<addrinfo>?
        let result = getaddrinfo(host, "\(port)", &hints, &found)
        guard result == 0 else {
            throw ConnectionError("\(host): \(String(cString: gai_strerror(result)))")
        }
        defer { freeaddrinfo(found) }
        var reason = "no address"
        var next = found
        while let address = next?.pointee {
            next = address.ai_next
            let descriptor = socket(address.ai_family, address.ai_socktype, address.ai_protocol)
            guard descriptor >= 0 else { continue }
            var limit = timeval(tv_sec: seconds, tv_usec: 0)
            let size = socklen_t(MemoryLayout<timeval>.size)
            setsockopt(descriptor, SOL_SOCKET, SO_RCVTIMEO, &limit, size)
            setsockopt(descriptor, SOL_SOCKET, SO_SNDTIMEO, &limit, size)
            if Glibc.connect(descriptor, address.ai_addr, address.ai_addrlen) == 0 {
                return descriptor
            }
            reason = String(cString: strerror(errno))
            close(descriptor)
        }
        throw ConnectionError("cannot connect to \(host):\(port): \(reason)")
    }

    /// Sends a command and waits for its reply. Throws an error reply.
    @discardableResult
    func call(_ words: [String]) throws -> NodeReply {
        var bytes = Array("*\(words.count)\r\n".utf8)
        for word in words { bytes += Array("$\(word.utf8.count)\r\n\(word)\r\n".utf8) }
        guard let tls else {
            try send(bytes)
            return try reply()
        }
        try tls.write(bytes.span)
        try send(tls.output.take().copyBytes())
        return try reply()
    }

    private func send(_ bytes: [UInt8]) throws {
        var sent = 0
        while sent < bytes.count {
            let count = bytes[sent...].withUnsafeBytes {
                Glibc.send(descriptor, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL))
            }
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { throw ConnectionError("the connection broke") }
            sent += count
        }
    }

    private func reply() throws -> NodeReply {
        while true {
            let parsed: ParsedReply?
            do { parsed = try parser.next() } catch {
                throw ConnectionError("the server there is not a Skein node")
            }
            if let parsed { return try NodeReply(parsed) }
            guard parser.pendingBytes <= Self.replyBytesMax else {
                throw ConnectionError("a reply too large")
            }
            let bytes = try receive()
            guard let tls else {
                parser.append(bytes[...])
                continue
            }
            try bytes.withUnsafeBytes {
                tls.input = $0
                var chunk = [UInt8](repeating: 0, count: 16 << 10)
                while tls.hasInput {
                    let count: Int?
                    do { count = try chunk.withUnsafeMutableBytes(tls.read) } catch {
                        throw ConnectionError("\(error)")
                    }
                    guard let count else { return }
                    parser.append(chunk[..<count])
                }
            }
        }
    }

    /// The next bytes from the socket.
    private func receive() throws -> [UInt8] {
        var chunk = [UInt8](repeating: 0, count: 65536)
        var count: Int
        repeat {
            count = recv(descriptor, &chunk, chunk.count, 0)
        } while count < 0 && errno == EINTR
        guard count > 0 else {
            throw ConnectionError(
                count == 0 || errno == ECONNRESET
                    ? "the node closed the connection"
                        + (tls == nil ? "; if this is its tls-port, add --tls" : "")
                    : "the node does not answer")
        }
        chunk.removeLast(chunk.count - count)
        return chunk
    }
}
