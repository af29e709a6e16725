/// What the deletion of an entry does about consumer groups, as in Redis 8.2.
public enum StreamReferences: Sendable {
    /// KEEPREF: the entry stays pending where it is.
    case keep
    /// DELREF: it is pending in no group afterwards.
    case delete
    /// ACKED: it is deleted only if every group has read and acknowledged it.
    case acknowledged
}

// Trimming with DELREF and ACKED. Under ACKED every XADD passes over all entries that are still pending, so the work is done
// block by block, with one search among each group's pending entries.
extension StreamTrees {
    /// What a search or a change in a tree costs, in entries read.
    private static let treeEffort = 8

    /// Removes entries from the front. As in Redis, it ends with the first block that is not to go as a whole, also if entries
    /// before it had to stay, and `~` only sets the limit.
    ///
    /// - Parameters:
    ///   - limit: end before the block with which more entries could be removed; 0 for no limit.
    ///   - effort: how many entries it may still look at. It leaves the rest to the next trimming.
    ///   - ids: unless nil, gets those of the entries and of the empty blocks removed.
    /// - Returns: the number of entries removed.
    mutating func trim(
        _ trimming: StreamTrimming, _ references: StreamReferences, limit: Int, effort: inout Int,
        noting ids: inout [StreamID]?
    ) -> Int {
        var groups: [StreamGroup] = []
        forEachGroup { _, group in
            groups.append(group)
            return true
        }
        effort -= groups.count
        // No later entry has been read by all groups.
        let lastRead = references == .acknowledged ? groups.map(\.lastID).min() ?? .max : .max
        let before = head.count
        var rank = 0
        while rank < blocks.count, effort > 0 {
            if case .length(let length) = trimming, head.count <= length { break }
            let (first, last, count, deleted) = blocks.withEntry(at: rank) {
                milliseconds, key, bytes in
                let block = StreamBlock(bytes, Self.blockID(milliseconds, key))
                return (block.id, block.lastID, block.count, block.deleted)
            }
            if first > lastRead || limit > 0 && before - head.count + count > limit { break }
            let isWhole = trimming.removesWhole(count, upTo: last, of: head.count)
            effort -= Self.treeEffort * (1 + groups.count)
            let isHeld =
                references == .acknowledged && deleted == 0
                && groups.contains { pendingCount(from: first, through: last, in: $0) == count }
            let blockCount = blocks.count
            if count == 0, isWhole {
                blocks.remove(at: rank)
                ids?.append(first)
            } else if !isHeld {
                effort -= count + deleted
                trimBlock(
                    rank, trimming, references, groups, through: lastRead, effort: &effort,
                    noting: &ids)
            }
            if !isWhole { break }
            if blocks.count == blockCount { rank += 1 }
        }
        if head.count < before { head.firstID = edge(last: false) ?? .zero }
        return before - head.count
    }

    private mutating func trimBlock(
        _ rank: Int, _ trimming: StreamTrimming, _ references: StreamReferences,
        _ groups: [StreamGroup], through last: StreamID, effort: inout Int,
        noting ids: inout [StreamID]?
    ) {
        var places = entries(inBlock: rank, through: last)
        if references == .acknowledged {
            for group in groups {
                let held = pending(among: places, in: group, effort: &effort)
                for index in held { places[index].offset = -1 }
                if !held.isEmpty { places.removeAll { $0.offset < 0 } }
            }
        }
        switch trimming {
        case .length(let length): places = Array(places.prefix(head.count - length))
        case .from(let kept): places.removeAll { $0.id >= kept }
        }
        if references == .delete {
            for group in groups {
                for index in pending(among: places, in: group, effort: &effort) {
                    _ = removePending(places[index].id, in: group)
                    effort -= 2 * Self.treeEffort
                }
            }
        }
        ids?.append(contentsOf: places.map(\.id))
        remove(places, inBlock: rank)
    }

    /// The indices of the entries that are pending in a group.
    private func pending(among places: [Place], in group: StreamGroup, effort: inout Int) -> [Int] {
        guard let first = places.first?.id, let last = places.last?.id else { return [] }
        var indices: [Int] = []
        var index = 0
        var seen = 0
        forEachPending(from: first, through: last, in: group) { entry in
            while places[index].id < entry.id { index += 1 }
            if places[index].id == entry.id { indices.append(index) }
            seen += 1
            return true
        }
        effort -= seen
        return indices
    }
}

extension StreamTrimming {
    /// Whether a block of `count` entries that ends with `last` is to go as a whole, from a stream of `total` entries.
    func removesWhole(_ count: Int, upTo last: StreamID, of total: Int) -> Bool {
        switch self {
        case .length(let length): total - count >= length
        case .from(let id): last < id
        }
    }
}
