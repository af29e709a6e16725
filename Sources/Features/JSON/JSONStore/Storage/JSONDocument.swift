internal import Bytes
public import Store

/// Refers to the JSON document of a key, or to one without a key.
///
/// A *location* lists the `JSONChild.position`s from the root down to a value. An edit invalidates all nodes, but only the
/// locations within what it replaces or removes, and those through later siblings of what it inserts or removes. So apply
/// several edits in descending order of their locations.
///
/// Edits cannot fail: the caller checks kinds, ranges and `JSONLimits.depthMax`. Their arguments must not point into the same
/// document. One costs O(log n) per level of its location, plus the size of what it inserts and removes.
public struct JSONDocument: CompositeHandle {
    public let place: CollectionPlace

    public init(_ place: CollectionPlace) { self.place = place }

    /// A document without a key.
    public init(copying value: JSONNode) {
        place = value.withContiguous { CollectionPlace(StoredJSON(copying: $0)) }
    }

    /// Valid until the document changes or is destroyed.
    public var root: JSONNode { node(at: Span()) }

    /// The value at a location, which must exist.
    public func node(at location: Span<Int>) -> JSONNode {
        unsafe JSONNode(at: location, in: place.address(as: StoredJSON.self))
    }

    /// Roughly the document's memory in bytes, but equal on all replicas. O(1).
    public var byteCount: Int { place.read(as: StoredJSON.self) { $0.byteCount } }

    /// Replaces a value, which may be the root.
    public func replace(at location: Span<Int>, with value: JSONNode) {
        if place.hasEditLog { record("JSON.SET", [path(to: location), text(of: value)]) }
        value.withContiguous { value in change { $0.replace(at: location, with: value) } }
    }

    /// Replaces the value of a member, or adds the member at the end.
    public func setMember(_ name: Span<UInt8>, to value: JSONNode, at object: Span<Int>) {
        let parent = node(at: object)
        invariant(parent.kind == .object, "not an object")
        guard let position = parent.member(name)?.position else {
            if place.hasEditLog {
                record("JSON.SET", [path(path(to: object), member: name), text(of: value)])
            }
            return value.withContiguous { value in change { $0.addMember(name, value, at: object) }
            }
        }
        var location = InlineArray<128, Int>(repeating: position)
        for level in object.indices { location[level] = object[level] }
        replace(at: location.span.extracting(first: object.count + 1), with: value)
    }

    /// Removes a member or an element.
    public func remove(at location: Span<Int>) {
        invariant(!location.isEmpty, "the root cannot be removed")
        if place.hasEditLog { record("JSON.DEL", [path(to: location)]) }
        change {
            $0.removeChild(location[location.count - 1], at: location.extracting(droppingLast: 1))
        }
    }

    /// Replaces a range of an array with the elements of the array `elements`.
    public func splice(
        at array: Span<Int>, removing range: Range<Int>, inserting elements: JSONNode = .emptyArray
    ) {
        invariant(elements.kind == .array && range.lowerBound >= 0, "not a splice of arrays")
        if place.hasEditLog { recordSplice(at: array, removing: range, inserting: elements) }
        elements.withContiguous { elements in
            change { $0.splice(at: array, removing: range, inserting: elements.body) }
        }
    }

    /// Appends to a string, which is copied as a whole.
    public func append(_ text: Span<UInt8>, toStringAt location: Span<Int>) {
        if place.hasEditLog {
            record("JSON.STRAPPEND", [path(to: location), self.text(ofString: text)])
        }
        change { $0.append(text, toStringAt: location) }
    }

    private func change(_ body: (inout StoredJSON) -> Void) {
        place.edit(as: StoredJSON.self, body)
    }
}

extension Keyspace {
    /// The document of a key whose kind is `.json`.
    public func json(_ handle: KeyHandle) -> JSONDocument { JSONDocument(place(handle, .json)) }
}

extension JSONNode {
    fileprivate func withContiguous<R>(_ body: (Packed) -> R) -> R {
        if isContiguous { return body(packed) }
        var copy = JSONBuilder()
        copy.append(self)
        defer { extendLifetime(copy) }
        return body(copy.root.packed)
    }
}
