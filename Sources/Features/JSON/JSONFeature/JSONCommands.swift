internal import Bytes
internal import Commands
internal import JSONStore
internal import RESP
internal import Store

/// The commands on JSON documents.
///
/// A path that begins with `$` gets a reply for each match, null for a match of the wrong type. A legacy path gets one
/// reply or an error: a read uses the first match, and a write changes all and replies for the last.
///
/// Handlers throw only before their first change and before they begin their reply.
public enum JSONCommands {
    typealias Match = JSONWorkspace.Match

    @inline(__always)
    static func run(
        _ handler: (inout CommandContext, borrowing Request, JSONWorkspace) throws(JSONError) ->
            Void,
        _ context: inout CommandContext, _ request: borrowing Request
    ) {
        let workspace = context.workspace as? JSONWorkspace ?? JSONWorkspace()
        context.workspace = workspace
        workspace.begin(context)
        do { try handler(&context, request, workspace) } catch { error.write(to: &context.reply) }
        workspace.end(&context)
    }

    /// The handle of a key that must hold a document; nil if it is missing. Loads no cold value.
    static func handle(_ key: Span<UInt8>, _ context: inout CommandContext) throws(JSONError)
        -> KeyHandle?
    {
        let found = context.find(key, .json)
        if case .refused = found { throw .replied }
        return found.handle
    }

    static func document(_ key: Span<UInt8>, _ context: inout CommandContext) throws(JSONError)
        -> JSONDocument?
    {
        guard let handle = try handle(key, &context) else { return nil }
        return context.keyspace.json(handle)
    }

    /// The index at `position`, or `fallback` if the request ends before it.
    static func index(_ request: borrowing Request, _ position: Int, or fallback: Int = 0)
        throws(JSONError) -> Int
    {
        guard position < request.count else { return fallback }
        guard let index = request.integer(at: position) else {
            throw .text(ErrorText.notAnInteger.description)
        }
        return Int(index)
    }

    /// The error for the legacy path at `position`, which may be the omitted root.
    static func noPath(
        _ request: borrowing Request, _ position: Int = 2, or alternative: String? = nil
    ) -> JSONError {
        .noPath(
            position < request.count ? JSONPath.normalized(request[position]) : Array("$".utf8),
            or: alternative)
    }

    /// Admits and applies an update of the request's first key, and reports the change.
    ///
    /// - Parameter reply: writes the reply, while the matches' nodes are still valid.
    static func commit(
        _ update: JSONUpdate, to document: JSONDocument, event: StaticString,
        _ context: inout CommandContext, _ request: borrowing Request,
        reply: (inout ReplyWriter) -> Void
    ) throws(JSONError) {
        try update.admit(
            request[1], bytes: document.byteCount, argumentBytes: request.argumentBytes, &context)
        reply(&context.reply)
        guard !update.isEmpty else { return }
        update.apply(to: document)
        context.note(.module, event, request[1])
    }
}

extension JSONNode {
    /// The name for JSON.TYPE.
    var typeName: StaticString {
        switch kind {
        case .null: "null"
        case .boolean: "boolean"
        case .integer, .unsigned: "integer"
        case .double: "number"
        case .string: "string"
        case .array: "array"
        case .object: "object"
        }
    }
}

extension ReplyWriter {
    /// A bulk string with the text that `body` prints. Printing stops at the reply's limit.
    mutating func json(
        _ workspace: JSONWorkspace, layout: JSONLayout = JSONLayout(),
        body: (inout JSONPrinter, inout ByteBuffer) -> Void
    ) {
        guard !isCut else { return }
        var printer = JSONPrinter(
            indent: layout.indent, newline: layout.newline, space: layout.space, limit: bytesLeft)
        var text = workspace.text.take()
        body(&printer, &text)
        if printer.isOverLimit { cut() } else { bulk(text.readable) }
        text.removeAll(keepingCapacityUpTo: 64 << 10)
        workspace.text = text
    }
}
