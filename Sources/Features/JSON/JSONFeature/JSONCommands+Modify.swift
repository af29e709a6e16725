internal import Commands
internal import JSONStore
internal import RESP

// The commands that change values of one type.
extension JSONCommands {
    static func numincrby(
        _ context: inout CommandContext, _ request: borrowing Request, _ workspace: JSONWorkspace
    ) throws(JSONError) {
        try calculate(.add, event: "json.numincrby", &context, request, workspace)
    }

    static func nummultby(
        _ context: inout CommandContext, _ request: borrowing Request, _ workspace: JSONWorkspace
    ) throws(JSONError) {
        try calculate(.multiply, event: "json.nummultby", &context, request, workspace)
    }

    static func numpowby(
        _ context: inout CommandContext, _ request: borrowing Request, _ workspace: JSONWorkspace
    ) throws(JSONError) {
        try calculate(.power, event: "json.numpowby", &context, request, workspace)
    }

    /// `key path number`. The reply is JSON text in RESP2, and in RESP3 an array for both kinds of path.
    private static func calculate(
        _ operation: JSONOperand.Operation, event: StaticString, _ context: inout CommandContext,
        _ request: borrowing Request, _ workspace: JSONWorkspace
    ) throws(JSONError) {
        let path = try workspace.path(request, 2)
        guard let document = try document(request[1], &context) else { throw .noKey }
        guard let operand = JSONOperand(try workspace.parse(request[3])) else {
            throw .text("ERR bad input number")
        }
        let matches = try workspace.matches(of: path, in: document)
        var update = JSONUpdate(workspace)
        for match in matches.distinct {
            guard let old = JSONOperand(match.node) else { continue }
            try update.replace(match, with: old.applying(operation, operand))
        }
        var results: [JSONOperand?] = []
        for match in matches {
            results.append(try JSONOperand(match.node)?.applying(operation, operand))
        }
        if path.isLegacy, context.reply.version == .two {
            guard let last = results.last(where: { $0 != nil }) else {
                throw noPath(request, or: "does not contains a number")
            }
            results = [last]
        }
        try commit(update, to: document, event: event, &context, request) { reply in
            guard reply.version == .two else { return reply.numbers(results) }
            reply.json(workspace) { printer, text in
                if !path.isLegacy { printer.beginArray(to: &text) }
                for result in results {
                    printer.print(result.map(workspace.node) ?? .null, to: &text)
                }
                if !path.isLegacy { printer.endArray(to: &text) }
            }
        }
    }

    /// `JSON.TOGGLE key path`
    static func toggle(
        _ context: inout CommandContext, _ request: borrowing Request, _ workspace: JSONWorkspace
    ) throws(JSONError) {
        var targets = try JSONTargets(.boolean, &context, request, workspace)
        for match in targets.distinct {
            try targets.update.replace(
                match, with: workspace.measure(.constant(!match.node.boolean)))
        }
        try targets.commit("json.toggle", &context, request) { reply, old in
            let text: StaticString = old.boolean ? "false" : "true"
            if targets.isLegacy { reply.bulk(text) } else { reply.integer(old.boolean ? 0 : 1) }
        }
    }

    /// `JSON.STRAPPEND key [path] value`
    static func strappend(
        _ context: inout CommandContext, _ request: borrowing Request, _ workspace: JSONWorkspace
    ) throws(JSONError) {
        let hasPath = request.count > 3
        var targets = try JSONTargets(
            .string, pathAt: hasPath ? 2 : request.count, &context, request, workspace)
        let suffix = try workspace.parse(request[hasPath ? 3 : 2])
        guard suffix.kind == .string else { throw .wrongType(expected: "string", found: suffix) }
        for match in targets.distinct {
            try targets.update.append(workspace.measure(suffix), to: match)
        }
        try targets.commit("json.strappend", &context, request) {
            $0.integer(Int64($1.string.count + suffix.string.count))
        }
    }

    /// `JSON.ARRAPPEND key path value [value ...]`
    static func arrappend(
        _ context: inout CommandContext, _ request: borrowing Request, _ workspace: JSONWorkspace
    ) throws(JSONError) {
        try insert(valuesFrom: 3, at: nil, event: "json.arrappend", &context, request, workspace)
    }

    /// `JSON.ARRINSERT key path index value [value ...]`
    static func arrinsert(
        _ context: inout CommandContext, _ request: borrowing Request, _ workspace: JSONWorkspace
    ) throws(JSONError) {
        try insert(
            valuesFrom: 4, at: index(request, 3), event: "json.arrinsert", &context, request,
            workspace)
    }

