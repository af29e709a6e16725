internal import Bytes
internal import Commands
internal import JSONStore

/// The edits that a command makes to one document.
///
/// They are checked and charged against the unchanged document, so applying them cannot fail. They must be added in
/// document order, and are applied in reverse: then no edit moves the location of one that is still to come.
///
/// Speculative execution could undo a failed command instead, but it cannot be nested, and scripts already use it. Only growth
/// far beyond the size of the arguments is charged, or a cache at `maxmemory` would refuse a JSON.SET where it accepts a SET.
struct JSONUpdate {
    typealias Match = JSONWorkspace.Match
    typealias Value = JSONWorkspace.Value

    private enum Edit {
        case replace(JSONNode)
        case setNumber(JSONOperand)
        case addMember([UInt8], JSONNode)
        case remove
        case splice(Range<Int>, JSONNode)
        case append(JSONNode)
        case merge(JSONNode)
    }

    private let workspace: JSONWorkspace
    private var edits: [(location: [Int], edit: Edit)] = []
    /// The places that change: a merge has many.
    private var changeCount = 0
    private var addedBytes = 0
    private var removedBytes = 0
    /// The location of the last merge that is not inside another.
    private var outerMerge: [Int]?

    init(_ workspace: JSONWorkspace) { self.workspace = workspace }

    var isEmpty: Bool { edits.isEmpty }
    /// The estimated change of the document's logical bytes.
    var growth: Int { addedBytes - removedBytes }

    // MARK: Planning

    mutating func replace(_ match: Match, with value: Value) throws(JSONError) {
        try willRemove(match.node)
        try willAdd(value.size, depth: match.location.count)
        try add(.replace(value.node), at: match)
    }

    mutating func replace(_ match: Match, with number: JSONOperand) throws(JSONError) {
        try willRemove(match.node)
        try willAdd(workspace.node(for: number).size(), depth: 0)
        try add(.setNumber(number), at: match)
    }

    mutating func addMember(_ name: [UInt8], _ value: Value, to object: Match) throws(JSONError) {
        addedBytes += name.count
        try willAdd(value.size, depth: object.location.count + 1)
        try add(.addMember(name, value.node), at: object)
    }

    mutating func remove(_ match: Match) throws(JSONError) {
        try willRemove(match.node)
        try add(.remove, at: match)
    }

    mutating func insert(contentsOf elements: Value, into array: Match, at index: Int)
        throws(JSONError)
    {
        try willAdd(elements.size, depth: array.location.count)
        try add(.splice(index..<index, elements.node), at: array)
    }

    mutating func remove(_ range: Range<Int>, from array: Match) throws(JSONError) {
        guard !range.isEmpty else { return }
        for child in array.node.children(from: range.lowerBound).prefix(range.count) {
            try willRemove(child.value)
        }
        try add(.splice(range, .emptyArray), at: array)
    }

    mutating func append(_ suffix: Value, to string: Match) throws(JSONError) {
        // The whole string is copied.
        try workspace.spend(string.node.size().bytes / 8)
        try willAdd(suffix.size, depth: 0)
        try add(.append(suffix.node), at: string)
    }

    /// Plans a merge patch of RFC 7396.
    mutating func merge(_ patch: Value, into match: Match) throws(JSONError) {
        try willAdd(patch.size, depth: match.location.count)
        let removedBefore = removedBytes
        try willMerge(
            patch.node, into: match.node, descent: PathBudget.units(reaching: match.location))
        if let outerMerge, match.location.starts(with: outerMerge) {
            // The outer merge may have counted the same bytes.
            removedBytes = removedBefore
        } else {
            outerMerge = match.location
        }
        try add(.merge(patch.node), at: match)
    }

    /// Charges for a whole new document.
    mutating func willCreate(_ size: JSONSize) throws(JSONError) {
        try willAdd(size, depth: 0)
    }

    private mutating func add(_ edit: Edit, at match: Match) throws(JSONError) {
        invariant(
            edits.last.map { !match.location.lexicographicallyPrecedes($0.location) } ?? true,
            "edits out of document order")
        try willChange(descent: PathBudget.units(reaching: match.location))
        edits.append((match.location, edit))
    }

