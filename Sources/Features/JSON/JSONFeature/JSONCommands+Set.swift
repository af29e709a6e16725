internal import Commands
internal import JSONStore
internal import RESP
internal import Store

// The commands that set or delete values of any type.
extension JSONCommands {
    /// `JSON.SET key path value [NX | XX] [FPHA type]`
    static func set(
        _ context: inout CommandContext, _ request: borrowing Request, _ workspace: JSONWorkspace
    ) throws(JSONError) {
        let mustExist = try condition(ofSet: request)
        let handle = try handle(request[1], &context)
        let value = try workspace.measure(workspace.parse(request[3]))
        let path = try workspace.path(request, 2)
        guard let handle, !path.isRoot else {
            if let mustExist, mustExist != (handle != nil) { return context.reply.null() }
            return try create(
                value, at: path, replacing: handle, event: "json.set", &context, request, workspace)
        }
        let document = context.keyspace.json(handle)
        var update = JSONUpdate(workspace)
        let matches = mustExist == false ? [] : try workspace.matches(of: path, in: document)
        for match in matches.outermost { try update.replace(match, with: value) }
        if matches.isEmpty, mustExist != true,
            let (object, name) = try newMember(path, in: document, workspace)
        {
            try update.addMember(name, value, to: object)
        }
        try commit(update, to: document, event: "json.set", &context, request) {
            update.isEmpty ? $0.null() : $0.ok()
        }
    }

    /// True for XX, false for NX.
    private static func condition(ofSet request: borrowing Request) throws(JSONError) -> Bool? {
        var mustExist: Bool?
        var position = 4
        while position < request.count {
            if mustExist == nil, request.matches(position, "nx") || request.matches(position, "xx")
            {
                mustExist = request.matches(position, "xx")
            } else if request.matches(position, "fpha"), position + 1 < request.count {
                // It permits a lower precision for arrays of numbers. They keep the full one.
                position += 1
                guard
                    request.matches(position, "bf16") || request.matches(position, "fp16")
                        || request.matches(position, "fp32") || request.matches(position, "fp64")
                else { throw .text("ERR invalid FPHA type") }
            } else {
                throw .syntax
            }
            position += 1
        }
        return mustExist
    }

    /// `JSON.MERGE key path patch`. As in Redis, a new key or member gets the patch itself, with its nulls.
    static func merge(
        _ context: inout CommandContext, _ request: borrowing Request, _ workspace: JSONWorkspace
    ) throws(JSONError) {
        guard request.count == 4 else { throw .syntax }
        let document = try document(request[1], &context)
        let patch = try workspace.measure(workspace.parse(request[3]))
        let path = try workspace.path(request, 2)
        guard let document else {
            return try create(
                patch, at: path, replacing: nil, event: "json.merge", &context, request, workspace)
        }
        var update = JSONUpdate(workspace)
        for match in try workspace.matches(of: path, in: document).distinct {
            try update.merge(patch, into: match)
        }
        if update.isEmpty, let (object, name) = try newMember(path, in: document, workspace) {
            try update.addMember(name, patch, to: object)
        }
        try commit(update, to: document, event: "json.merge", &context, request) {
            update.isEmpty ? $0.null() : $0.ok()
        }
    }

    /// `JSON.DEL key [path]`
    static func del(
        _ context: inout CommandContext, _ request: borrowing Request, _ workspace: JSONWorkspace
    ) throws(JSONError) {
        let path = try workspace.path(request, 2)
        guard let handle = try handle(request[1], &context) else { return context.reply.integer(0) }
        guard !path.isRoot else {
            context.keyspace.remove(handle)
            context.note(.module, "json.del", request[1])
            return context.reply.integer(1)
        }
        let document = context.keyspace.json(handle)
        let matches = try workspace.matches(of: path, in: document).filter { !$0.location.isEmpty }
            .outermost
        var update = JSONUpdate(workspace)
        for match in matches { try update.remove(match) }
        try commit(update, to: document, event: "json.del", &context, request) {
            $0.integer(Int64(matches.count))
        }
    }

    /// `JSON.CLEAR key [path]`
    static func clear(
        _ context: inout CommandContext, _ request: borrowing Request, _ workspace: JSONWorkspace
    ) throws(JSONError) {
        let path = try workspace.path(request, 2)
        guard let document = try document(request[1], &context) else { throw .noKey }
        let matches = try workspace.matches(of: path, in: document).outermost.filter {
            $0.node.isContainer ? !$0.node.isEmpty : JSONOperand($0.node)?.asDouble ?? 0 != 0
        }
        var update = JSONUpdate(workspace)
        for match in matches {
            switch match.node.kind {
            case .array: try update.replace(match, with: workspace.measure(.emptyArray))
            case .object: try update.replace(match, with: workspace.measure(.emptyObject))
            default: try update.replace(match, with: .integer(0))
            }
        }
        try commit(update, to: document, event: "json.clear", &context, request) {
            $0.integer(Int64(matches.count))
        }
    }

    /// The object to which a path adds a member; nil if the value exists, or its parent is not an object.
    static func newMember(_ path: JSONPath, in document: JSONDocument, _ workspace: JSONWorkspace)
        throws(JSONError) -> (object: Match, name: [UInt8])?
    {
        guard path.isStatic else { throw .text("ERR wrong static path") }
        guard let (parent, name) = path.parentAndName else {
            if try workspace.matches(of: path, in: document).isEmpty {
                throw .text("ERR array index out of range")
            }
            return nil
        }
        guard let object = try workspace.matches(of: parent, in: document).first,
            object.node.kind == .object,
            object.node.member(name.span) == nil
        else { return nil }
        // No parser would accept the document's text, not even that of RESTORE.
        guard String(validating: name, as: UTF8.self) != nil else {
            throw .text("ERR the name of a member must be valid UTF-8")
        }
        return (object, name)
    }

    /// Gives the request's key a whole new document, and replies.
    private static func create(
        _ value: JSONWorkspace.Value, at path: JSONPath, replacing old: KeyHandle?,
        event: StaticString, _ context: inout CommandContext, _ request: borrowing Request,
        _ workspace: JSONWorkspace
    ) throws(JSONError) {
        guard path.isRoot else { throw .notAtRoot }
        let document = try newDocument(
            value, for: request[1], argumentBytes: request[3].count, &context, workspace)
        store(document, at: request[1], replacing: old, &context)
        context.note(.module, event, request[1])
        context.reply.ok()
    }

    /// Charges for a document without a key, and builds it.
    static func newDocument(
        _ value: JSONWorkspace.Value, for key: Span<UInt8>, argumentBytes: Int,
        _ context: inout CommandContext, _ workspace: JSONWorkspace
    ) throws(JSONError) -> JSONDocument {
        var update = JSONUpdate(workspace)
        try update.willCreate(value.size)
        try update.admit(key, bytes: 0, argumentBytes: argumentBytes, &context)
        return JSONDocument(copying: value.node)
    }

    /// Keeps the key's expiry. Unlike an edit of the root, this frees the old document in slices.
    static func store(
        _ document: JSONDocument, at key: Span<UInt8>, replacing old: KeyHandle?,
        _ context: inout CommandContext
    ) {
        let expiry = old.flatMap { context.keyspace.expiry(of: $0) }
        context.noteIfNew(key)
        let handle = context.keyspace.set(key, in: context.database, to: document)
        if let expiry { context.keyspace.setExpiry(handle, expiry) }
    }
}
