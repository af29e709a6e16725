internal import Bytes

/// A database's share in the index of names that it had before a split.
///
/// The index is ordered by name and not by slot, so it cannot be cut. Instead both parts keep it unchanged, begin new ones,
/// and move their own names over in slices (`Database.adoptNames`). Meanwhile a key's name is in the new index, or in the
/// rest of an inherited one, or in both. An inherited one also has names of keys that are gone or in the other part.
///
/// Rejected: an index for each block of slots. A split would only move pointers, but every listing would merge 128 indexes.
struct InheritedNames {
    private final class Shared {
        var index: NameIndex
        init(_ index: consuming NameIndex) { self.index = index }
    }

    private var shared: Shared
    /// The first name that has not been looked at; nil when there is none.
    private var next: [UInt8]? = []
    /// The heap bytes that count for this share.
    private(set) var bytes: Int

    init(_ index: consuming NameIndex) {
        bytes = index.bytes
        shared = Shared(index)
    }

    /// Returns a share for the other part of a split.
    mutating func divide() -> InheritedNames {
        bytes /= 2
        return self
    }

    /// Calls `body` with the next names, and counts each against the budget.
    mutating func takeNext(budget: inout Int, _ body: (Span<UInt8>) -> Void) {
        guard let start = next else { return }
        var rest: [UInt8]?
        shared.index.visit(from: start.span) {
            guard budget > 0 else {
                rest = $0.copied
                return false
            }
            budget -= 1 + $0.count / 256
            body($0)
            return true
        }
        next = rest
    }

    /// Gives up the names, and frees one node if nobody else needs them. False when the share can be dropped.
    mutating func freeNode() -> Bool {
        next = nil
        return isKnownUniquelyReferenced(&shared) && shared.index.freeNode()
    }

    func contains(_ name: Span<UInt8>) -> Bool {
        guard let next else { return false }
        return ContentOrder.compare(name, next.span) != .before && shared.index.contains(name)
    }

    /// Like `NameIndex.visit`, for the names that have not been looked at.
    func visit(
        from start: Span<UInt8>, before end: Span<UInt8>, descending: Bool,
        _ body: (Span<UInt8>) -> Bool
    ) {
        guard let next else { return }
        let first = ContentOrder.compare(start, next.span) == .before ? next : start.copied
        shared.index.visit(from: first.span, before: end, descending: descending, body)
    }
}

extension Database {
    /// Names that are read from each index before they are merged.
    private static let mergedAtOnce = 64

    /// See `Keyspace.visitNames`.
    func visitNames(
        from start: Span<UInt8>, before end: Span<UInt8>, descending: Bool,
        _ body: (Span<UInt8>) -> Bool
    ) {
        guard !inheritedNames.isEmpty else {
            return names.visit(from: start, before: end, descending: descending, body)
        }
        var (start, end) = (start.copied, end.copied)
        while true {
            let next = nextNames(from: start.span, before: end.span, descending: descending)
            for name in next where !body(name.span) { return }
            // As an end, the empty name would mean all.
            guard let last = next.last, !descending || !last.isEmpty else { return }
            if descending { end = last } else { start = last + [0] }
        }
    }

    /// The first few names of all indexes together.
    private func nextNames(from start: Span<UInt8>, before end: Span<UInt8>, descending: Bool)
        -> [[UInt8]]
    {
        var found: [[UInt8]] = []
        var limit = Self.mergedAtOnce
        func collect(_ name: Span<UInt8>) -> Bool {
            found.append(name.copied)
            return found.count < limit
        }
        names.visit(from: start, before: end, descending: descending, collect)
        for inherited in inheritedNames {
            limit = found.count + Self.mergedAtOnce
            inherited.visit(from: start, before: end, descending: descending, collect)
        }
        found.sort {
            descending ? $1.lexicographicallyPrecedes($0) : $0.lexicographicallyPrecedes($1)
        }
        var distinct: [[UInt8]] = []
        for name in found.prefix(Self.mergedAtOnce) where name != distinct.last {
            distinct.append(name)
        }
        return distinct
    }
}
