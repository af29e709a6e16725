internal import Commands
internal import JSONStore
internal import RESP

/// Why a JSON command ends before it has changed anything.
enum JSONError: Error {
    /// The whole error reply.
    case text(String)
    /// The error reply is already written.
    case replied

    static let syntax = text(ErrorText.syntax.description)
    static let noKey = text("ERR could not perform this operation on a key that doesn't exist")
    static let notAtRoot = text("ERR new objects must be created at the root")
    static let tooDeep = text("ERR recursion limit exceeded")
    static let tooMuchWork = text("ERR The JSON command or its transaction takes too much work")

    static func tooLarge(_ subject: String, limit: Int) -> JSONError {
        text("ERR \(subject) is too large, the limit is \(limit) bytes")
    }

    /// A legacy path has no match, or none of the right type.
    static func noPath(_ path: [UInt8], or alternative: String? = nil) -> JSONError {
        let path = String(decoding: path.prefix(256), as: UTF8.self)
        return text("ERR Path '\(path)' does not exist" + (alternative.map { " or \($0)" } ?? ""))
    }

    static func wrongType(expected: String, found: JSONNode) -> JSONError {
        text(
            "WRONGTYPE wrong type of path value - expected \(expected) but found \(found.typeName)")
    }

    func write(to reply: inout ReplyWriter) {
        if case .text(let text) = self { reply.error(text: text) }
    }
}