    /// - Parameter descent: the units for reaching the place from the root.
    private mutating func willChange(descent: Int) throws(JSONError) {
        changeCount += 1
        try workspace.spend(64 + descent, surcharge: 192)
    }

    private mutating func willAdd(_ size: JSONSize, depth: Int) throws(JSONError) {
        guard depth + size.depth <= JSONLimits.depthMax else { throw .tooDeep }
        addedBytes += size.storedBytes
        try chargeWork(size)
    }

    private mutating func willRemove(_ node: JSONNode) throws(JSONError) {
        let size = try workspace.measure(node).size
        removedBytes += size.storedBytes
        try chargeWork(size)
    }

    private func chargeWork(_ size: JSONSize) throws(JSONError) {
        try workspace.spend(
            size.nodes + 8 * size.indexedMembers + size.bytes / 8,
            surcharge: 48 * size.indexedMembers)
    }

    private mutating func willMerge(_ patch: JSONNode, into old: JSONNode, descent: Int)
        throws(JSONError)
    {
        if patch.kind != .object || old.kind != .object { try willRemove(old) }
        guard patch.kind == .object, !patch.isEmpty else { return }
        let oldCount = old.kind == .object ? old.count : 0
        for member in patch.children {
            let countMax = oldCount + member.position
            // Once for the lookups, once for the edit.
            try willChange(descent: 2 * descent + 64)
            try workspace.spend(
                2 * PathBudget.units(comparingName: member.name.count, among: countMax))
            let child = old.kind == .object ? old.member(member.name) : nil
            try willMerge(
                member.value, into: child?.value ?? .null,
                descent: descent + PathBudget.units(reaching: child?.position ?? countMax))
        }
    }

    /// Checks the limit on the document's size, and charges the memory.
    ///
    /// - Parameters:
    ///   - bytes: the document's logical size before the update.
    ///   - argumentBytes: the JSON text that the new values come from.
    func admit(_ key: Span<UInt8>, bytes: Int, argumentBytes: Int, _ context: inout CommandContext)
        throws(JSONError)
    {
        guard growth <= 0 || bytes + growth <= JSONWorkspace.documentBytesMax else {
            throw .tooLarge("The document", limit: JSONWorkspace.documentBytesMax)
        }
        // As with SET, the leader has already admitted about as much as the arguments take.
        let isCharged = growth > 2 * argumentBytes + 256
        guard context.mayChange(changeCount, ofKey: key), !isCharged || context.mayAllocate(growth)
        else { throw .replied }
    }

    // MARK: Applying

    func apply(to document: JSONDocument) {
        for (location, edit) in edits.reversed() {
            switch edit {
            case .replace(let value): document.replace(at: location.span, with: value)
            case .setNumber(let number):
                document.replace(at: location.span, with: workspace.node(for: number))
            case .addMember(let name, let value):
                document.setMember(name.span, to: value, at: location.span)
            case .remove: document.remove(at: location.span)
            case .splice(let range, let elements):
                document.splice(at: location.span, removing: range, inserting: elements)
            case .append(let suffix): document.append(suffix.string, toStringAt: location.span)
            case .merge(let patch): Self.merge(patch, at: location, of: document)
            }
        }
    }

    private static func merge(_ patch: JSONNode, at location: [Int], of document: JSONDocument) {
        guard patch.kind == .object else { return document.replace(at: location.span, with: patch) }
        if document.node(at: location.span).kind != .object {
            document.replace(at: location.span, with: .emptyObject)
        }
        for member in patch.children {
            func find() -> [Int]? {
                document.node(at: location.span).member(member.name).map {
                    location + [$0.position]
                }
            }
            switch member.value.kind {
            case .null: if let child = find() { document.remove(at: child.span) }
            case .object:
                if find() == nil {
                    document.setMember(member.name, to: .emptyObject, at: location.span)
                }
                guard let child = find() else { invariantFailed("a new member is missing") }
                merge(member.value, at: child, of: document)
            default: document.setMember(member.name, to: member.value, at: location.span)
            }
        }
    }
}
