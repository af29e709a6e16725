internal import Bytes
internal import Commands
internal import JSONStore
internal import RESP

/// The budget of the running JSON command, and the buffers that a replica's JSON commands reuse.
///
/// Charges depend only on arguments and contents, never on the reply's limit, which differs between replicas.
final class JSONWorkspace {
    /// The most JSON text in the arguments of one command.
    static let inputBytesMax = 16 << 20
    /// The most logical bytes in a document, and in the values that one command returns.
    static let documentBytesMax = 64 << 20

    /// A value with its size.
    struct Value {
        let node: JSONNode
        let size: JSONSize
    }

    /// A value that a write's path selects. The node is valid until the first edit.
    struct Match {
        let location: [Int]
        let node: JSONNode
    }

    /// What `select` has found.
    private(set) var selection: [JSONNode] = []
    /// The JSON text of a reply.
    var text = ByteBuffer()
    private var arguments = JSONBuilder()
    private var number = JSONBuilder()
    private var budget = PathBudget(allowsPatterns: false)
    private var returnedBytes = 0
    private var surcharge = 0
    /// What the command had spent before its first pattern. Replicas may not agree on the rest.
    private var spentBeforePattern: Int?
    /// The sum of those rests in the running transaction. It limits only further patterns.
    private var patternWork = 0

    func begin(_ context: borrowing CommandContext) {
        let left = context.mode == .apply ? CommandContext.lookedAtMax - context.lookedAt : .max
        budget = PathBudget(
            limit: min(PathBudget.unitsMax, left),
            allowsPatterns: context.mode == .read || context.nondeterministicReads != .refused)
        spentBeforePattern = nil
        if context.nondeterministicReads != .used { patternWork = 0 }
        returnedBytes = 0
        surcharge = 0
    }

    func end(_ context: inout CommandContext) {
        if let spentBeforePattern, context.nondeterministicReads != .refused, !context.isInScript {
            context.nondeterministicReads = .used
            context.lookedAt += spentBeforePattern
            patternWork += budget.spent + surcharge - spentBeforePattern
        } else if context.mode == .apply || context.isInScript {
            context.lookedAt += budget.spent + surcharge
        }
        arguments.reset()
        clearSelection()
    }

    // MARK: Charges

    /// Charges work in the units of `PathBudget`.
    ///
    /// - Parameter surcharge: further units that count only against the rest of the transaction. One command may thus
    ///   handle a large document, but a transaction cannot repeat that until `busy-limit` has passed.
    func spend(_ units: Int, surcharge: Int = 0) throws(JSONError) {
        do { try budget.spend(units) } catch { throw .tooMuchWork }
        self.surcharge += surcharge
    }

    func measure(_ node: JSONNode) throws(JSONError) -> Value {
        let size = node.size(nodesMax: budget.left)
        try spend(size.nodes)
        return Value(node: node, size: size)
    }

    /// Charges for the `count` of a container, which scans a packed one.
    func willCount(_ node: JSONNode) throws(JSONError) { try spend(min(node.count, 2048)) }

    /// Charges for bytes that go into the reply.
    func willReturn(bytes: Int) throws(JSONError) {
        returnedBytes += bytes
        guard returnedBytes <= Self.documentBytesMax else {
            throw .tooLarge("The reply", limit: Self.documentBytesMax)
        }
        try spend(bytes / 16, surcharge: bytes)
    }

    // MARK: Arguments

    /// The path at `position`, or the legacy root if the request ends before it.
    func path(_ request: borrowing Request, _ position: Int) throws(JSONError) -> JSONPath {
        guard position < request.count else { return .legacyRoot }
        try spend(16 + 8 * min(request[position].count, JSONPath.bytesMax))
        do { return try JSONPath(request[position]) } catch { throw .text(error.message) }
    }

    /// Parses the command's only JSON argument. The node is valid until the command ends.
    func parse(_ text: Span<UInt8>) throws(JSONError) -> JSONNode {
        try willParse(bytes: text.count)
        do { try JSONParser.parse(text, into: &arguments) } catch { throw .text(error.message) }
        return arguments.root
    }

    /// Parses every `step`-th argument from `first` on, and returns them as the elements of an array.
    func parse(_ request: borrowing Request, from first: Int, step: Int = 1) throws(JSONError)
        -> JSONNode
    {
        let positions = stride(from: first, to: request.count, by: step)
        var bytes = 0
        for position in positions { bytes += request[position].count + 16 }
        try willParse(bytes: bytes)
        arguments.beginArray()
        for position in positions {
            do { try JSONParser.parse(request[position], into: &arguments) } catch {
                throw .text(error.message)
            }
        }
        arguments.end()
        return arguments.root
    }

    private func willParse(bytes: Int) throws(JSONError) {
        guard bytes <= Self.inputBytesMax else {
            throw .tooLarge("The JSON text", limit: Self.inputBytesMax)
        }
        try spend(bytes / 4)
    }

    /// A node that is valid until the next call.
    func node(for value: JSONOperand) -> JSONNode {
        number.reset()
        switch value {
        case .integer(let integer): number.append(integer: integer)
        case .double(let double): number.append(double: double)
        }
        return number.root
    }

    // MARK: Matches

    /// Appends the matches of a read to `selection`. The result must not decide which keys the
    /// command looks up afterwards: see `NondeterministicReads`.
    func select(_ path: JSONPath, in document: JSONDocument, onlyFirst: Bool) throws(JSONError) {
        if path.hasPattern {
            spentBeforePattern = spentBeforePattern ?? budget.spent + surcharge
            guard patternWork < PathBudget.unitsMax else { throw .tooMuchWork }
        }
        do {
            try path.forEachMatch(in: document.root, budget: &budget) {
                selection.append($0)
                return !onlyFirst && selection.count <= PathBudget.matchesMax
            }
        } catch { throw .text(error.message) }
        guard selection.count <= PathBudget.matchesMax else {
            throw .text(PathError.tooManyMatches.message)
        }
    }

    func clearSelection() { selection.removeAll(keepingCapacity: selection.count <= 1024) }

    /// The matches of a write in the order of its reply, with duplicates.
    func matches(of path: JSONPath, in document: JSONDocument) throws(JSONError) -> [Match] {
        guard !path.hasPattern else { throw .text(PathError.patternInLog.message) }
        let locations: [[Int]]
        do { locations = try path.locations(in: document.root, budget: &budget) } catch {
            throw .text(error.message)
        }
        // Each is looked up and sorted.
        try spend(locations.reduce(0) { $0 + 32 + PathBudget.units(reaching: $1) })
        return locations.map { Match(location: $0, node: document.node(at: $0.span)) }
    }

    /// Whether two values are equal; 1 and 1.0 are not.
    func areEqual(_ first: JSONNode, _ second: JSONNode) throws(JSONError) -> Bool {
        do { return try first.isEqual(to: second, strictly: true, budget: &budget) } catch {
            throw .tooMuchWork
        }
    }
}

extension [JSONWorkspace.Match] {
    /// In document order, each value once.
    var distinct: Self { sorted(skipping: ==) }

    /// The distinct matches in document order, without values that are nested inside other matches.
    var outermost: Self { sorted(skipping: { $1.starts(with: $0) }) }

    private func sorted(skipping isCovered: (_ kept: [Int], _ next: [Int]) -> Bool) -> Self {
        guard count > 1 else { return self }
        var kept = Self()
        for match in sorted(by: { $0.location.lexicographicallyPrecedes($1.location) }) {
            if let last = kept.last, isCovered(last.location, match.location) { continue }
            kept.append(match)
        }
        return kept
    }
}
