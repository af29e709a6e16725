internal import Bytes
internal import Commands
internal import JSONStore
internal import RESP
internal import Store

/// The whitespace options of JSON.GET.
struct JSONLayout {
    var indent: [UInt8] = []
    var newline: [UInt8] = []
    var space: [UInt8] = []

    fileprivate var isCompact: Bool { indent.isEmpty && newline.isEmpty && space.isEmpty }

    /// The bytes that the options add to a value, at most.
    fileprivate func bytes(around node: JSONNode, depth: Int) -> Int {
        let line = newline.count + depth * indent.count
        let own = space.count + (node.isContainer ? 2 * line : line)
        // The cap prevents an overflow, and is beyond every limit.
        return node.children.reduce(own) {
            min($0 + bytes(around: $1.value, depth: depth + 1), 1 << 40)
        }
    }
}

// The commands that return whole values.
extension JSONCommands {
    /// `JSON.GET key [INDENT text] [NEWLINE text] [SPACE text] [path ...]`
    static func get(
        _ context: inout CommandContext, _ request: borrowing Request, _ workspace: JSONWorkspace
    ) throws(JSONError) {
        var layout = JSONLayout()
        var first: Int?
        var others: [Int] = []
        var position = 2
        while position < request.count {
            if try readOption(request, position, into: &layout) {
                position += 1
            } else if !request.matches(position, "noescape") {
                if first == nil { first = position } else { others.append(position) }
            }
            position += 1
        }
        guard let document = try document(request[1], &context) else { return context.reply.null() }
        if let first, !others.isEmpty {
            return try get(
                paths: [first] + others, of: document, layout, &context, request, workspace)
        }
        let path = try workspace.path(request, first ?? request.count)
        guard try reply(with: path, of: document, layout, &context.reply, workspace) else {
            throw noPath(request, first ?? request.count)
        }
    }

    /// Returns whether an option with a value begins at `position`.
    private static func readOption(
        _ request: borrowing Request, _ position: Int, into layout: inout JSONLayout
    ) throws(JSONError) -> Bool {
        guard position + 1 < request.count else { return false }
        if request.matches(position, "indent") {
            layout.indent = request[position + 1].copied
        } else if request.matches(position, "newline") {
            layout.newline = request[position + 1].copied
        } else if request.matches(position, "space") {
            layout.space = request[position + 1].copied
        } else if request.matches(position, "format") {
            guard request.matches(position + 1, "string") else {
                throw .text("ERR only FORMAT STRING is supported")
            }
        } else {
            return false
        }
        return true
    }

    /// Replies with an object that has a member for each distinct path.
    private static func get(
        paths positions: [Int], of document: JSONDocument, _ layout: JSONLayout,
        _ context: inout CommandContext, _ request: borrowing Request, _ workspace: JSONWorkspace
    ) throws(JSONError) {
        var seen: Set<[UInt8]> = []
        var paths: [(name: [UInt8], path: JSONPath)] = []
        for position in positions {
            try workspace.spend(64)
            let path = try workspace.path(request, position)
            let name = request[position].copied
            if seen.insert(name).inserted { paths.append((name, path)) }
        }
        let isLegacy = paths.allSatisfy(\.path.isLegacy)
        var ranges: [Range<Int>] = []
        for (name, path) in paths {
            let range = try selectValues(path, of: document, onlyFirst: isLegacy, layout, workspace)
            if isLegacy, range.isEmpty { throw .noPath(name) }
            ranges.append(range)
        }
        context.reply.json(workspace, layout: layout) { printer, text in
            printer.beginObject(to: &text)
            for ((name, _), range) in zip(paths, ranges) {
                printer.name(name.span, to: &text)
                printer.print(workspace.selection[range], asArray: !isLegacy, to: &text)
            }
            printer.endObject(to: &text)
        }
    }

