/// A command as a client sends it.
public struct ClientCommand: Equatable, Sendable {
    public var arguments: [[UInt8]]

    public init(_ arguments: [String]) { self.arguments = arguments.map { Array($0.utf8) } }

    public init(_ arguments: String...) { self.init(arguments) }

    /// RESP: an array of bulk strings.
    public var encoded: [UInt8] {
        var bytes = Array("*\(arguments.count)\r\n".utf8)
        for argument in arguments {
            bytes.append(contentsOf: Array("$\(argument.count)\r\n".utf8))
            bytes.append(contentsOf: argument)
            bytes.append(contentsOf: [13, 10])
        }
        return bytes
    }

    /// For reports. A raw zero byte, as in etcd's ranges, would make grep take them for binary files.
    public var summary: String {
        arguments.map { $0 == [0] ? "\\0" : String(decoding: $0.prefix(40), as: UTF8.self) }
            .joined(separator: " ")
    }
}
