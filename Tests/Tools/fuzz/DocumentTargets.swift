import Bytes
import Store

@testable import JSONStore

func fuzzText(_ input: [UInt8]) -> Bool { withParsed(input, checkRoundTrips) }

func fuzzCBOR(_ input: [UInt8]) -> Bool {
    var builder = JSONBuilder()
    do { try CBORParser.parse(input.span, into: &builder) } catch { return false }
    checkRoundTrips(builder.root)
    extendLifetime(builder)
    return true
}

/// A path, a newline and a document. Matches and charges must not depend on how that is stored.
func fuzzPath(_ input: [UInt8]) -> Bool {
    let text = Array(input.prefix { $0 != UInt8(ascii: "\n") })
    guard let path = try? JSONPath(text.span) else { return false }
    return withParsed(Array(input.dropFirst(text.count + 1))) { root in
        let document = JSONDocument(copying: root)
        defer { extendLifetime(document) }
        let (packed, packedCost) = matches(of: path, in: root)
        let (stored, storedCost) = matches(of: path, in: document.root)
        invariant(packedCost == storedCost && packed.count == stored.count, "storage matters")
        invariant(packed.suffix(8).map(printed) == stored.suffix(8).map(printed), "matches differ")
        invariant(!path.isStatic || stored.count <= 1, "a static path has several matches")
        var budget = budget(for: path)
        guard let locations = try? path.locations(in: document.root, budget: &budget) else {
            return
        }
        let located = locations.map { document.node(at: $0.span).packed }
        invariant(located == stored.map(\.packed), "locations do not lead to the matches")
    }
}

/// A page, an entry of the member index, or the head of a document, as snapshots contain them.
func fuzzImage(_ input: [UInt8]) -> Bool {
    _ = StoredJSON.isValid(key: input.span, value: Span(), inTree: 1)
    if StoredJSON.isValid(key: Span(), value: input.span, inTree: 0) {
        let page = Page(input.span)
        if page.kind == .elements || page.kind == .members { page.items.forEach(read) }
    }
    var reader = ByteReader(input.span)
    guard let stored = try? StoredJSON(head: &reader) else { return false }
    read(stored.root)
    checkImage(of: stored)
    return true
}

/// References are not followed: only the checksums of a snapshot protect them.
private func read(_ value: Packed) {
    func hasReference(_ value: Packed) -> Bool {
        value.isReference || value.isContainer && value.body.contains(where: hasReference)
    }
    if !hasReference(value) { invariant(!printed(JSONNode(value)).isEmpty, "no text") }
}

private func checkRoundTrips(_ root: JSONNode) {
    invariant(root.size().depth <= JSONLimits.depthMax, "too deep")
    let text = printed(root)
    let isValid = withParsed(text) {
        let document = JSONDocument(copying: $0)
        var budget = PathBudget(allowsPatterns: false)
        let isEqual = try? root.isEqual(to: document.root, strictly: true, budget: &budget)
        invariant(isEqual == true && printed(document.root) == text, "the value has changed")
        document.place.read(as: StoredJSON.self) {
            $0.checkInvariants()
            checkImage(of: $0)
        }
    }
    invariant(isValid, "printed text is invalid")
}

private func checkImage(of stored: borrowing StoredJSON) {
    var image = ByteBuffer()
    stored.encodeHead(into: &image)
    var reader = ByteReader(image.readable)
    let copy = try! StoredJSON(head: &reader)
    let isEqual = copy.head.copyBytes() == stored.head.copyBytes()
    invariant(isEqual, "the head has changed")
}

private func budget(for path: JSONPath) -> PathBudget {
    PathBudget(limit: path.hasPattern ? 200_000 : 10_000, allowsPatterns: true)
}

private func matches(of path: JSONPath, in root: JSONNode) -> ([JSONNode], cost: Int) {
    var budget = budget(for: path)
    var found: [JSONNode] = []
    try? path.forEachMatch(in: root, budget: &budget) {
        found.append($0)
        return true
    }
    return (found, budget.spent)
}

private func withParsed(_ text: [UInt8], _ body: (JSONNode) -> Void) -> Bool {
    var builder = JSONBuilder()
    do { try JSONParser.parse(text.span, into: &builder) } catch { return false }
    body(builder.root)
    extendLifetime(builder)
    return true
}

private func printed(_ node: JSONNode) -> [UInt8] {
    var output = ByteBuffer()
    var printer = JSONPrinter()
    printer.print(node, to: &output)
    return output.copyBytes()
}
