internal import Bytes

/// Builds one packed JSON value from events in document order.
///
/// The caller checks `JSONLimits`. A name that occurs more than once in an object keeps its first place and its last value.
public struct JSONBuilder: ~Copyable {
    private static var keptBytesMax: Int { 64 << 10 }

    private var bytes = ByteBuffer()
    /// The offset of the innermost open container. Until it ends, its length field holds the offset of its parent.
    private var open = 0
    private var mayHaveDuplicates = false
    /// The number of open containers.
    public private(set) var depth = 0

    /// Allocates nothing.
    public init() {}

    /// The size of the packed value so far.
    public var byteCount: Int { bytes.count }

    /// The complete value. Valid until the builder changes or is destroyed.
    public var root: JSONNode {
        invariant(depth == 0 && !bytes.isEmpty, "the value is incomplete")
        return JSONNode(bytes.packed(at: 0))
    }

    /// Discards the value, complete or not, and keeps up to 64 KB of memory for the next one.
    public mutating func reset() {
        bytes.removeAll(keepingCapacityUpTo: Self.keptBytesMax)
        (open, depth, mayHaveDuplicates) = (0, 0, false)
    }

    /// Makes space for `byteCount` more bytes at once.
    public mutating func reserve(_ byteCount: Int) { bytes.reserve(byteCount) }

    public mutating func appendNull() { bytes.append(Packed.Tag.null) }

    public mutating func append(boolean: Bool) {
        bytes.append(boolean ? Packed.Tag.true : Packed.Tag.false)
    }

    public mutating func append(integer: Int64) { bytes.pack(integer: integer) }

    /// A number up to `Int64.max` gets the kind `.integer`.
    public mutating func append(unsigned: UInt64) {
        if let integer = Int64(exactly: unsigned) { return append(integer: integer) }
        bytes.append(Packed.Tag.unsigned)
        bytes.append(littleEndian: unsigned)
    }

    /// The number must be finite.
    public mutating func append(double: Double) {
        invariant(double.isFinite, "JSON has only finite numbers")
        bytes.pack(double: double)
    }

    /// Takes the bytes without quotes or escapes.
    public mutating func append(string: Span<UInt8>) { bytes.pack(string: string) }

    /// Precedes each value in an object.
    public mutating func append(name: Span<UInt8>) { bytes.pack(string: name) }

    /// Copies a value from a document or from another builder.
    public mutating func append(_ node: JSONNode) {
        if node.isContiguous { return bytes.append(node.packed.whole) }
        guard node.isContainer else { return append(string: node.string) }
        let start = bytes.beginContainer(node.packed.shape)
        for child in node.children {
            if node.kind == .object { append(child.key) }
            append(child.value)
        }
        bytes.setHeader(at: start, end: bytes.count)
    }

    public mutating func beginArray() { begin(.array) }
    public mutating func beginObject() { begin(.object) }

    private mutating func begin(_ shape: Packed.Shape) {
        let start = bytes.beginContainer(shape)
        bytes.overwrite(littleEndian: UInt32(open), at: start + 1)
        open = start
        depth += 1
    }

    /// Ends the innermost open container.
    public mutating func end() {
        invariant(depth > 0, "no container is open")
        let start = open
        open = Int(bytes.packed(at: start).load(UInt32.self, at: 1))
        depth -= 1
        bytes.setHeader(at: start, end: bytes.count)
        let container = bytes.packed(at: start)
        if container.shape == .object, !mayHaveDuplicates {
            mayHaveDuplicates = DuplicateNames.mayOccur(in: container)
        }
        // Once for the whole value: doing it for each object would copy nested ones again and again.
        guard depth == 0, mayHaveDuplicates else { return }
        var distinct = ByteBuffer(minimumCapacity: bytes.count)
        DuplicateNames.remove(from: container, into: &distinct)
        swap(&bytes, &distinct)
        mayHaveDuplicates = false
    }
}
