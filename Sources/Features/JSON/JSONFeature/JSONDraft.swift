internal import Bytes
internal import Commands
internal import JSONStore
internal import RESP

extension JSONCommands {
    /// `JSON.MSET key path value [key path value ...]`. The assignments take effect in order, all or none.
    static func mset(
        _ context: inout CommandContext, _ request: borrowing Request, _ workspace: JSONWorkspace
    ) throws(JSONError) {
        guard request.count % 3 == 1 else { return context.wrongArity("json.mset") }
        try workspace.spend(request.count / 3 * 128)
        var drafts: [JSONDraft] = []
        var draftsByKey: [[UInt8]: Int] = [:]
        var changedKeys: [Int] = []
        for child in try workspace.parse(request, from: 3, step: 3).children {
            let position = 1 + 3 * child.position
            let key = request[position].copied
            let draft = draftsByKey[key] ?? drafts.count
            if draft == drafts.count {
                draftsByKey[key] = draft
                drafts.append(JSONDraft(key: key, workspace))
            }
            let changes = try drafts[draft].set(
                workspace.path(request, position + 1), to: workspace.measure(child.value),
                argumentBytes: request[position + 2].count, &context)
            if changes { changedKeys.append(position) }
        }
        for draft in drafts { draft.commit(&context) }
        for position in changedKeys { context.note(.module, "json.mset", request[position]) }
        context.reply.ok()
    }
}

/// What JSON.MSET will do to one key, once all of its assignments are known to succeed.
///
/// Assignments are planned against the stored document, whatever its size. Only if one may depend on an earlier one is the
/// document copied; from then on they are applied to the copy at once.
///
/// In a cross-group JSON.MSET, each group first tests its part, and then all write. In a single round a failure would have to
/// abort the transaction, which would also undo the enclosing MULTI or script.
private struct JSONDraft {
    private let key: [UInt8]
    private let workspace: JSONWorkspace
    private var copy: JSONDocument?
    private var pending: [(path: JSONPath, value: JSONWorkspace.Value, update: JSONUpdate)] = []
    private var pendingGrowth = 0
    /// The locations that `pending` replaces.
    private var replaced: Set<[Int]> = []

    init(key: [UInt8], _ workspace: JSONWorkspace) {
        self.key = key
        self.workspace = workspace
    }

    /// Returns whether the assignment changes anything.
    mutating func set(
        _ path: JSONPath, to value: JSONWorkspace.Value, argumentBytes: Int,
        _ context: inout CommandContext
    ) throws(JSONError) -> Bool {
        let key = key
        let handle = try JSONCommands.handle(key.span, &context)
        guard !path.isRoot else {
            continueOn(
                try JSONCommands.newDocument(
                    value, for: key.span, argumentBytes: argumentBytes, &context, workspace))
            return true
        }
        guard let handle else { throw .notAtRoot }
        var document = copy ?? context.keyspace.json(handle)
        if !pending.isEmpty, try !isIndependent(path, in: document) {
            document = try JSONCommands.newDocument(
                workspace.measure(document.root), for: key.span, argumentBytes: 0, &context,
                workspace)
            // Locations are valid only in the document where they were found.
            for (path, value, _) in pending {
                try plan(path, value, in: document).update.apply(to: document)
            }
            continueOn(document)
        }
        let (update, matches) = try plan(path, value, in: document)
        guard !update.isEmpty else { return false }
        try update.admit(
            key.span, bytes: document.byteCount + pendingGrowth, argumentBytes: argumentBytes,
            &context)
        if let copy {
            update.apply(to: copy)
        } else {
            pending.append((path, value, update))
            pendingGrowth += max(0, update.growth)
            replaced.formUnion(matches.map(\.location))
        }
        return true
    }

    func commit(_ context: inout CommandContext) {
        let handle = context.find(key.span)
        if let copy { return JSONCommands.store(copy, at: key.span, replacing: handle, &context) }
        guard let handle else { invariantFailed("a document vanished during JSON.MSET") }
        for (_, _, update) in pending { update.apply(to: context.keyspace.json(handle)) }
    }

    private mutating func continueOn(_ document: JSONDocument) {
        self = JSONDraft(key: key, workspace)
        copy = document
    }

    private func plan(_ path: JSONPath, _ value: JSONWorkspace.Value, in document: JSONDocument)
        throws(JSONError) -> (update: JSONUpdate, replaced: [JSONWorkspace.Match])
    {
        var update = JSONUpdate(workspace)
        let matches = try workspace.matches(of: path, in: document).outermost
        for match in matches { try update.replace(match, with: value) }
        if matches.isEmpty,
            let (object, name) = try JSONCommands.newMember(path, in: document, workspace)
        {
            try update.addMember(name, value, to: object)
        }
        return (update, matches)
    }

    /// Whether the path leads to the same place before and after the pending assignments.
    private func isIndependent(_ path: JSONPath, in document: JSONDocument) throws(JSONError)
        -> Bool
    {
        guard path.isStatic,
            var location = try workspace.matches(
                of: path.parentAndName?.parent ?? path, in: document
            ).first?.location
        else { return false }
        try workspace.spend(location.count * location.count)
        while !replaced.contains(location) {
            if location.popLast() == nil { return true }
        }
        return false
    }
}