    private static func insert(
        valuesFrom first: Int, at index: Int?, event: StaticString, _ context: inout CommandContext,
        _ request: borrowing Request, _ workspace: JSONWorkspace
    ) throws(JSONError) {
        let elements = try workspace.measure(workspace.parse(request, from: first))
        var targets = try JSONTargets(.array, &context, request, workspace)
        for match in targets.distinct {
            let count = match.node.count
            let index = index.map { $0 < 0 ? count + $0 : $0 } ?? count
            guard (0...count).contains(index) else { throw .text("ERR index out of bounds") }
            try targets.update.insert(contentsOf: elements, into: match, at: index)
        }
        let added = request.count - first
        try targets.commit(event, &context, request) { $0.integer(Int64($1.count + added)) }
    }

    /// `JSON.ARRPOP key [path [index]]`
    static func arrpop(
        _ context: inout CommandContext, _ request: borrowing Request, _ workspace: JSONWorkspace
    ) throws(JSONError) {
        let index = try index(request, 3, or: -1)
        func popped(from array: JSONNode) -> JSONNode? {
            array.element(at: nearestIndex(to: index, count: array.count))
        }
        var targets = try JSONTargets(.array, &context, request, workspace)
        for match in targets.distinct where !match.node.isEmpty {
            let at = nearestIndex(to: index, count: match.node.count)
            try targets.update.remove(at..<at + 1, from: match)
        }
        for match in targets.matches where match.node.kind == .array {
            try workspace.willReturn(
                bytes: workspace.measure(popped(from: match.node) ?? .null).size.bytes)
        }
        try targets.commit("json.arrpop", &context, request) { reply, array in
            guard let element = popped(from: array) else { return reply.null() }
            reply.json(workspace) { $0.print(element, to: &$1) }
        }
    }

    /// `JSON.ARRTRIM key path start stop`. `stop` is inclusive.
    static func arrtrim(
        _ context: inout CommandContext, _ request: borrowing Request, _ workspace: JSONWorkspace
    ) throws(JSONError) {
        let (start, stop) = (try index(request, 3), try index(request, 4))
        func kept(of count: Int) -> Range<Int> {
            let (first, last) = (
                nearestIndex(to: start, count: count), nearestIndex(to: stop, count: count)
            )
            return count == 0 || start >= count || first > last ? 0..<0 : first..<last + 1
        }
        var targets = try JSONTargets(.array, &context, request, workspace)
        for match in targets.distinct {
            let count = match.node.count
            try targets.update.remove(0..<kept(of: count).lowerBound, from: match)
            try targets.update.remove(kept(of: count).upperBound..<count, from: match)
        }
        try targets.commit("json.arrtrim", &context, request) {
            $0.integer(Int64(kept(of: $1.count).count))
        }
    }

    /// Clamps an index, which counts from the end if it is negative. 0 for an empty array.
    static func nearestIndex(to index: Int, count: Int) -> Int {
        max(0, index < 0 ? count + index : min(index, count - 1))
    }
}

/// The matches of a write that changes booleans, strings or arrays, and its edits.
private struct JSONTargets {
    let isLegacy: Bool
    let matches: [JSONWorkspace.Match]
    var update: JSONUpdate
    private let kind: JSONKind
    private let document: JSONDocument

    init(
        _ kind: JSONKind, pathAt position: Int = 2, _ context: inout CommandContext,
        _ request: borrowing Request, _ workspace: JSONWorkspace
    ) throws(JSONError) {
        let path = try workspace.path(request, position)
        guard let document = try JSONCommands.document(request[1], &context) else { throw .noKey }
        let matches = try workspace.matches(of: path, in: document)
        if path.isLegacy, !matches.contains(where: { $0.node.kind == kind }) {
            let name = kind == .array ? "an array" : kind == .string ? "a string" : "a bool"
            throw JSONCommands.noPath(request, position, or: "not \(name)")
        }
        for match in matches where kind == .array && match.node.kind == kind {
            try workspace.willCount(match.node)
        }
        self.kind = kind
        self.document = document
        self.matches = matches
        isLegacy = path.isLegacy
        update = JSONUpdate(workspace)
    }

    /// The matches of the right type, in document order.
    var distinct: [JSONWorkspace.Match] { matches.distinct.filter { $0.node.kind == kind } }

    /// - Parameter write: writes the reply for a match, given its value before the command.
    func commit(
        _ event: StaticString, _ context: inout CommandContext, _ request: borrowing Request,
        _ write: (inout ReplyWriter, JSONNode) -> Void
    ) throws(JSONError) {
        try JSONCommands.commit(update, to: document, event: event, &context, request) { reply in
            if isLegacy, let last = matches.last(where: { $0.node.kind == kind }) {
                return write(&reply, last.node)
            }
            reply.array(matches.count)
            for match in matches where !reply.isCut {
                if match.node.kind == kind { write(&reply, match.node) } else { reply.null() }
            }
        }
    }
}

extension ReplyWriter {
    fileprivate mutating func numbers(_ numbers: [JSONOperand?]) {
        array(numbers.count)
        for number in numbers where !isCut {
            switch number {
            case .integer(let value): integer(value)
            case .double(let value): double(value)
            case nil: null()
            }
        }
    }
}
