public import Administration
import Bytes
import Glibc
public import RESP
public import UV

/// Why a node could not be queried; one line for the operator.
public struct ConnectionError: Error, CustomStringConvertible {
    public let description: String
    /// Whether an established connection was lost, as opposed to an error reply or a timeout.
    public let isDisconnect: Bool

    public init(_ description: String, isDisconnect: Bool = false) {
        self.description = description
        self.isDisconnect = isDisconnect
    }

    /// Whether the node refused the password, or its absence. Trying again would not help.
    public var isAboutPassword: Bool {
        ["NOAUTH", "WRONGPASS", "AUTH", "NOPERM"].contains(where: description.hasPrefix)
    }
}

extension NodeReply {
    /// Throws an error reply.
    public init(_ reply: ParsedReply) throws {
        switch reply {
        case .simple(let text): self = .text(text)
        case .error(let text): throw ConnectionError(AdminError(reply: text).description)
        case .integer(let number): self = .integer(Int(number))
        case .bulk(let bytes): self = .bytes(bytes)
        case .null: self = .null
        case .array(let items): self = .list(try items.map(NodeReply.init))
        }
    }
}

extension NodeLine {
    public static func all(through node: NodeConnection) throws -> [NodeLine] {
        try all(in: try node.call(["SKEIN.NODES"]))
    }
}

/// A command with binary arguments.
public typealias Words = [[UInt8]]

public func words(_ texts: String...) -> Words { texts.map { Array($0.utf8) } }

/// A blocking connection to a node's client port, or to a Redis, in RESP2.
public final class NodeConnection {
    /// The longest payload of DUMP, and a little more.
    private static let replyBytesMax = 513 << 20

    private let descriptor: Int32
    private var parser = ReplyParser()
    private var hasReceived = false
    private var chunk = [UInt8](repeating: 0, count: 65536)

    private let tls: TLSSession?
    /// What to say if the server closes a connection without TLS before any reply.
    public var tlsAdvice = "if this is its tls-port, add --tls"

    /// Each reply may take `seconds` at most.
    public init(host: String, port: Int, _ tls: TLSSession?, seconds: Int) throws {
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

    public func setTimeout(seconds: Int) { Self.setTimeout(of: descriptor, seconds: seconds) }

    private static func setTimeout(of descriptor: Int32, seconds: Int) {
        var limit = timeval(tv_sec: seconds, tv_usec: 0)
        let size = socklen_t(MemoryLayout<timeval>.size)
        setsockopt(descriptor, SOL_SOCKET, SO_RCVTIMEO, &limit, size)
        setsockopt(descriptor, SOL_SOCKET, SO_SNDTIMEO, &limit, size)
    }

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
            let descriptor = socket(
                address.ai_family, address.ai_socktype | Int32(SOCK_CLOEXEC.rawValue),
                address.ai_protocol)
            guard descriptor >= 0 else { continue }
            var isOn: Int32 = 1
            setsockopt(descriptor, Int32(IPPROTO_TCP), TCP_NODELAY, &isOn, 4)
            setTimeout(of: descriptor, seconds: seconds)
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
    public func call(_ words: [String]) throws -> NodeReply {
        try call(words.map { Array($0.utf8) })
    }

    @discardableResult
    public func call(_ words: Words) throws -> NodeReply {
        try send([words])
        return try NodeReply(try reply())
    }

    /// Sends commands in a pipeline, and returns their replies, errors included.
    public func call(all commands: [Words]) throws -> [ParsedReply] {
        try send(commands)
        return try commands.map { _ in try reply() }
    }

    /// Sends commands without waiting for their replies.
    public func send(_ commands: [Words]) throws {
        var writer = ReplyWriter()
        for command in commands {
            writer.array(command.count)
            for word in command { writer.bulk(word.span) }
        }
        guard let tls else { return try send(writer.bytes.copyBytes()) }
        try tls.write(writer.bytes.readable)
        try send(tls.output.take().copyBytes())
    }

    /// Sends bytes of another protocol than RESP.
    public func write(_ bytes: [UInt8]) throws {
        guard let tls else { return try send(bytes) }
        do { try tls.write(bytes.span) } catch { throw ConnectionError("\(error)") }
        try send(tls.output.take().copyBytes())
    }

    private func send(_ bytes: [UInt8]) throws {
        var sent = 0
        while sent < bytes.count {
            let count = bytes[sent...].withUnsafeBytes {
                Glibc.send(descriptor, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL))
            }
            if count < 0, errno == EINTR { continue }
            guard count > 0 else {
                throw ConnectionError("the connection broke", isDisconnect: errno != EAGAIN)
            }
            sent += count
        }
    }

    /// Waits for the next reply.
    public func reply() throws -> ParsedReply {
        while true {
            let parsed: ParsedReply?
            do { parsed = try parser.next() } catch {
                throw ConnectionError("the server there is not a Skein node")
            }
            if let parsed { return parsed }
            guard parser.pendingBytes <= Self.replyBytesMax else {
                throw ConnectionError("the reply is too large")
            }
            parser.append(try read())
        }
    }

    /// Whether `read` has something to return within this many milliseconds.
    public func isReadable(within milliseconds: Int32) -> Bool {
        var wanted = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
        return poll(&wanted, 1, milliseconds) > 0
    }

    /// The next bytes, past the parser; none if a TLS record is incomplete.
    public func read() throws -> [UInt8] {
        let bytes = try receive()
        guard let tls else { return bytes }
        var plain: [UInt8] = []
        try bytes.withUnsafeBytes {
            tls.input = $0
            var chunk = [UInt8](repeating: 0, count: 16 << 10)
            while tls.hasInput {
                let count: Int?
                do { count = try chunk.withUnsafeMutableBytes(tls.read) } catch {
                    throw ConnectionError("\(error)")
                }
                guard let count else { return }
                plain += chunk[..<count]
            }
        }
        return plain
    }

    /// The next bytes from the socket.
    private func receive() throws -> [UInt8] {
        var count: Int
        repeat {
            count = recv(descriptor, &chunk, 65536, 0)
        } while count < 0 && errno == EINTR
        guard count > 0 else {
            guard count == 0 || errno == ECONNRESET else {
                throw ConnectionError("the node does not reply")
            }
            let advice = tls == nil && !hasReceived ? "; \(tlsAdvice)" : ""
            throw ConnectionError("the node closed the connection\(advice)", isDisconnect: true)
        }
        hasReceived = true
        return Array(chunk[..<count])
    }
}

extension NodeConnection {
    /// Lets pipelined commands for different groups run concurrently. A server that refuses is only slower.
    public func relaxPipelineOrder() throws {
        _ = try call(all: [words("SKEIN.PIPELINE", "GROUP")])
    }

    /// The fields of a section of INFO.
    public func info(_ section: String) throws -> [String: String] {
        let pairs = try call(["INFO", section]).string.split(whereSeparator: \.isNewline).map {
            $0.split(separator: ":", maxSplits: 1)
        }
        return Dictionary(pairs.filter { $0.count == 2 }.map { (String($0[0]), String($0[1])) }) {
            $1
        }
    }
}
