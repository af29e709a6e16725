/// Removed data that is not freed yet: whole databases after FLUSHALL, large collections, and what
/// an image had kept.
///
/// Freeing millions of heap blocks takes seconds, so the engine does it in slices. The unit of work
/// is one heap block: a key, a node of a tree, a segment of a table.
struct DropQueue: ~Copyable {
    /// A class, because arrays cannot hold noncopyable elements; accessed once per slice.
    private final class PendingDrop {
        var database: Database
        var position = Database.DrainPosition()

        init(_ database: consuming Database) { self.database = database }

        deinit {
            // Continue the draining: the tables' own deinit would not know how far it has come.
            while true {
                switch database.drain(position: &position) {
                case .item(let item): OpenItem(removed: item).destroy()
                case .structure: continue
                case .nothing: return
                }
            }
        }
    }

    /// What an image had kept, in the order of the keys; see `ImageState`.
    private final class Kept {
        var tree: RankedTree

        init(_ tree: consuming RankedTree) { self.tree = tree }

        func takeLast() -> OpenItem? {
            let rank = tree.count - 1
            let open = tree.withEntry(at: rank) { _, _, value in ImageState.item(value) }
            tree.remove(at: rank)
            return open
        }

        deinit { while tree.count > 0 { takeLast()?.destroy() } }
    }

    /// Trees with fewer elements are freed at once.
    private static let elementsMin = 64
    /// Smaller strings are freed at once.
    private static let stringBytesMin = 1 << 20

    private var databases: [PendingDrop] = []
    private var values: [OpenItem] = []
    private var kept: [Kept] = []
    /// Heap bytes of everything in the queue.
    private(set) var bytes = 0
    /// The sum of `OpenItem.Freed.residue` since it was last taken.
    private(set) var residue = 0

    init() {}

    deinit {
        for open in values { open.destroy() }
    }

    var isEmpty: Bool { databases.isEmpty && values.isEmpty && kept.isEmpty }

    /// Adds heap bytes that are in use because of something in the queue.
    mutating func charge(_ bytes: Int) { self.bytes += bytes }

    /// Corrects the account of trees that were, or will be, freed here while a copy that counts the same
    /// nodes lives on.
    mutating func discount(_ bytes: Int) {
        self.bytes -= bytes
        residue -= bytes
    }

    mutating func retire(_ database: consuming Database) {
        guard database.heapBytes != 0 else { return }
        bytes += database.heapBytes
        databases.append(PendingDrop(database))
    }

    /// Takes over what an image had kept; `bytes` covers the items and the tree.
    mutating func retire(kept tree: consuming RankedTree, bytes: Int) {
        self.bytes += bytes
        guard tree.count > 0 else { return }
        kept.append(Kept(tree))
    }

    /// Takes over an item that was removed from its table, and frees it at once if it is small.
    mutating func dispose(of open: OpenItem) {
        open.releaseReservation()
        bytes += open.item.heapBytes
        disposeCounted(open)
    }

    private mutating func disposeCounted(_ open: OpenItem) {
        if Self.isLarge(open.item) {
            values.append(open)
            return
        }
        var freed = OpenItem.Freed(budget: .max)
        free(open, &freed)
        settle(freed)
    }

    /// Whether the value is large enough to be freed in slices.
    static func isLarge(_ item: Item) -> Bool {
        switch item.form {
        // The speculative execution keeps the bytes of an editable string. A reference that lingered here would force a copy of them.
        case .buffer, .shared: item.heapBytes >= stringBytesMin && item.editableBytes == nil
        default: item.isTree && item.elementCount >= elementsMin
        }
    }

    /// Frees an item as far as the budget allows. Returns true when it is gone.
    @discardableResult
    private func free(_ open: OpenItem, _ freed: inout OpenItem.Freed) -> Bool {
        guard open.freeValue(&freed) else { return false }
        freed.bytes += open.item.blockBytes
        open.destroy()
        return true
    }

    private mutating func settle(_ freed: OpenItem.Freed) {
        bytes -= freed.bytes
        residue += freed.residue
    }

    /// Returns the residue so far and removes it from this queue's accounting.
    mutating func takeResidue() -> Int {
        let taken = residue
        residue = 0
        bytes -= taken
        return taken
    }

    /// Frees at most `budget` blocks. Returns whether any are left.
    mutating func reclaim(budget: Int) -> Bool {
        var rest = budget
        while rest > 0 {
            if let open = values.last {
                var freed = OpenItem.Freed(budget: rest)
                if free(open, &freed) { values.removeLast() }
                rest = freed.budget
                settle(freed)
            } else if let image = kept.last {
                rest -= 1
                guard image.tree.count > 0 else {
                    kept.removeLast()
                    continue
                }
                let before = image.tree.bytes
                let open = image.takeLast()
                bytes += image.tree.bytes - before
                if let open { disposeCounted(open) }
            } else if let remains = databases.last {
                rest -= 1
                drain(remains)
            } else {
                break
            }
        }
        return !isEmpty
    }

    private mutating func drain(_ remains: PendingDrop) {
        let before = remains.database.bytes
        let drained = remains.database.drain(position: &remains.position)
        bytes += remains.database.bytes - before
        switch drained {
        case .item(let item):
            disposeCounted(OpenItem(removed: item))
        case .structure:
            break
        case .nothing:
            let before = remains.database.heapBytes
            if remains.database.drainIndexes() {
                bytes += remains.database.heapBytes - before
            } else {
                bytes -=
                    remains.database.tablesBytes + remains.database.expiries.bytes
                    + remains.database.fieldExpiries.bytes
                databases.removeLast()
            }
        }
    }
}
