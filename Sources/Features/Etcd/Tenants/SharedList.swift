internal import Bytes

/// A list whose copies share all nodes that neither has changed: a counted B+tree with path copying. Copying is O(1);
/// access, insertion and removal by rank are O(log n). Callers keep it sorted, and search with `partitionPoint`.
///
/// `RankedTree` holds only bytes. The elements here are references, because several indexes share a `Version`, and its
/// last owner must release its cold value.
///
/// Invariant: no node but the root is empty, and all leaves are at the same depth.
struct SharedList<Element> {
    /// A leaf has elements, a branch has children. The arrays copy themselves on write.
    private struct Node {
        var elements: [Element] = []
        var children: [Node] = []
        var count = 0

        static var widthMax: Int { 48 }
        var width: Int { elements.count + children.count }
        var first: Element { children.isEmpty ? elements[0] : children[0].first }

        /// The child with a rank, and the rank within it. `count` is the end of the last child.
        func locate(_ rank: Int) -> (child: Int, rank: Int) {
            var rank = rank
            var child = 0
            while child < children.count - 1, rank >= children[child].count {
                rank -= children[child].count
                child += 1
            }
            return (child, rank)
        }

        func partitionPoint(_ belongsAfter: (Element) -> Bool) -> Int {
            if children.isEmpty { return elements.partitionPoint(belongsAfter) }
            let child = (1..<children.count).partitionPoint { belongsAfter(children[$0].first) } - 1
            var rank = children[child].partitionPoint(belongsAfter)
            for earlier in 0..<child { rank += children[earlier].count }
            return rank
        }

        subscript(rank: Int) -> Element {
            if children.isEmpty { return elements[rank] }
            let place = locate(rank)
            return children[place.child][place.rank]
        }

        mutating func replace(at rank: Int, with element: Element) {
            if children.isEmpty { return elements[rank] = element }
            let place = locate(rank)
            children[place.child].replace(at: place.rank, with: element)
        }

        func visit(from rank: Int, _ body: (Element) -> Bool) -> Bool {
            if children.isEmpty { return elements[rank...].allSatisfy(body) }
            let place = locate(rank)
            return (place.child..<children.count).allSatisfy {
                children[$0].visit(from: $0 == place.child ? place.rank : 0, body)
            }
        }

        /// Returns the upper half if the node has split.
        mutating func insert(_ element: Element, at rank: Int) -> Node? {
            count += 1
            if children.isEmpty {
                elements.insert(element, at: rank)
            } else {
                let place = locate(rank)
                guard let upper = children[place.child].insert(element, at: place.rank) else {
                    return nil
                }
                children.insert(upper, at: place.child + 1)
            }
            guard width > Self.widthMax else { return nil }
            let kept = width / 2
            var upper = Node(
                elements: Array(elements.dropFirst(kept)), children: Array(children.dropFirst(kept))
            )
            upper.count = upper.children.reduce(upper.elements.count) { $0 + $1.count }
            elements = Array(elements.prefix(kept))
            children = Array(children.prefix(kept))
            count -= upper.count
            return upper
        }

        mutating func remove(at rank: Int) -> Element {
            count -= 1
            if children.isEmpty { return elements.remove(at: rank) }
            let place = locate(rank)
            let removed = children[place.child].remove(at: place.rank)
            let left = max(0, place.child - 1)
            if children[place.child].count == 0 {
                children.remove(at: place.child)
            } else if children.count > 1,
                children[left].width + children[left + 1].width <= Self.widthMax * 3 / 4
            {
                let right = children.remove(at: left + 1)
                children[left].elements += right.elements
                children[left].children += right.children
                children[left].count += right.count
            }
            return removed
        }
    }

    private var root = Node()

    var count: Int { root.count }
    var isEmpty: Bool { root.count == 0 }
    var first: Element? { self[0] }

    /// The rank of the first element that belongs after the point; `count` if there is none.
    func partitionPoint(_ belongsAfter: (Element) -> Bool) -> Int {
        root.partitionPoint(belongsAfter)
    }

    /// Nil outside of the list.
    subscript(rank: Int) -> Element? { rank >= 0 && rank < count ? root[rank] : nil }

    /// Calls `body` with the elements in `ranks`, until it returns false.
    func visit(_ ranks: Range<Int>, _ body: (Element) -> Bool) {
        invariant(ranks.lowerBound >= 0 && ranks.upperBound <= count, "ranks out of range")
        var left = ranks.count
        guard left > 0 else { return }
        _ = root.visit(from: ranks.lowerBound) {
            left -= 1
            return body($0) && left > 0
        }
    }

    func elements(_ ranks: Range<Int>) -> [Element] {
        var found: [Element] = []
        visit(ranks) {
            found.append($0)
            return true
        }
        return found
    }

    mutating func replace(at rank: Int, with element: Element) {
        invariant(rank >= 0 && rank < count, "rank out of range")
        root.replace(at: rank, with: element)
    }

    mutating func insert(_ element: Element, at rank: Int) {
        invariant(rank >= 0 && rank <= count, "rank out of range")
        guard let upper = root.insert(element, at: rank) else { return }
        root = Node(children: [root, upper], count: root.count + upper.count)
    }

    @discardableResult
    mutating func remove(at rank: Int) -> Element {
        invariant(rank >= 0 && rank < count, "rank out of range")
        let removed = root.remove(at: rank)
        while root.children.count == 1 { root = root.children[0] }
        return removed
    }
}
