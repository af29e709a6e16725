internal import Bytes
internal import Store

/// A document's pages by their numbers, and the B+trees that they form.
///
/// A `Page`, and every address within it, is valid until the next change.
struct PageStore: ~Copyable {
    /// An empty page follows a longer string. New pages are appended to the tree's last leaf, which would otherwise be the
    /// string's own, and be copied with it.
    static var unfencedBytesMax: Int { 16 << 10 }

    var tree = RankedTree()
    var nextID: Page.ID = 0
    /// The sum of the pages' lengths.
    var byteCount = 0

    subscript(id: Page.ID) -> Page {
        guard let page = tree.withValue(UInt64(id), Span(), { Page($0) }) else {
            invariantFailed("a document lacks page \(id)")
        }
        return page
    }

    private mutating func add(_ bytes: borrowing ByteBuffer) -> Page.ID {
        let isNew = tree.insert(UInt64(nextID), Span(), bytes.readable)
        invariant(isNew, "a page number is used twice")
        byteCount += bytes.count
        nextID += 1
        return nextID - 1
    }

    private mutating func update(_ id: Page.ID, to bytes: borrowing ByteBuffer) {
        byteCount += bytes.count - 1 - self[id].items.byteCount
        _ = tree.insert(UInt64(id), Span(), bytes.readable)
    }

    mutating func remove(_ id: Page.ID) {
        let length = self[id].items.byteCount
        byteCount -= 1 + length
        _ = tree.remove(UInt64(id), Span())
        if length > Self.unfencedBytesMax { remove(id + 1) }
    }

    /// Adds a page with the concatenation of two strings, which may be in other pages.
    mutating func add(string: Span<UInt8>, _ suffix: Span<UInt8>) -> Page.ID {
        let length = string.count + suffix.count
        var bytes = ByteBuffer(minimumCapacity: 1 + length)
        bytes.append(Page.Kind.string.rawValue)
        bytes.append(string)
        bytes.append(suffix)
        let id = add(bytes)
        guard length > Self.unfencedBytesMax else { return id }
        bytes.truncate(to: 1)
        bytes.trim(toCapacity: 1)
        _ = add(bytes)
        return id
    }

    /// The bytes of a string, which may be a reference.
    func text(of string: Packed) -> Run {
        string.isReference ? self[string.page].items : string.body
    }

    /// The items of a leaf from `target` on, and the index of the first one in its container.
    func seek(_ target: Page.Target, in root: Page.ID) -> (items: Run, index: Int) {
        var (page, before) = (self[root], 0)
        while page.kind == .branch {
            let (index, skipped) = page.route(to: target.skipping(before))
            before += skipped
            page = self[page.link(index).page]
        }
        let (items, skipped) = page.items(from: target.skipping(before))
        return (items, before + skipped)
    }

    /// Adds a tree with the items of `leaf`, which may be of any size. Returns its root.
    mutating func add(tree leaf: Page) -> Page.ID {
        guard leaf.isOverfull else { return add(leaf.copy()) }
        let branch = split(leaf)
        defer { extendLifetime(branch) }
        return add(tree: Page(branch.readable))
    }

    /// Adds half-full pages with the items of one that is outside the store. Returns a branch with their links.
    private mutating func split(_ page: Page) -> ByteBuffer {
        var branch = ByteBuffer()
        branch.append(Page.Kind.branch.rawValue)
        var rest = page
        while !rest.items.isEmpty {
            let isLast = rest.items.byteCount <= Page.bytesMax && !rest.isOverfull
            let part =
                isLast ? rest : rest.prefix(items: Page.itemsMax / 2, bytes: Page.bytesMax / 2)
            part.link(as: add(part.copy())).append(to: &branch)
            rest.items.start = part.items.end
        }
        return branch
    }

    /// A copy of a leaf, to be changed and passed to `write`.
    struct Draft: ~Copyable {
        fileprivate let root: Page.ID
        fileprivate let leaf: Page.ID
        fileprivate let target: Page.Target
        /// Where the target's item begins.
        let offset: Int
        var bytes: ByteBuffer
    }

    /// The leaf that has `target`; the last one if that is beyond the end.
    func draft(_ target: Page.Target, in root: Page.ID) -> Draft {
        var (id, page, rest) = (root, self[root], target)
        while page.kind == .branch {
            let (index, skipped) = page.route(to: rest)
            (id, rest) = (page.link(index).page, rest.skipping(skipped))
            page = self[id]
        }
        let offset = 1 + (page.items(from: rest).items.start - page.items.start)
        return Draft(root: root, leaf: id, target: target, offset: offset, bytes: page.copy())
    }

    /// Stores a changed leaf. Its tree must not have changed since `draft`.
    mutating func write(_ draft: inout Draft, isCountChanged: Bool) {
        if !isCountChanged, draft.bytes.count <= Page.bytesMax {
            return update(draft.leaf, to: draft.bytes)
        }
        let leafKind = Page(draft.bytes.readable).kind
        var root = rewritten(draft.root, draft.target, &draft)
        while true {
            let page = Page(root.readable)
            if page.isOverfull {
                var branch = split(page)
                swap(&root, &branch)
            } else if page.kind == .branch, page.linkCount == 1 {
                let only = page.link(0).page
                root = self[only].copy()
                remove(only)
            } else {
                if page.items.isEmpty { root.overwrite(littleEndian: leafKind.rawValue, at: 0) }
                return update(draft.root, to: root)
            }
        }
    }

    /// Stores the changed pages below `id`, and returns its own new bytes, which may be empty or overfull.
    private mutating func rewritten(_ id: Page.ID, _ target: Page.Target, _ draft: inout Draft)
        -> ByteBuffer
    {
        guard id != draft.leaf else { return draft.bytes.take() }
        var branch = self[id].copy()
        let (index, skipped) = Page(branch.readable).route(to: target)
        let childID = Page(branch.readable).link(index).page
        let bytes = rewritten(childID, target.skipping(skipped), &draft)
        defer { extendLifetime(bytes) }
        let child = Page(bytes.readable)
        let start = 1 + index * Page.Link.byteCount
        if child.items.isEmpty || child.isOverfull {
            remove(childID)
            let links = split(child)
            branch.replace(
                start..<start + Page.Link.byteCount,
                with: links.readable.extracting(droppingFirst: 1))
        } else {
            update(childID, to: bytes)
            branch.overwrite(littleEndian: child.count, at: start + Page.Link.countOffset)
        }
        return branch
    }
}
