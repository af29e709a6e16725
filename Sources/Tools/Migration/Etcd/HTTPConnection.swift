internal import ToolSupport

/// As much of an HTTP/1.1 client as etcd's JSON gateway needs: one POST at a time, with a response that has a length or is
/// chunked. `skein` does not link SwiftNIO. Discard the connection after any error.
final class HTTPConnection {
    /// A body, or a line of a streamed one, exceeds `messageBytesMax`.
    struct TooLarge: Error, CustomStringConvertible {
        var description: String { "a response has more than \(FileSize(messageBytesMax))" }
    }

    private static let messageBytesMax = 128 << 20
    private static let lineBytesMax = 16 << 10
    private static let fieldsMax = 100
    private static let malformed = ConnectionError("the server there does not speak HTTP/1.1")

    private let socket: NodeConnection
    /// Received, and not yet parsed.
    private var input: ArraySlice<UInt8> = []
    /// Of the body, and not yet returned.
    private var content: ArraySlice<UInt8> = []
    /// What is still to come of the current chunk, or of a body with a length.
    private var remainingBytes = 0
    private var hasMoreChunks = false

    init(_ socket: NodeConnection) { self.socket = socket }

    /// Sends a request, and returns the status of its response.
    func post(_ path: String, headers: [String], body: String) throws -> Int {
        let lines =
            ["POST \(path) HTTP/1.1", "Content-Length: \(body.utf8.count)"] + headers + ["", body]
        try socket.write(Array(lines.joined(separator: "\r\n").utf8))
        let first = try line().split(separator: " ")
        guard first.count >= 2, first[0].hasPrefix("HTTP/1."), let status = Int(first[1]) else {
            throw Self.malformed
        }
        let fields = try fields()
        hasMoreChunks = fields["transfer-encoding"] == "chunked"
        guard let length = UInt32(fields["content-length"] ?? "0") else { throw Self.malformed }
        remainingBytes = hasMoreChunks ? 0 : Int(length)
        return status
    }

    /// The whole body of the response.
    func body() throws -> [UInt8] {
        while try readContent() {}
        return Array(exchange(&content, with: []))
    }

    /// The next line of a streamed body; nil if none begins within this many milliseconds.
    func bodyLine(within milliseconds: Int32) throws -> [UInt8]? {
        guard !content.isEmpty || !input.isEmpty || socket.isReadable(within: milliseconds) else {
            return nil
        }
        var searched = 0
        while true {
            if let end = content.dropFirst(searched).firstIndex(of: 0x0A) {
                defer { content = ArraySlice(Array(content[(end + 1)...])) }
                return Array(content[..<end])
            }
            searched = content.count
            guard try readContent() else { throw ConnectionError("the stream has ended") }
        }
    }

    /// Appends to `content`. Returns false at the end of the body.
    private func readContent() throws -> Bool {
        if remainingBytes == 0, hasMoreChunks {
            guard let size = UInt32(try line().prefix { $0 != ";" }, radix: 16) else {
                throw Self.malformed
            }
            remainingBytes = Int(size)
            hasMoreChunks = size > 0
            if size == 0 { _ = try fields() }
        }
        guard remainingBytes > 0 else { return false }
        guard content.count + remainingBytes <= Self.messageBytesMax else { throw TooLarge() }
        if input.isEmpty { try receive() }
        let count = min(input.count, remainingBytes)
        content += input.prefix(count)
        input.removeFirst(count)
        remainingBytes -= count
        if remainingBytes == 0, hasMoreChunks, try !line().isEmpty { throw Self.malformed }
        return true
    }

    /// Headers or trailers, in lower case and without white space.
    private func fields() throws -> [Substring: Substring] {
        var fields: [Substring: Substring] = [:]
        for _ in 0...Self.fieldsMax {
            let parts = try line().lowercased().filter { !$0.isWhitespace }.split(
                separator: ":", maxSplits: 1)
            guard let name = parts.first else { return fields }
            fields[name] = parts.dropFirst().first
        }
        throw Self.malformed
    }

    private func line() throws -> String {
        while true {
            if let end = input.firstIndex(of: 0x0A) {
                defer { input = input[(end + 1)...] }
                return String(decoding: input[..<end].prefix { $0 != 0x0D }, as: UTF8.self)
            }
            guard input.count <= Self.lineBytesMax else { throw Self.malformed }
            try receive()
        }
    }

    private func receive() throws { input = ArraySlice(Array(input) + (try socket.read())) }
}
