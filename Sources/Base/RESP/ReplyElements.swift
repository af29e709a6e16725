internal import Bytes

/// Iterates over the elements of an array reply, as raw bytes. The statistics use it to classify
/// the replies in a transaction, and listings to read the replies of groups. Skein wrote the reply itself, so bytes that cannot be parsed just
/// end the iteration.
public struct ReplyElements: ~Escapable {
    private let bytes: Span<UInt8>
    private var position = 0
    private var left: Int

    @_lifetime(copy reply)
    public init(of reply: Span<UInt8>) {
        bytes = reply
        left = 0
        guard !reply.isEmpty, reply[0] == UInt8(ascii: "*"), let line = Self.line(reply, from: 0)
        else { return }
        position = line.end
        left = line.number
    }

    /// The next element; nil after the last one.
    @_lifetime(copy self)
    public mutating func next() -> Span<UInt8>? {
        guard left > 0 else { return nil }
        left -= 1
        let start = position
        // How many elements are left to skip, nested ones included.
        var pending = 1
        while pending > 0 {
            guard position < bytes.count, let line = Self.line(bytes, from: position) else {
                left = 0
                return nil
            }
            let kind = bytes[position]
            position = line.end
            pending -= 1
            switch kind {
            case UInt8(ascii: "$"), UInt8(ascii: "="), UInt8(ascii: "!"):
                if line.number >= 0 { position += line.number + 2 }
            case UInt8(ascii: "*"), UInt8(ascii: "~"), UInt8(ascii: ">"):
                pending += max(0, line.number)
            case UInt8(ascii: "%"): pending += 2 * max(0, line.number)
            case UInt8(ascii: "|"): pending += 2 * max(0, line.number) + 1
            default: break
            }
        }
        guard position <= bytes.count else {
            left = 0
            return nil
        }
        return bytes.extracting(start..<position)
    }

    /// The contents of the next element, a bulk string; nil for null and after the last one.
    public mutating func nextText() -> [UInt8]? {
        guard let element = next(), element[0] == UInt8(ascii: "$"),
            element[1] != UInt8(ascii: "-")
        else { return nil }
        var start = 1
        while element[start - 1] != UInt8(ascii: "\n") { start += 1 }
        return element.extracting(start..<element.count - 2).copied
    }

    /// Parses the line at `start`: the number after the type byte (0 if there is none), and where
    /// the next line begins.
    private static func line(_ bytes: Span<UInt8>, from start: Int) -> (number: Int, end: Int)? {
        var at = start + 1
        var number = 0
        var sign = 1
        var isNumber = true
        while at + 1 < bytes.count {
            let byte = bytes[at]
            if byte == UInt8(ascii: "\r"), bytes[at + 1] == UInt8(ascii: "\n") {
                return (isNumber ? sign * number : 0, at + 2)
            }
            switch byte {
            case UInt8(ascii: "0")...UInt8(ascii: "9") where number < 1 << 50:
                number = number * 10 + Int(byte &- UInt8(ascii: "0"))
            case UInt8(ascii: "-") where at == start + 1: sign = -1
            default: isNumber = false
            }
            at += 1
        }
        return nil
    }
}
