internal import Bytes
internal import Store

/// Describes edits to the exports that follow a document, so that they need not send all of it again. Call these before the
/// edit, and only if `place.hasEditLog`.
///
/// The commands must mean the same to every version of RedisJSON. So a path has only indexes and names that need no escapes;
/// any other edit closes the logs.
extension JSONDocument {
    private static var recordedTextMax: Int { 256 << 10 }
    /// Each match of a command repeats its path, and the command's work limit does not count that.
    private static var recordedPathMax: Int { 1024 }

    func record(_ command: String, _ arguments: [[UInt8]?]) {
        let words = arguments.compactMap { $0 }
        guard words.count == arguments.count else { return place.closeEditLogs() }
        place.record(bytes: words.reduce(0) { $0 + $1.count + 48 }) { .command(command, words) }
    }

    func recordSplice(at array: Span<Int>, removing range: Range<Int>, inserting elements: JSONNode)
    {
        let (path, count) = (path(to: array), node(at: array).count)
        func number(_ value: Int) -> [UInt8] { Array(String(value).utf8) }
        if range.isEmpty {
            // Nothing is removed.
        } else if range.count == count {
            record("JSON.SET", [path, text(of: .emptyArray)])
        } else if range.lowerBound == 0 {
            record("JSON.ARRTRIM", [path, number(range.upperBound), number(count - 1)])
        } else if range.upperBound == count {
            record("JSON.ARRTRIM", [path, number(0), number(range.lowerBound - 1)])
        } else {
            record(
                "JSON.DEL",
                [range.count == 1 ? path.map { $0 + "[\(range.lowerBound)]".utf8 } : nil])
        }
        guard !elements.isEmpty else { return }
        let texts = text(of: elements) == nil ? [nil] : elements.children.map { text(of: $0.value) }
        if range.upperBound == count {
            record("JSON.ARRAPPEND", [path] + texts)
        } else {
            record("JSON.ARRINSERT", [path, number(range.lowerBound)] + texts)
        }
    }

    func path(to location: Span<Int>) -> [UInt8]? {
        var (path, node) = (Optional(Array("$".utf8)), root)
        for level in location.indices {
            var children = node.children(from: location[level])
            guard let child = children.next() else { invariantFailed("no value at this location") }
            if node.kind == .array {
                path?.append(contentsOf: "[\(child.position)]".utf8)
            } else {
                path = self.path(path, member: child.name)
            }
            node = child.value
        }
        return path
    }

    func path(_ parent: [UInt8]?, member name: Span<UInt8>) -> [UInt8]? {
        guard var path = parent, !name.isEmpty, path.count + name.count <= Self.recordedPathMax
        else { return nil }
        let name = name.copied
        // RedisJSON ignores the blanks at the beginning of a name, even in quotes.
        guard name[0] != 0x20, name.allSatisfy({ $0 >= 0x20 && !#""'\"#.utf8.contains($0) }) else {
            return nil
        }
        path += #"[""#.utf8
        path += name
        return path + #""]"#.utf8
    }

    func text(of node: JSONNode) -> [UInt8]? {
        var printer = JSONPrinter(limit: Self.recordedTextMax)
        var output = ByteBuffer()
        printer.print(node, to: &output)
        return printer.isOverLimit ? nil : output.copyBytes()
    }

    func text(ofString string: Span<UInt8>) -> [UInt8]? {
        var builder = JSONBuilder()
        builder.append(string: string)
        defer { extendLifetime(builder) }
        return text(of: builder.root)
    }
}
