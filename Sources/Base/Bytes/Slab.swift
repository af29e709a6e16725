/// A growable array of noncopyable elements, accessed by index and changed in place.
///
/// It holds large state such as sessions and replicas. `Array` cannot hold noncopyable values, and
/// an array of class references costs reference counting on each access.
///
/// `UniqueArray` cannot replace it, because the tables of sessions and links build their own accessors on the addresses of its
/// elements.
@safe
public struct Slab<Element: ~Copyable>: ~Copyable {
    @usableFromInline var base: UnsafeMutablePointer<Element>?
    @usableFromInline var filled = 0
    @usableFromInline var allocated = 0

    public init() { unsafe base = nil }

    deinit {
        guard let base = unsafe base else { return }
        unsafe base.deinitialize(count: filled)
        unsafe base.deallocate()
    }

    /// The number of elements.
    @inlinable
    public var count: Int { filled }

    /// Appends an element; may move the others.
    public mutating func append(_ element: consuming Element) {
        if filled == allocated {
            let wanted = max(4, allocated * 2)
            let grown = UnsafeMutablePointer<Element>.allocate(capacity: wanted)
            if let old = unsafe base {
                unsafe grown.moveInitialize(from: old, count: filled)
                unsafe old.deallocate()
            }
            unsafe base = grown
            allocated = wanted
        }
        unsafe (base! + filled).initialize(to: element)
        filled += 1
    }

    /// The element at `index`, in place.
    ///
    /// Uses addressors because coroutines (`_read`, `_modify`) that are not inlined allocate their
    /// frame on the heap: in debug builds every access would allocate.
    @inlinable
    public subscript(index: Int) -> Element {
        @_transparent
        unsafeAddress {
            invariant(index >= 0 && index < filled, "slab index out of range")
            return unsafe UnsafePointer(base! + index)
        }
        @_transparent
        unsafeMutableAddress {
            invariant(index >= 0 && index < filled, "slab index out of range")
            return unsafe base! + index
        }
    }

    /// The address of the element at `index`, valid until the slab changes; for addressors of
    /// containers.
    @unsafe
    @inlinable
    public func unsafeAddress(of index: Int) -> UnsafeMutablePointer<Element> {
        invariant(index >= 0 && index < filled, "slab index out of range")
        return unsafe base! + index
    }
}
