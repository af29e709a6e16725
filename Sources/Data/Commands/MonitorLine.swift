public import Bytes
public import RESP

/// The part of a line of MONITOR that shows a command: ` "get" "k"`.
public enum MonitorLine {
    /// The most bytes of an argument, and of all arguments together, that a line shows. A command
    /// may have hundreds of megabytes.
    private static let argumentBytesMax = 4096
    private static let lineBytesMax = 64 << 10

    /// Appends the quoted arguments.
    ///
    /// - Parameter secrets: the positions of those that must not be shown.
    public static func write(
        _ request: Request, hiding secrets: Set<Int>, to line: inout ByteBuffer
    ) {
        let start = line.count
        for position in 0..<request.count {
            guard line.count - start < lineBytesMax else {
                line.append(" ... (\(request.count - position) more arguments)")
                break
            }
            if secrets.contains(position) {
                line.append(" \"(redacted)\"")
            } else {
                line.append(" \"")
                quote(request[position], to: &line)
                line.append("\"")
            }
        }
    }

    /// Appends an argument with escapes for all bytes that are not printable.
    public static func quote(_ argument: Span<UInt8>, to line: inout ByteBuffer) {
        for position in 0..<min(argument.count, argumentBytesMax) {
            let byte = argument[position]
            switch byte {
            case UInt8(ascii: "\\"): line.append("\\\\")
            case UInt8(ascii: "\""): line.append("\\\"")
            case UInt8(ascii: "\n"): line.append("\\n")
            case UInt8(ascii: "\r"): line.append("\\r")
            case UInt8(ascii: "\t"): line.append("\\t")
            case 7: line.append("\\a")
            case 8: line.append("\\b")
            case 0x20...0x7E: line.append(byte)
            default:
                line.append("\\x")
                line.append(hexadecimal: byte)
            }
        }
        guard argument.count > argumentBytesMax else { return }
        line.append("... (\(argument.count - argumentBytesMax) more bytes)")
    }
}
