internal import Bytes

// New values have no references, and lie outside the document.
extension StoredJSON {
    /// Changes the value at an offset of a buffer that is outside the page store.
    private typealias Edit = (inout Overflow, inout ByteBuffer, _ offset: Int) -> Void

    init(copying value: Packed) {
        self.init()
        overflow.store(value, into: &head)
        fitHead()
    }

    mutating func replace(at location: Span<Int>, with value: Packed) {
        edit(at: location) { overflow, bytes, offset in
            let old = bytes.packed(at: offset)
            let range = offset..<offset + old.byteCount
            overflow.release(old)
            guard value.byteCount > Overflow.packedBytesMax else {
                return bytes.replace(range, with: value.whole)
            }
            var stored = ByteBuffer()
            overflow.store(value, into: &stored)
            bytes.replace(range, with: stored.readable)
        }
    }

    mutating func append(_ suffix: Span<UInt8>, toStringAt location: Span<Int>) {
        edit(at: location) { overflow, bytes, offset in
            let old = bytes.packed(at: offset)
            invariant(old.kind == .string, "not a string")
            let text = overflow.pages.text(of: old)
            var stored = ByteBuffer()
            overflow.store(string: text.bytes, suffix, into: &stored)
            overflow.release(old)
            bytes.replace(offset..<offset + old.byteCount, with: stored.readable)
        }
    }

    /// The object must not have the name.
    mutating func addMember(_ name: Span<UInt8>, _ member: Packed, at location: Span<Int>) {
        let object = value(at: location)
        guard object.isReference else {
            var pair = ByteBuffer()
            overflow.store(string: name, Span(), into: &pair)
            overflow.store(member, into: &pair)
            return splicePacked(at: location, removing: .max ..< .max, inserting: pair.readable)
        }
        let root = object.page
        let count = overflow.pages[root].count
        let position = count == 0 ? 0 : overflow.item(.index(count - 1), in: root).integer + 1
        var draft = overflow.pages.draft(.index(count), in: root)
        draft.bytes.pack(integer: position)
        overflow.store(string: name, Span(), into: &draft.bytes)
        overflow.store(member, into: &draft.bytes)
        overflow.pages.write(&draft, isCountChanged: true)
        overflow.index.insert(MemberIndex.hash(name, in: root), at: Int(position), in: root)
    }

    mutating func removeChild(_ position: Int, at location: Span<Int>) {
        let container = value(at: location)
        invariant(container.isContainer, "not a container")
        guard container.isReference else {
            let values = container.shape == .array ? 1 : 2
            return splicePacked(
                at: location, removing: position * values..<(position + 1) * values,
                inserting: Span())
        }
        _ = removeItems(upTo: 1, from: Page.Target(position, in: container), in: container.page)
    }

    mutating func splice(
        at location: Span<Int>, removing range: Range<Int>, inserting elements: Run
    ) {
        guard elements.byteCount > Overflow.packedBytesMax else {
            return splice(at: location, removing: range, stored: elements.bytes)
        }
        var stored = ByteBuffer()
        overflow.store(all: elements, into: &stored)
        splice(at: location, removing: range, stored: stored.readable)
    }

    private mutating func splice(
        at location: Span<Int>, removing range: Range<Int>, stored inserted: Span<UInt8>
    ) {
        let array = value(at: location)
        invariant(array.kind == .array, "not an array")
        guard array.isReference else {
            return splicePacked(at: location, removing: range, inserting: inserted)
        }
        let root = array.page
        var left = range.count
        while left > 0 { left -= removeItems(upTo: left, from: .index(range.lowerBound), in: root) }
        guard !inserted.isEmpty else { return }
        var draft = overflow.pages.draft(.index(range.lowerBound), in: root)
        draft.bytes.replace(draft.offset..<draft.offset, with: inserted)
        overflow.pages.write(&draft, isCountChanged: true)
    }

    /// Stops at the end of the target's leaf. Returns how many items it removed.
    private mutating func removeItems(upTo count: Int, from target: Page.Target, in root: Page.ID)
        -> Int
    {
        var draft = overflow.pages.draft(target, in: root)
        var rest = Page(draft.bytes.readable)
        rest.items.start = draft.bytes.packed(at: draft.offset)
        let removed = rest.prefix(items: count, bytes: .max)
        let removedCount = removed.count
        invariant(removedCount > 0, "no child at this position")
        overflow.release(itemsOf: removed, of: root)
        draft.bytes.resize(draft.offset..<draft.offset + removed.items.byteCount, to: 0)
        overflow.pages.write(&draft, isCountChanged: true)
        return removedCount
    }

    /// `range` counts the packed values of the container, names included. An empty one beyond the end appends.
    private mutating func splicePacked(
        at location: Span<Int>, removing range: Range<Int>, inserting values: Span<UInt8>
    ) {
        edit(at: location) { overflow, bytes, offset in
            var rest = bytes.packed(at: offset).body
            rest.skip(range.lowerBound)
            let first = rest.start
            let count = rest.skip(range.count)
            invariant(count == range.count, "no child at this position")
            overflow.release(all: Run(start: first, end: rest.start))
            let start = bytes.offset(of: first)
            let end = start + values.count + rest.byteCount
            bytes.replace(start..<bytes.offset(of: rest.start), with: values)
            overflow.close(at: offset, end: end, in: &bytes)
        }
    }

    /// Applies `body` within the head or the leaf that holds the value.
    private mutating func edit(at location: Span<Int>, _ body: Edit) {
        var innermost: (container: Packed, level: Int)?
        if overflow.pages.byteCount > 0 {
            var value = root
            for level in location.indices {
                if level > 0 { value = overflow.child(at: location[level - 1], of: value) }
                if value.isReference { innermost = (value, level) }
            }
        }
        guard let (container, level) = innermost else {
            Self.edit(at: location, below: 0, in: &head, &overflow, body)
            return fitHead()
        }
        var draft = overflow.pages.draft(
            Page.Target(location[level], in: container), in: container.page)
        invariant(draft.offset < draft.bytes.count, "no child at this position")
        let item = draft.bytes.packed(at: draft.offset)
        let offset = draft.bytes.offset(of: container.shape == .array ? item : item.next.next)
        Self.edit(
            at: location.extracting(droppingFirst: level + 1), below: offset, in: &draft.bytes,
            &overflow, body)
        overflow.pages.write(&draft, isCountChanged: false)
    }

    /// Applies `body` within a packed value, and corrects the containers on the way.
    private static func edit(
        at location: Span<Int>, below offset: Int, in bytes: inout ByteBuffer,
        _ overflow: inout Overflow, _ body: Edit
    ) {
        guard !location.isEmpty else { return body(&overflow, &bytes, offset) }
        let container = bytes.packed(at: offset)
        let (end, before) = (offset + container.byteCount, bytes.count)
        let child = bytes.offset(of: overflow.child(at: location[0], of: container))
        edit(at: location.extracting(droppingFirst: 1), below: child, in: &bytes, &overflow, body)
        guard bytes.count != before else { return }
        overflow.close(at: offset, end: end + bytes.count - before, in: &bytes)
    }
}
