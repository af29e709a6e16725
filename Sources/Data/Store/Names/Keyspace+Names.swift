internal import Bytes
internal import Slots

/// Reading keys by the order of their names (`NameIndex`). Dead ones are included.
extension Keyspace {
    /// Whether there is an index of the names. Without it, there are no names to visit.
    public var isOrdered: Bool { core.state.databases[0].isOrdered }

    /// Calls `body` with the names from `start` on and before `end`, ascending or descending, until
    /// it returns false. If `end` is empty, the last name is the end. `body` must not change the
    /// keyspace. For a short time after a split, some of the names have no key here (`InheritedNames`).
    public func visitNames(
        _ database: Int, from start: Span<UInt8>, before end: Span<UInt8>,
        descending: Bool = false, _ body: (Span<UInt8>) -> Bool
    ) {
        checkDatabase(database)
        invariant(isOrdered, "no index of names")
        core.state.databases[database].visitNames(
            from: start, before: end, descending: descending, body)
    }

    /// What one step of a scan by names may look at: some milliseconds of work.
    private static let scannedNamesMax = 20_000
    private static let scannedBytesMax = 1 << 20

    /// One step of a scan of the keys that begin with `prefix`, by the index of names: visits those
    /// in the next slots, about `count` of them, and returns the cursor behind those slots.
    ///
    /// Each step reads all names with the prefix. So this returns nil, and the caller scans all keys,
    /// if there are too many for `steps` steps. It does so, too, if the cursor is within a slot, if
    /// one slot has most of the names, or without a whole index. Either kind of step may follow the other,
    /// because both visit whole slots.
    public func scan(
        from cursor: ScanCursor, in database: Int, prefix: Span<UInt8>, atLeast count: Int,
        steps: Int, _ body: (KeyHandle) -> Void
    ) -> ScanCursor? {
        guard isOrdered, !prefix.isEmpty, cursor.position == 0,
            core.state.databases[database].inheritedNames.isEmpty,
            let range = ranges.first(where: { Int($0.last.raw) >= cursor.slot })
        else { return nil }
        let most = count.multipliedReportingOverflow(by: steps)
        let names = core.state.databases[database].names.estimate(
            prefix, atMost: most.overflow ? .max : most.partialValue)
        guard let names else { return nil }
        let start = max(cursor.slot, Int(range.first.raw))
        let end = min(start + range.count / (names / count + 1) + 1, Int(range.last.raw) + 1)
        var found: [KeyHandle] = []
        // The estimate may be far too low.
        var (namesLeft, bytesLeft) = (Self.scannedNamesMax, Self.scannedBytesMax)
        visitNames(database, from: prefix, before: Span()) {
            guard $0.begins(with: prefix), found.count / 2 <= count else { return false }
            namesLeft -= 1
            bytesLeft -= $0.count
            guard namesLeft > 0, bytesLeft > 0 else { return false }
            guard start..<end ~= Int(HashSlot.of(key: $0).raw) else { return true }
            guard let handle = locate($0, in: database) else {
                invariantFailed("a name without its key")
            }
            found.append(handle)
            return true
        }
        guard found.count / 2 <= count, namesLeft > 0, bytesLeft > 0 else { return nil }
        for handle in found { body(handle) }
        return end >= HashSlot.count ? .start : ScanCursor(slot: end)
    }
}

extension Span<UInt8> {
    fileprivate func begins(with prefix: Span<UInt8>) -> Bool {
        count >= prefix.count
            && ContentOrder.compare(extracting(first: prefix.count), prefix) == .equal
    }
}