    /// `JSON.MGET key [key ...] path`. A key that exceeds a limit gets an error in its place.
    static func mget(
        _ context: inout CommandContext, _ request: borrowing Request, _ workspace: JSONWorkspace
    ) throws(JSONError) {
        let path = try workspace.path(request, request.count - 1)
        context.reply.array(request.count - 2)
        for position in 1..<request.count - 1 {
            guard let handle = context.find(request[position]),
                context.keyspace.kind(of: handle) == .json
            else {
                context.reply.null()
                continue
            }
            let document = context.keyspace.json(handle)
            do {
                if try !reply(with: path, of: document, JSONLayout(), &context.reply, workspace) {
                    context.reply.null()
                }
            } catch { error.write(to: &context.reply) }
            workspace.clearSelection()
            context.keyspace.dropTransientValues()
        }
    }

    /// `JSON.RESP key [path]`
    static func resp(
        _ context: inout CommandContext, _ request: borrowing Request, _ workspace: JSONWorkspace
    ) throws(JSONError) {
        let path = try workspace.path(request, 2)
        guard let document = try document(request[1], &context) else { return context.reply.null() }
        let range = try selectValues(
            path, of: document, onlyFirst: path.isLegacy, JSONLayout(), workspace)
        if path.isLegacy, range.isEmpty { throw noPath(request) }
        if !path.isLegacy { context.reply.array(range.count) }
        for node in workspace.selection { context.reply.nested(node) }
    }

    /// Returns false without a reply if a legacy path has no match.
    private static func reply(
        with path: JSONPath, of document: JSONDocument, _ layout: JSONLayout,
        _ reply: inout ReplyWriter, _ workspace: JSONWorkspace
    ) throws(JSONError) -> Bool {
        let range = try selectValues(
            path, of: document, onlyFirst: path.isLegacy, layout, workspace)
        if path.isLegacy, range.isEmpty { return false }
        reply.json(workspace, layout: layout) {
            $0.print(workspace.selection[range], asArray: !path.isLegacy, to: &$1)
        }
        return true
    }

    /// Selects values and charges for returning them. Returns their range in the selection.
    private static func selectValues(
        _ path: JSONPath, of document: JSONDocument, onlyFirst: Bool, _ layout: JSONLayout,
        _ workspace: JSONWorkspace
    ) throws(JSONError) -> Range<Int> {
        let start = workspace.selection.count
        try workspace.select(path, in: document, onlyFirst: onlyFirst)
        let range = start..<workspace.selection.count
        if path.isRoot, layout.isCompact {
            // One whole document can always be read, even if RESTORE has brought a larger one.
            try workspace.willReturn(bytes: min(document.byteCount, JSONWorkspace.documentBytesMax))
            return range
        }
        try workspace.willReturn(bytes: layout.bytes(around: .emptyArray, depth: 1))
        for node in workspace.selection[range] {
            let size = try workspace.measure(node).size
            try workspace.spend(2 * size.nodes)
            try workspace.willReturn(
                bytes: size.bytes + (layout.isCompact ? 0 : layout.bytes(around: node, depth: 2)))
        }
        return range
    }
}

extension JSONPrinter {
    fileprivate mutating func print(
        _ nodes: ArraySlice<JSONNode>, asArray: Bool, to text: inout ByteBuffer
    ) {
        if asArray { beginArray(to: &text) }
        for node in nodes { print(node, to: &text) }
        if asArray { endArray(to: &text) }
    }
}

extension ReplyWriter {
    /// A value as JSON.RESP returns it: a container is an array that begins with its opening bracket.
    fileprivate mutating func nested(_ node: JSONNode) {
        guard !isCut, bytesLeft > 0 else { return cut() }
        switch node.kind {
        case .null: null()
        case .boolean: simple(node.boolean ? "true" : "false")
        case .integer: integer(node.integer)
        case .unsigned, .double: double(node.double)
        case .string: bulk(node.string)
        case .array, .object:
            let isObject = node.kind == .object
            array(1 + node.count * (isObject ? 2 : 1))
            simple(isObject ? "{" : "[")
            for child in node.children {
                guard !isCut else { return }
                if isObject { bulk(child.name) }
                nested(child.value)
            }
        }
    }
}
