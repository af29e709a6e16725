internal import Commands
internal import JSONStore
internal import RESP

// The commands that describe values. They differ, as in Redis, in what they reply for a missing key or legacy path.
extension JSONCommands {
    /// `JSON.TYPE key [path]`
    static func typeNames(
        _ context: inout CommandContext, _ request: borrowing Request, _ workspace: JSONWorkspace
    ) throws(JSONError) {
        let found = try JSONSelection(&context, request, workspace)
        if context.reply.version == .three { context.reply.array(1) }
        found.reply(&context.reply) { $0.bulk($1.typeName) }
    }

    /// `JSON.STRLEN key [path]`
    static func strlen(
        _ context: inout CommandContext, _ request: borrowing Request, _ workspace: JSONWorkspace
    ) throws(JSONError) {
        let found = try JSONSelection(&context, request, workspace)
        if !found.hasKey, !found.isLegacy { throw .noKey }
        if found.lacksLegacyPath { throw noPath(request) }
        if let other = found.legacyMatch(otherThan: .string) {
            throw .wrongType(expected: "string", found: other)
        }
        found.reply(&context.reply, for: .string) { $0.integer(Int64($1.string.count)) }
    }

    /// `JSON.ARRLEN key [path]`
    static func arrlen(
        _ context: inout CommandContext, _ request: borrowing Request, _ workspace: JSONWorkspace
    ) throws(JSONError) {
        let found = try JSONSelection(&context, request, workspace)
        if !found.hasKey, !found.isLegacy { throw .noKey }
        if found.lacksLegacyPath { throw noPath(request) }
        if found.legacyMatch(otherThan: .array) != nil { throw noPath(request, or: "not an array") }
        try found.willCount(.array, workspace)
        found.reply(&context.reply, for: .array) { $0.integer(Int64($1.count)) }
    }

    /// `JSON.OBJLEN key [path]`
    static func objlen(
        _ context: inout CommandContext, _ request: borrowing Request, _ workspace: JSONWorkspace
    ) throws(JSONError) {
        let found = try JSONSelection(&context, request, workspace)
        if !found.hasKey, !found.isLegacy { throw noPath(request, or: "not an object") }
        if let other = found.legacyMatch(otherThan: .object) {
            throw .wrongType(expected: "object", found: other)
        }
        try found.willCount(.object, workspace)
        found.reply(&context.reply, for: .object) { $0.integer(Int64($1.count)) }
    }

    /// `JSON.OBJKEYS key [path]`
    static func objkeys(
        _ context: inout CommandContext, _ request: borrowing Request, _ workspace: JSONWorkspace
    ) throws(JSONError) {
        let found = try JSONSelection(&context, request, workspace)
        if !found.hasKey, !found.isLegacy { throw .noKey }
        if found.legacyMatch(otherThan: .object) != nil {
            throw noPath(request, or: "not an object")
        }
        for node in found.nodes where node.kind == .object {
            try workspace.spend(8 * node.count)
            try workspace.willReturn(bytes: node.children.reduce(0) { $0 + $1.name.count })
        }
        found.reply(&context.reply, for: .object) { reply, object in
            reply.array(object.count)
            for member in object.children { reply.bulk(member.name) }
        }
    }

    /// `JSON.ARRINDEX key path value [start [stop]]`. `stop` is exclusive, and 0 means the end.
    static func arrindex(
        _ context: inout CommandContext, _ request: borrowing Request, _ workspace: JSONWorkspace
    ) throws(JSONError) {
        guard request.count <= 6 else { return context.wrongArity("json.arrindex") }
        let (start, stop) = (try index(request, 4), try index(request, 5))
        let wanted = try workspace.parse(request[3])
        let found = try JSONSelection(&context, request, workspace)
        if !found.hasKey || found.lacksLegacyPath { throw noPath(request) }
        if let other = found.legacyMatch(otherThan: .array) {
            throw .wrongType(expected: "array", found: other)
        }
        try found.willCount(.array, workspace)
        var indexes: ArraySlice<Int> = []
        for array in found.nodes where array.kind == .array {
            let count = array.count
            let first = nearestIndex(to: start, count: count)
            let end = stop > 0 ? stop : max(0, count + stop)
            var index = -1
            for child in array.children(from: first).prefix(max(0, end - first))
            where try workspace.areEqual(wanted, child.value) {
                index = child.position
                break
            }
            indexes.append(index)
        }
        found.reply(&context.reply, for: .array) { reply, _ in
            reply.integer(Int64(indexes.removeFirst()))
        }
    }

    /// `JSON.DEBUG MEMORY key [path]`. The sizes are logical, so all replicas reply alike.
    static func debugMemory(
        _ context: inout CommandContext, _ request: borrowing Request, _ workspace: JSONWorkspace
    ) throws(JSONError) {
        let found = try JSONSelection(key: 2, &context, request, workspace)
        guard found.hasKey else {
            return found.isLegacy ? context.reply.integer(0) : context.reply.emptyArray()
        }
        if found.lacksLegacyPath { throw noPath(request, 3) }
        var sizes: ArraySlice<Int> = []
        for node in found.nodes { sizes.append(try workspace.measure(node).size.storedBytes) }
        found.reply(&context.reply) { reply, _ in reply.integer(Int64(sizes.removeFirst())) }
    }
}

/// The values that a read's key and optional path select.
private struct JSONSelection {
    let hasKey: Bool
    let isLegacy: Bool
    let nodes: [JSONNode]

    init(
        key: Int = 1, _ context: inout CommandContext, _ request: borrowing Request,
        _ workspace: JSONWorkspace
    ) throws(JSONError) {
        let path = try workspace.path(request, key + 1)
        let document = try JSONCommands.document(request[key], &context)
        if let document { try workspace.select(path, in: document, onlyFirst: path.isLegacy) }
        hasKey = document != nil
        isLegacy = path.isLegacy
        nodes = workspace.selection
    }

    var lacksLegacyPath: Bool { hasKey && isLegacy && nodes.isEmpty }

    func legacyMatch(otherThan kind: JSONKind) -> JSONNode? {
        isLegacy ? nodes.first { $0.kind != kind } : nil
    }

    func willCount(_ kind: JSONKind, _ workspace: JSONWorkspace) throws(JSONError) {
        for node in nodes where node.kind == kind { try workspace.willCount(node) }
    }

    /// Replies null for a missing key or legacy path, and for each match that is not of `kind`.
    func reply(
        _ reply: inout ReplyWriter, for kind: JSONKind? = nil,
        _ write: (inout ReplyWriter, JSONNode) -> Void
    ) {
        guard hasKey, !lacksLegacyPath else { return reply.null() }
        if !isLegacy { reply.array(nodes.count) }
        for node in nodes {
            if reply.isCut || reply.bytesLeft == 0 { return reply.cut() }
            if kind == nil || node.kind == kind { write(&reply, node) } else { reply.null() }
        }
    }
}
