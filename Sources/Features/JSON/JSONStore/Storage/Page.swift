internal import Bytes

/// A long string, or a node of the B+tree that holds a large container's children in order.
///
/// A byte for the kind is followed by *items*:
///
///     string      its bytes
///     elements    packed values
///     members     packed triples: position, name, value. Positions ascend, and never change
///     branch      `Link`s
///
/// A tree's root keeps its number, so a change within a container never touches the containers around it. Pages take only the
/// memory that they use, so they are removed when they are empty, and never merged.
///
/// Rejected: sort keys for the elements of an array, which would grow or need renumbering after insertions at one place; and a
/// total size in each container, for which every edit would rewrite a page at every level. A string stays in one piece, so that
/// printing and comparing need no special case.
struct Page {
    typealias ID = Int

    enum Kind: UInt8 {
        case string, elements, members, branch

        init(_ shape: Packed.Shape) {
            self = shape == .string ? .string : shape == .array ? .elements : .members
        }

        var valuesPerItem: Int { self == .members ? 3 : 1 }
    }

    /// A branch's entry for a page below it.
    struct Link {
        static var byteCount: Int { 24 }
        static var countOffset: Int { 8 }

        let page: ID
        /// The elements or members below.
        let count: Int
        /// In objects, the lowest position that they can have.
        let position: Int

        func append(to bytes: inout ByteBuffer) {
            bytes.append(littleEndian: page)
            bytes.append(littleEndian: count)
            bytes.append(littleEndian: position)
        }
    }

    /// Identifies a child of a container.
    enum Target {
        case index(Int)
        /// Of a member.
        case position(Int)

        init(_ position: Int, in container: Packed) {
            self = container.shape == .array ? .index(position) : .position(position)
        }

        func skipping(_ count: Int) -> Target {
            if case .index(let index) = self { .index(index - count) } else { self }
        }
    }

    /// A page with more bytes is split, unless it has one item.
    static var bytesMax: Int { 2048 }
    /// A page with more items is split, because they are found by scanning.
    static var itemsMax: Int { 128 }
    /// Above all page numbers, counts and positions, so that sums of them cannot overflow.
    static var numberMax: Int { 1 << 55 }

    let kind: Kind
    var items: Run

    var linkCount: Int { items.byteCount / Link.byteCount }

    func link(_ index: Int) -> Link {
        let start = items.start + index * Link.byteCount
        return Link(
            page: start.load(Int.self, at: 0), count: start.load(Int.self, at: Link.countOffset),
            position: start.load(Int.self, at: 16))
    }

    /// The elements or members in and below the page.
    var count: Int {
        if kind == .branch { return (0..<linkCount).reduce(0) { $0 + link($1).count } }
        var rest = items
        return rest.skip(.max) / kind.valuesPerItem
    }

    /// The link to this page, which is not empty.
    func link(as page: ID) -> Link {
        let position =
            kind == .branch ? link(0).position : kind == .members ? Int(items.start.integer) : 0
        return Link(page: page, count: count, position: position)
    }

    /// The index of the link that leads to `target`, or of the last one, and the number of children before it.
    func route(to target: Target) -> (index: Int, skipped: Int) {
        var skipped = 0
        for index in 0..<linkCount - 1 {
            let count = link(index).count
            switch target {
            case .index(let wanted): if wanted < skipped + count { return (index, skipped) }
            case .position(let wanted):
                if wanted < link(index + 1).position { return (index, skipped) }
            }
            skipped += count
        }
        return (linkCount - 1, skipped)
    }

    /// A leaf's items from `target` on, and the number of those before.
    func items(from target: Target) -> (items: Run, skipped: Int) {
        var (rest, skipped) = (items, 0)
        switch target {
        case .index(let index):
            skipped =
                rest.skip(min(index, Self.numberMax) * kind.valuesPerItem) / kind.valuesPerItem
        case .position(let position):
            while !rest.isEmpty, rest.start.integer < position {
                rest.start = rest.start.next.next.next
                skipped += 1
            }
        }
        return (rest, skipped)
    }

    var isOverfull: Bool {
        // Each value takes at least a byte.
        guard items.byteCount > Self.itemsMax else { return false }
        return prefix(items: Self.itemsMax, bytes: Self.bytesMax).items.end != items.end
    }

    /// The first item, and as many more as fit the limits.
    func prefix(items countMax: Int, bytes bytesMax: Int) -> Page {
        var (end, count) = (items.start, 0)
        while end != items.end, count < countMax {
            let next =
                kind == .branch
                ? end + Link.byteCount : kind == .members ? end.next.next.next : end.next
            if count > 0, next - items.start > bytesMax { break }
            (end, count) = (next, count + 1)
        }
        return Page(kind: kind, items: Run(start: items.start, end: end))
    }

    /// The bytes of the page, with space for a small edit.
    func copy() -> ByteBuffer {
        var bytes = ByteBuffer(minimumCapacity: items.byteCount + 64)
        bytes.append(kind.rawValue)
        bytes.append(items.bytes)
        return bytes
    }
}

extension Page {
    /// Valid as long as `bytes` stay where they are.
    init(_ bytes: Span<UInt8>) {
        guard let kind = Kind(rawValue: bytes[0]) else { invariantFailed("a page of no kind") }
        self.init(kind: kind, items: Run(start: Packed(bytes) + 1, end: Run(bytes).end))
    }

    static func isValid(_ bytes: Span<UInt8>) -> Bool {
        guard !bytes.isEmpty, Kind(rawValue: bytes[0]) != nil else { return false }
        let page = Page(bytes)
        var rest = page.items
        switch page.kind {
        case .string: return true
        case .branch:
            guard !rest.isEmpty, rest.byteCount.isMultiple(of: Link.byteCount),
                (0..<page.linkCount).allSatisfy({ (1..<numberMax).contains(page.link($0).count) })
            else { return false }
        case .elements:
            while !rest.isEmpty { guard rest.validate() != nil else { return false } }
        case .members:
            var last: Int64 = -1
            while !rest.isEmpty {
                guard let position = rest.validate(), position.kind == .integer,
                    position.integer > last, position.integer < numberMax,
                    rest.validate()?.kind == .string, rest.validate() != nil
                else { return false }
                last = position.integer
            }
        }
        return !page.isOverfull
    }
}
