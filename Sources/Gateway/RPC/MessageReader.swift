internal import NIOCore
internal import SwiftProtobuf

/// Divides a request's body into messages, and limits their size and depth before they are parsed.
///
/// In gRPC a message follows a flag for compression and a length of 32 bits. JSON objects simply follow each other.
struct MessageReader {
    let isGRPC: Bool
    private var input = ByteBuffer()
    /// The state of the search for the end of a JSON object.
    private var scanned = 0, depth = 0
    private var isInString = false, isEscaped = false

    init(isGRPC: Bool) { self.isGRPC = isGRPC }

    var bufferedBytes: Int { input.readableBytes }

    mutating func append(_ bytes: ByteBuffer) {
        guard input.readableBytes > 0 else { return input = bytes }
        if input.readerIndex > input.readableBytes { input.discardReadBytes() }
        input.writeImmutableBuffer(bytes)
    }

    /// Nil if the rest has not arrived.
    mutating func next(bytesMax: Int) throws(Status) -> ByteBuffer? {
        // An empty slice would keep the connection's buffer alive.
        defer { if input.readableBytes == 0 { input = ByteBuffer() } }
        guard isGRPC else { return try nextObject(bytesMax: 2 * bytesMax) }
        guard let length: UInt32 = input.getInteger(at: input.readerIndex + 1) else { return nil }
        guard input.getInteger(at: input.readerIndex) == UInt8(0) else {
            throw Status(.unimplemented, "grpc: compressed messages are not supported")
        }
        guard length <= bytesMax else { throw Self.tooLarge(Int(length), bytesMax) }
        guard input.readableBytes >= 5 + Int(length) else { return nil }
        input.moveReaderIndex(forwardBy: 5)
        return input.readSlice(length: Int(length))
    }

    private mutating func nextObject(bytesMax: Int) throws(Status) -> ByteBuffer? {
        while let byte: UInt8 = input.getInteger(at: input.readerIndex + scanned) {
            if depth == 0, byte != UInt8(ascii: "{") {
                guard byte <= UInt8(ascii: " ") else {
                    throw Status(.invalidArgument, "the request is not a JSON object")
                }
                input.moveReaderIndex(forwardBy: 1)
                continue
            }
            scan(byte)
            guard scanned <= bytesMax else { throw Self.tooLarge(input.readableBytes, bytesMax) }
            guard depth <= Limits.depthMax else {
                throw Status(.invalidArgument, "the request is nested too deeply")
            }
            if depth == 0 { return input.readSlice(length: exchange(&scanned, with: 0)) }
        }
        return nil
    }

    private mutating func scan(_ byte: UInt8) {
        scanned += 1
        switch UnicodeScalar(byte) {
        case _ where isEscaped: isEscaped = false
        case "\"": isInString.toggle()
        case _ where isInString: isEscaped = byte == UInt8(ascii: "\\")
        case "{", "[": depth += 1
        case "}", "]": depth -= 1
        default: break
        }
    }

    private static func tooLarge(_ bytes: Int, _ bytesMax: Int) -> Status {
        Status(
            .resourceExhausted, "grpc: received message larger than max (\(bytes) vs. \(bytesMax))")
    }
}

extension Message {
    init(request bytes: ByteBuffer, isGRPC: Bool) throws(Status) {
        do {
            self = isGRPC ? try Self(binary: bytes) : try Self(json: Array(buffer: bytes))
        } catch {
            throw Status(
                isGRPC ? .internal : .invalidArgument, "the request is malformed: \(error)")
        }
    }

    private init(binary bytes: ByteBuffer) throws {
        var options = BinaryDecodingOptions()
        options.messageDepthLimit = Limits.depthMax
        options.discardUnknownFields = true
        try self.init(serializedBytes: bytes.readableBytesSpan, partial: true, options: options)
    }

    private init(json bytes: [UInt8]) throws {
        var options = JSONDecodingOptions()
        options.messageDepthLimit = Limits.depthMax
        do {
            self = try Self(jsonUTF8Bytes: bytes, options: options)
        } catch JSONDecodingError.unknownField {
            // Not from the start, because this option also takes a misspelled enum value for the default.
            options.ignoreUnknownFields = true
            self = try Self(jsonUTF8Bytes: bytes, options: options)
        }
    }
}
