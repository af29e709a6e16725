internal import Bytes

/// The strings and containers of a document that are too large to be packed into their parents.
///
/// Invariants: no packed value in a document exceeds `packedBytesMax`; each page has exactly one reference or link to it; the
/// index has exactly the members in pages. A container that shrinks keeps its pages.
struct Overflow: ~Copyable {
    /// Bounds what a lookup scans, and what an edit moves.
    static var packedBytesMax: Int { 2048 }

    var pages = PageStore()
    var index = MemberIndex()

    /// The triple of position, name and value.
    func member(_ name: Span<UInt8>, in object: Page.ID) -> Packed? {
        var found: Packed?
        index.forEachCandidate(for: name, in: object) { position in
            let item = item(.position(position), in: object)
            let text = pages.text(of: item.next)
            if text.bytes.hasSameBytes(as: name) { found = item }
            return found == nil
        }
        return found
    }

    /// The item of a child that must exist.
    func item(_ target: Page.Target, in container: Page.ID) -> Packed {
        let items = pages.seek(target, in: container).items
        invariant(!items.isEmpty, "no child at this position")
        if case .position(let position) = target {
            invariant(items.start.integer == position, "no member at this position")
        }
        return items.start
    }

    /// The value of a child that must exist.
    func child(at position: Int, of container: Packed) -> Packed {
        invariant(container.isContainer && position >= 0, "no child at this position")
        guard container.isReference else { return container.child(at: position) }
        let item = item(Page.Target(position, in: container), in: container.page)
        return container.shape == .array ? item : item.next.next
    }

    /// Appends a value without references to `output`, and moves its large parts into pages.
    mutating func store(_ value: Packed, into output: inout ByteBuffer) {
        guard value.byteCount > Self.packedBytesMax else { return output.append(value.whole) }
        let body = value.body
        guard value.isContainer else { return store(string: body.bytes, Span(), into: &output) }
        let start = output.beginContainer(value.shape)
        store(all: body, into: &output)
        close(at: start, end: output.count, in: &output)
    }

    mutating func store(all values: Run, into output: inout ByteBuffer) {
        var pending = values.start
        for value in values where value.byteCount > Self.packedBytesMax {
            output.append(pending.bytes(value - pending))
            store(value, into: &output)
            pending = value.next
        }
        output.append(pending.bytes(values.end - pending))
    }

    /// Appends the concatenation of two strings.
    mutating func store(string: Span<UInt8>, _ suffix: Span<UInt8>, into output: inout ByteBuffer) {
        let length = string.count + suffix.count
        guard Packed.longHeaderBytes + length <= Self.packedBytesMax else {
            let page = pages.add(string: string, suffix)
            return output.replace(output.count..<output.count, withReferenceTo: page, .string)
        }
        output.packHeader(.string, bodyBytes: length)
        output.append(string)
        output.append(suffix)
    }

    /// Makes the container at `offset` end at `end`, and moves it into pages if it is too large. Positions stay the same.
    mutating func close(at offset: Int, end: Int, in bytes: inout ByteBuffer) {
        bytes.setHeader(at: offset, end: end)
        let container = bytes.packed(at: offset)
        guard container.byteCount > Self.packedBytesMax else { return }
        let root =
            container.shape == .array
            ? pages.add(tree: Page(kind: .elements, items: container.body))
            : add(members: container.body)
        bytes.replace(offset..<offset + container.byteCount, withReferenceTo: root, container.shape)
    }

    private mutating func add(members: Run) -> Page.ID {
        var leaf = ByteBuffer(minimumCapacity: members.byteCount + members.byteCount / 4)
        defer { extendLifetime(leaf) }
        var (rest, count) = (members, 0)
        while let name = rest.next() {
            leaf.pack(integer: Int64(count))
            leaf.append(name.bytes(rest.take().next - name))
            count += 1
        }
        let root = pages.add(tree: Page(kind: .members, items: Run(leaf.readable)))
        rest = members
        var entries = (0..<count).map { position in
            defer { _ = rest.take() }
            return (hash: hash(of: rest.take(), in: root), position: position)
        }
        // Ascending insertions miss the cache less, and leave full leaves.
        entries.sort { $0.hash < $1.hash }
        for (hash, position) in entries { index.insert(hash, at: position, in: root) }
        return root
    }

    private func hash(of name: Packed, in object: Page.ID) -> UInt64 {
        let text = pages.text(of: name)
        return MemberIndex.hash(text.bytes, in: object)
    }

    /// Removes the pages of a value, which is itself outside the page store.
    mutating func release(_ value: Packed) {
        guard pages.byteCount > 0 else { return }
        if !value.isReference {
            if value.isContainer { release(all: value.body) }
        } else if value.isContainer {
            release(page: value.page, of: value.page)
        } else {
            pages.remove(value.page)
        }
    }

    mutating func release(all values: Run) {
        for value in values where value.tag >= Packed.Tag.short { release(value) }
    }

    /// Releases the items in a leaf of `container`, and removes their index entries.
    mutating func release(itemsOf leaf: Page, of container: Page.ID) {
        var rest = leaf.items
        while leaf.kind == .members, let position = rest.next() {
            index.remove(
                hash(of: rest.take(), in: container), at: Int(position.integer), in: container)
            _ = rest.take()
        }
        release(all: leaf.items)
    }

    private mutating func release(page id: Page.ID, of container: Page.ID) {
        let bytes = pages[id].copy()
        defer { extendLifetime(bytes) }
        pages.remove(id)
        let page = Page(bytes.readable)
        guard page.kind == .branch else { return release(itemsOf: page, of: container) }
        for index in 0..<page.linkCount { release(page: page.link(index).page, of: container) }
    }
}
