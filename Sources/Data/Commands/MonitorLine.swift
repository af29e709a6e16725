public import Bytes
public import RESP

/// The part of a line of MONITOR that shows a command: ` "get" "k"`.
public enum MonitorLine {
    /// The most bytes of an argument, and of all arguments together, that a line shows. A command
    /// may have hundreds of megabytes.
    private static let argumentBytesMax = 4096
    private static let lineBytesMax = 64 << 10

    /// Appends the quoted arguments, without passwords.
    public static func write(_ request: Request, to line: inout ByteBuffer) {
        let start = line.count
        let secrets = secrets(in: request)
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

    /// The positions of the arguments that may be passwords.
    public static func secrets(in request: Request) -> Set<Int> {
        var start = 0
        while request.count > start + CommandTable.onceCommandStart,
            request.matches(start, "skein.once")
        {
            start += CommandTable.onceCommandStart
        }
        if request.count > start + 2, request.matches(start, "skein.ask") { start += 2 }
        let rest = start + 1..<request.count
        if request.matches(start, "auth") { return Set(rest) }
        var secrets: Set<Int> = []
        if request.matches(start, "hello") {
            for at in rest where request.matches(at, "auth") {
                secrets.formUnion([at + 1, at + 2])
            }
        } else if request.matches(start, "migrate") {
            for at in rest.dropFirst(5)
            where request.matches(at, "auth") || request.matches(at, "auth2") {
                secrets.formUnion(request.matches(at, "auth") ? [at + 1] : [at + 1, at + 2])
            }
        } else if request.matches(start, "config") {
            for at in rest
            where request.matches(at, "requirepass") || request.matches(at, "masterauth") {
                secrets.insert(at + 1)
            }
        } else if request.matches(start, "acl"), !rest.isEmpty {
            // DRYRUN carries any command.
            if request.matches(start + 1, "dryrun") { return Set(rest.dropFirst(3)) }
            for at in rest where !request[at].isEmpty && "><#!".utf8.contains(request[at][0]) {
                secrets.insert(at)
            }
        }
        return secrets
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

extension MonitorLine {
    /// The arguments with their `secrets` replaced.
    public static func redacted(_ arguments: [[UInt8]]) -> [[UInt8]] {
        let packed = PackedRequest(arguments)
        let secrets = secrets(in: packed.request)
        return arguments.indices.map {
            secrets.contains($0) ? Array("(redacted)".utf8) : arguments[$0]
        }
    }
}
