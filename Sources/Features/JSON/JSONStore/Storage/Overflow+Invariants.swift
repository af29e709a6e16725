internal import Bytes
internal import Store

extension Overflow {
    /// What can be reached from the root.
    private struct Census {
        var pages = Set<Page.ID>()
        var bytes = 0
        var members = 0
    }

    /// O(n), for tests and the simulator.
    func checkInvariants(root: Packed) {
        pages.tree.checkInvariants()
        index.tree.checkInvariants()
        var census = Census()
        check(root, depth: 0, &census)
        invariant(census.pages.count == pages.tree.count, "a page is unreachable")
        invariant(census.bytes == pages.byteCount, "the pages' bytes are wrong")
        invariant(census.members == index.tree.count, "a removed member is still indexed")
    }

    private func check(_ value: Packed, depth: Int, _ census: inout Census) {
        invariant(value.byteCount <= Self.packedBytesMax, "a packed value is too large")
        invariant(!value.isContainer || depth < JSONLimits.depthMax, "a document is too deep")
        if value.isReference {
            check(page: value.page, of: value, depth: depth, &census)
        } else if value.isContainer {
            for child in value.body { check(child, depth: depth + 1, &census) }
        }
    }

    private func check(page id: Page.ID, of owner: Packed, depth: Int, _ census: inout Census) {
        let page = pages[id]
        let bytes = page.copy()
        invariant(Page.isValid(bytes.readable), "a page is malformed")
        invariant(id < pages.nextID && census.pages.insert(id).inserted, "a page is used twice")
        invariant(page.kind == .branch || page.kind == Page.Kind(owner.shape), "a page's kind")
        census.bytes += bytes.count
        switch page.kind {
        case .string:
            guard page.items.byteCount > PageStore.unfencedBytesMax else { return }
            check(page: id + 1, of: owner, depth: depth, &census)
        case .branch:
            for link in (0..<page.linkCount).map({ page.link($0) }) {
                invariant(link.count == pages[link.page].count, "a link's count is wrong")
                check(page: link.page, of: owner, depth: depth, &census)
            }
        case .elements, .members:
            for value in page.items { check(value, depth: depth + 1, &census) }
            var rest = page.items
            while page.kind == .members, let item = rest.next() {
                let name = pages.text(of: item.next)
                invariant(member(name.bytes, in: owner.page) == item, "a member is not found")
                census.members += 1
                rest.skip(2)
            }
        }
    }
}
