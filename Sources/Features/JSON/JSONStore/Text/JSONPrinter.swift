public import Bytes

/// Prints one value as RedisJSON does. It is either a node, or containers that the caller opens around nodes.
public struct JSONPrinter {
    /// Compact text takes at most this many times the bytes of a packed value: `false,` and `\u0000` are one byte each.
    public static let expansionMax = 6

    private let indent: [UInt8]
    private let newline: [UInt8]
    private let space: [UInt8]
    private let isCompact: Bool
    private let limit: Int

    private enum Place { case value, firstChild, laterChild }
    private var place = Place.value
    private var depth = 0

    /// Whether the text is too long. If so, the output is useless, and further calls do nothing.
    public private(set) var isOverLimit = false
    /// The scalars and containers printed so far.
    public private(set) var valueCount = 0

    /// - Parameters:
    ///   - indent: begins a line, once for each level.
    ///   - newline: precedes each child of a container, and follows the last.
    ///   - space: follows each colon.
    ///   - limit: for the `count` of the output, which never exceeds it by more than 64 bytes.
    public init(indent: [UInt8] = [], newline: [UInt8] = [], space: [UInt8] = [], limit: Int = .max)
    {
        self.indent = indent
        self.newline = newline
        self.space = space
        self.limit = limit
        isCompact = indent.isEmpty && newline.isEmpty && space.isEmpty
    }

    /// Prints a node with all its descendants.
    public mutating func print(_ node: JSONNode, to output: inout ByteBuffer) {
        guard beginValue(&output) else { return }
        switch node.kind {
        case .null: output.append("null" as StaticString)
        case .boolean: output.append(node.boolean ? "true" as StaticString : "false")
        case .integer: output.append(decimal: node.integer)
        case .unsigned: output.append(jsonUnsigned: node.unsigned)
        case .double: output.append(json: node.double)
        case .string:
            if !output.append(jsonString: node.string, limit: limit) { isOverLimit = true }
        case .array:
            open("[", &output)
            for child in node.children {
                self.print(child.value, to: &output)
                if isOverLimit { return }
            }
            endArray(to: &output)
        case .object:
            open("{", &output)
            for child in node.children {
                name(child.name, to: &output)
                self.print(child.value, to: &output)
                if isOverLimit { return }
            }
            endObject(to: &output)
        }
        fits(0, output)
    }

    public mutating func null(to output: inout ByteBuffer) { print(.null, to: &output) }

    public mutating func beginArray(to output: inout ByteBuffer) {
        if beginValue(&output) { open("[", &output) }
    }

    public mutating func beginObject(to output: inout ByteBuffer) {
        if beginValue(&output) { open("{", &output) }
    }

    public mutating func endArray(to output: inout ByteBuffer) { close("]", &output) }
    public mutating func endObject(to output: inout ByteBuffer) { close("}", &output) }

    /// Precedes each value in an object.
    @inline(__always)
    public mutating func name(_ name: Span<UInt8>, to output: inout ByteBuffer) {
        guard separate(&output), output.append(jsonString: name, limit: limit) else {
            return isOverLimit = true
        }
        output.append(UInt8(ascii: ":"))
        if !isCompact, fits(space.count, output) { output.append(space) }
        place = .value
    }

    @inline(__always)
    private mutating func beginValue(_ output: inout ByteBuffer) -> Bool {
        guard separate(&output) else { return false }
        valueCount += 1
        place = depth == 0 ? .value : .laterChild
        return true
    }

    @inline(__always)
    private mutating func separate(_ output: inout ByteBuffer) -> Bool {
        guard fits(0, output) else { return false }
        if place == .laterChild { output.append(UInt8(ascii: ",")) }
        if !isCompact, place != .value { breakLine(&output) }
        return true
    }

    @inline(__always)
    private mutating func open(_ bracket: Unicode.Scalar, _ output: inout ByteBuffer) {
        output.append(UInt8(ascii: bracket))
        depth += 1
        place = .firstChild
    }

    private mutating func close(_ bracket: Unicode.Scalar, _ output: inout ByteBuffer) {
        guard !isOverLimit else { return }
        invariant(depth > 0 && place != .value, "no container can end here")
        depth -= 1
        if !isCompact, place == .laterChild { breakLine(&output) }
        if fits(1, output) { output.append(UInt8(ascii: bracket)) }
        place = depth == 0 ? .value : .laterChild
    }

    @inline(never)
    private mutating func breakLine(_ output: inout ByteBuffer) {
        guard fits(newline.count + depth * indent.count, output) else { return }
        output.append(newline)
        if indent.count == 1 { return output.append(repeating: indent[0], count: depth) }
        if !indent.isEmpty { for _ in 0..<depth { output.append(indent) } }
    }

    @inline(__always)
    @discardableResult
    private mutating func fits(_ extra: Int, _ output: borrowing ByteBuffer) -> Bool {
        if output.count + extra > limit { isOverLimit = true }
        return !isOverLimit
    }
}
