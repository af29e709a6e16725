internal import NIOCore

/// Reads replies in RESP2 and RESP3 from a stream. Each byte is examined about once, however large the reply is and in
/// however many parts it arrives.
struct ReplyParser {
    /// An array, set or map that is not complete.
    private struct Open {
        var isMap: Bool
        var missing: Int
        var elements: [Reply] = []
    }

    /// What the client's peer sent is not RESP.
    struct Malformed: Error { var what: String }

    private var open: [Open] = []
    private static let depthMax = 128
    /// Whether the reply that `next` has returned last is a push, which belongs to no command.
    private(set) var isPush = false

    /// Returns the next reply; nil if its rest has not arrived.
    mutating func next(_ input: inout ByteBuffer) throws(Malformed) -> Reply? {
        while var value = try element(&input) {
            while true {
                guard let last = open.indices.last else { return value }
                open[last].elements.append(value)
                open[last].missing -= 1
                guard open[last].missing == 0 else { break }
                value = Self.close(open.removeLast())
            }
        }
        return nil
    }

    private static func close(_ complete: Open) -> Reply {
        guard complete.isMap else { return .array(complete.elements) }
        return .map(
            stride(from: 0, to: complete.elements.count, by: 2).map {
                Reply.Field(name: complete.elements[$0], value: complete.elements[$0 + 1])
            })
    }

    /// Reads a value without elements, or begins one with elements. Nil if the rest has not arrived.
    private mutating func element(_ input: inout ByteBuffer) throws(Malformed) -> Reply? {
        while true {
            guard let line = Self.line(input) else { return nil }
            guard let kind = line.first else { throw Malformed(what: "an empty line") }
            if open.isEmpty { isPush = kind == UInt8(ascii: ">") }
            let rest = line.dropFirst()
            let length = line.count + 2
            switch kind {
            case UInt8(ascii: "+"), UInt8(ascii: "("):
                input.moveReaderIndex(forwardBy: length)
                return .bytes(Array(rest))
            case UInt8(ascii: "-"):
                input.moveReaderIndex(forwardBy: length)
                return .error(ServerError(message: String(decoding: rest, as: UTF8.self)))
            case UInt8(ascii: ":"):
                input.moveReaderIndex(forwardBy: length)
                return .integer(try Self.number(rest))
            case UInt8(ascii: "_"):
                input.moveReaderIndex(forwardBy: length)
                return .null
            case UInt8(ascii: "#"):
                input.moveReaderIndex(forwardBy: length)
                return .boolean(rest.first == UInt8(ascii: "t"))
            case UInt8(ascii: ","):
                input.moveReaderIndex(forwardBy: length)
                let text = String(decoding: rest, as: UTF8.self)
                guard let number = Double(text) else { throw Malformed(what: "the number \(text)") }
                return .double(number)
            case UInt8(ascii: "$"), UInt8(ascii: "="), UInt8(ascii: "!"):
                let count = try Self.number(rest)
                if count < 0 {
                    input.moveReaderIndex(forwardBy: length)
                    return .null
                }
                guard input.readableBytes >= length + Int(count) + 2 else { return nil }
                input.moveReaderIndex(forwardBy: length)
                let bytes = input.readBytes(length: Int(count)) ?? []
                input.moveReaderIndex(forwardBy: 2)
                switch kind {
                case UInt8(ascii: "!"):
                    return .error(ServerError(message: String(decoding: bytes, as: UTF8.self)))
                // A format of three letters and a colon come first.
                case UInt8(ascii: "="): return .bytes(Array(bytes.dropFirst(4)))
                default: return .bytes(bytes)
                }
            case UInt8(ascii: "*"), UInt8(ascii: "~"), UInt8(ascii: ">"), UInt8(ascii: "%"):
                let count = try Self.number(rest)
                input.moveReaderIndex(forwardBy: length)
                if count < 0 { return .null }
                let isMap = kind == UInt8(ascii: "%")
                if count == 0 { return isMap ? .map([]) : .array([]) }
                guard open.count < Self.depthMax else {
                    throw Malformed(what: "a reply nested too deeply")
                }
                open.append(Open(isMap: isMap, missing: Int(count) * (isMap ? 2 : 1)))
            default:
                throw Malformed(what: "a reply that begins with byte \(kind)")
            }
        }
    }

    /// The next line without its end; nil if that has not arrived.
    private static func line(_ input: ByteBuffer) -> ArraySlice<UInt8>? {
        input.withUnsafeReadableBytes { bytes in
            guard let end = bytes.firstIndex(of: UInt8(ascii: "\r")), end + 1 < bytes.count else {
                return nil
            }
            return Array(bytes[..<end])[...]
        }
    }

    private static func number(_ digits: ArraySlice<UInt8>) throws(Malformed) -> Int64 {
        let text = String(decoding: digits, as: UTF8.self)
        guard let number = Int64(text) else { throw Malformed(what: "the number \(text)") }
        return number
    }
}
