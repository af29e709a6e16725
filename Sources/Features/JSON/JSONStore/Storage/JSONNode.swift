internal import Bytes

/// A read-only view of a value in a `JSONDocument` or a `JSONBuilder`. Valid until that changes or is destroyed.
///
/// In a document, `count`, `element(at:)` and `member` are O(log n) and scan at most 2 KB. In a builder they scan the container.
@safe
public struct JSONNode {
    // @safe: like the store's handles, a node is used only within the command that got it.
    let packed: Packed
    /// Nil if there are no pages.
    private let document: UnsafePointer<StoredJSON>?

    /// A value without references.
    init(_ packed: Packed) {
        self.packed = packed
        unsafe document = nil
    }

    init(_ packed: Packed, below parent: JSONNode) {
        self.packed = packed
        unsafe document = parent.document
    }

    init(at location: Span<Int>, in document: UnsafePointer<StoredJSON>) {
        packed = unsafe document.pointee.value(at: location)
        unsafe self.document = document.pointee.overflow.pages.byteCount > 0 ? document : nil
    }

    // Nothing writes to these bytes.
    @safe nonisolated(unsafe) private static let constants = Packed(constant: [
        Packed.Tag.null, Packed.Tag.false, Packed.Tag.true,
        Packed.Tag.short + Packed.Shape.array.rawValue, 0,
        Packed.Tag.short + Packed.Shape.object.rawValue, 0,
    ])

    /// This and the other constants are always valid.
    public static var null: JSONNode { JSONNode(constants) }
    public static func constant(_ boolean: Bool) -> JSONNode {
        JSONNode(constants + (boolean ? 2 : 1))
    }
    public static var emptyArray: JSONNode { JSONNode(constants + 3) }
    public static var emptyObject: JSONNode { JSONNode(constants + 5) }

    @inline(__always)
    public var kind: JSONKind { packed.kind }
    /// Whether this is an array or an object.
    public var isContainer: Bool { packed.isContainer }

    /// True only if `packed` has no references.
    var isContiguous: Bool { !packed.isReference && (!isContainer || !hasPages) }
    private var hasPages: Bool { unsafe document != nil }

    func withOverflow<R>(_ body: (borrowing Overflow) -> R) -> R {
        unsafe body(document!.pointee.overflow)
    }

    /// The value of a `.boolean`.
    public var boolean: Bool {
        invariant(kind == .boolean, "not a boolean")
        return packed.tag == Packed.Tag.true
    }

    /// The value of an `.integer`.
    public var integer: Int64 {
        invariant(kind == .integer, "not an integer")
        return packed.integer
    }

    /// The value of an `.unsigned`.
    public var unsigned: UInt64 {
        invariant(kind == .unsigned, "not an unsigned integer")
        return packed.load(UInt64.self, at: 1)
    }

    /// The value of a number of any kind, rounded if necessary.
    public var double: Double {
        kind == .double ? packed.double : kind == .unsigned ? Double(unsigned) : Double(integer)
    }

    /// The bytes of a `.string`, without escapes.
    public var string: Span<UInt8> {
        @_lifetime(immortal) @inline(__always)
        get {
            invariant(kind == .string, "not a string")
            let text = packed.isReference ? rootPage.items : packed.body
            return text.bytes
        }
    }

    private var rootPage: Page { withOverflow { $0.pages[packed.page] } }

    /// The number of elements or members; 0 for a scalar.
    public var count: Int {
        guard isContainer else { return 0 }
        if packed.isReference { return rootPage.count }
        var rest = packed.body
        return rest.skip(.max) / (packed.shape == .array ? 1 : 2)
    }

    /// Whether `count` is 0, without scanning.
    public var isEmpty: Bool {
        !isContainer || (packed.isReference ? rootPage.items : packed.body).isEmpty
    }

    /// Nil if the index is out of range, or this is not an array.
    public func element(at index: Int) -> JSONNode? {
        guard kind == .array, index >= 0 else { return nil }
        var rest = children(from: index)
        return rest.next()?.value
    }

    /// Nil if there is no such member, or this is not an object.
    public func member(_ name: Span<UInt8>) -> JSONChild? {
        guard kind == .object else { return nil }
        guard packed.isReference else {
            for child in children where child.name.hasSameBytes(as: name) { return child }
            return nil
        }
        guard let item = withOverflow({ $0.member(name, in: packed.page) }) else { return nil }
        return JSONChild(
            position: Int(item.integer), value: JSONNode(item.next.next, below: self),
            packedName: item.next)
    }

    /// The elements, or the members in insertion order; none for a scalar.
    public var children: JSONChildren { children(from: 0) }

    /// The children whose positions are at least `position`.
    @inline(__always)
    public func children(from position: Int) -> JSONChildren {
        JSONChildren(of: self, from: min(max(position, 0), Page.numberMax))
    }
}
