internal import Bytes
internal import Commands
internal import RESP
internal import Slots
internal import Store

/// SORT and SORT_RO.
enum Sorting {
    static let commands: [CommandSpec] = [
        CommandSpec(
            "sort", arity: -2, [.write, .denyoom, .movablekeys],
            [.set, .sortedset, .list, .dangerous],
            keys: .three(.at(1, [.ro, .access]), .ofSortPatterns, .ofSortStore), crossGroup: .sort,
            sort
        ).with([.charged, .unbounded]),
        CommandSpec(
            "sort_ro", arity: -2, [.readonly, .movablekeys], [.set, .sortedset, .list, .dangerous],
            keys: .two(.at(1, [.ro, .access]), .ofSortPatterns), crossGroup: .sort, sortReadOnly
        ).with(.unbounded),
    ]

    /// Bytes of other keys' values that a SORT may copy to compare or store them.
    fileprivate static let copiedBytesMax = 256 << 20
    fileprivate static let tooLong: StaticString =
        "ERR The values that SORT would copy take more than 256 MB"

    static func sort(_ context: inout CommandContext, _ request: borrowing Request) {
        sort(&context, request, mayStore: true)
    }

    static func sortReadOnly(_ context: inout CommandContext, _ request: borrowing Request) {
        sort(&context, request, mayStore: false)
    }

    private static func sort(
        _ context: inout CommandContext, _ request: borrowing Request, mayStore: Bool
    ) {
        guard var options = SortOptions(&context, request, mayStore: mayStore),
            var elements = context.sortedElements(request[1], &options)
        else { return }
        if !options.keepsOrder {
            guard context.weigh(&elements, options) else { return }
            elements.sort(options)
        }
        let range = options.range(of: elements.count)
        let patterns = options.patterns
        let count = range.count * max(1, patterns.count)
        guard let store = options.store else {
            // The reply has its own limit.
            var headroom = Int.max
            context.reply.array(count)
            for index in range where !context.reply.isCut {
                if patterns.isEmpty { context.reply.bulk(elements[index]) }
                for pattern in patterns {
                    if let value = context.value(of: pattern, elements[index], &headroom) {
                        context.reply.bulk(value.span)
                    } else {
                        context.reply.null()
                    }
                }
            }
            return
        }
        let list = ListValue()
        var headroom = context.sortBytesMax
        for index in range {
            if patterns.isEmpty { list.pushLast(elements[index]) }
            for pattern in patterns {
                let value = context.value(of: pattern, elements[index], &headroom) ?? []
                if pattern.isElement { headroom -= value.count }
                guard headroom >= 0 else {
                    return context.refuseLongSort()
                }
                list.pushLast(value.span)
            }
        }
        context.store(list, count: count, at: request[store], .list, "sortstore")
    }
}

/// The options of SORT, parsed with Redis's precedence of errors.
struct SortOptions {
    private(set) var isDescending = false
    private(set) var isText = false
    /// The pattern after BY.
    private(set) var weight: SortPattern?
    /// The patterns after GET.
    private(set) var patterns: [SortPattern] = []
    /// The position of the key after STORE.
    private(set) var store: Int?
    /// BY with a pattern without `*`: the elements stay in the order of the collection.
    private(set) var keepsOrder = false
    private var offset: Int64 = 0
    /// A negative number means no limit.
    private var limit: Int64 = -1

    /// Writes the error reply and returns nil for invalid options.
    init?(_ context: inout CommandContext, _ request: borrowing Request, mayStore: Bool) {
        var position = 2
        while position < request.count {
            let values = request.count - position - 1
            if request.matches(position, "asc") {
                isDescending = false
            } else if request.matches(position, "desc") {
                isDescending = true
            } else if request.matches(position, "alpha") {
                isText = true
            } else if values >= 2, request.matches(position, "limit") {
                guard let offset = context.integer(request, position + 1),
                    let limit = context.integer(request, position + 2)
                else { return nil }
                (self.offset, self.limit) = (offset, limit)
                position += 2
            } else if mayStore, values >= 1, request.matches(position, "store") {
                position += 1
                store = position
            } else if values >= 1, request.matches(position, "by") {
                position += 1
                let pattern = SortPattern(request[position])
                // As in Redis, a later BY with a star does not undo an earlier one without.
                if pattern.star == nil { keepsOrder = true }
                guard context.mayLookUp(pattern, "BY") else { return nil }
                weight = pattern
            } else if values >= 1, request.matches(position, "get") {
                position += 1
                let pattern = SortPattern(request[position])
                guard context.mayLookUp(pattern, "GET") else { return nil }
                patterns.append(pattern)
            } else {
                context.reply.error(ErrorText.syntax)
                return nil
            }
            position += 1
        }
    }

    /// A set has no order to keep, and neither a stored list nor a script may depend on its encoding.
    mutating func orderSet(isInScript: Bool) {
        guard keepsOrder, store != nil || isInScript else { return }
        keepsOrder = false
        isText = true
        weight = nil
    }

    /// The part of `count` elements that LIMIT selects.
    func range(of count: Int) -> Range<Int> {
        let start = Int(min(max(offset, 0), Int64(count)))
        let length = limit < 0 ? count : Int(min(limit, Int64(count)))
        return start..<min(start + length, count)
    }
}

extension CommandContext {
    /// Whether this group has all keys of a pattern. If not, writes the error reply.
    fileprivate mutating func mayLookUp(_ pattern: SortPattern, _ option: StaticString) -> Bool {
        if pattern.star == nil || keyspace.ranges == [.all] { return true }
        if let slot = pattern.slot, keyspace.ranges.contains(where: { $0.contains(slot) }) {
            return true
        }
        reply.error(
            "ERR ", CommandName.bytes(option),
            " option of SORT denied in cluster mode when keys formed by the pattern may be in different slots."
        )
        return false
    }

    /// The value of the key or field that a pattern names for an element, if there is one.
    ///
    /// Removes no dead key, because a reply that is cut ends the search earlier on some replicas.
    ///
    /// - Parameter headroom: bytes that may still be copied. When it is negative, the value was left out.
    fileprivate mutating func value(
        of pattern: SortPattern, _ element: Span<UInt8>, _ headroom: inout Int
    ) -> [UInt8]? {
        if pattern.isElement { return element.copied }
        defer { keyspace.dropTransientValues() }
        guard let key = pattern.key(for: element),
            let handle = keyspace.locate(key.span, in: database), isAlive(handle)
        else { return nil }
        if let field = pattern.field {
            guard keyspace.kind(of: handle) == .hash else { return nil }
            var left = headroom
            let value: [UInt8]?? = keyspace.hash(handle).withValue(of: field.span) {
                left -= $0.count
                return left < 0 ? nil : $0.copied
            }
            headroom = left
            return value ?? nil
        }
        guard keyspace.kind(of: handle) == .string else { return nil }
        headroom -= keyspace.string(handle).count
        return headroom < 0 ? nil : keyspace.copyString(handle)
    }

    /// The elements of a list, set or sorted set in its own order, reversed if `options` keep that
    /// order and are descending. Writes the error reply and returns nil for another type.
    fileprivate mutating func sortedElements(
        _ key: Span<UInt8>, _ options: inout SortOptions
    ) -> SortElements? {
        var elements = SortElements()
        guard let handle = find(key) else { return elements }
        let kind = keyspace.kind(of: handle)
        guard kind == .list || kind == .set || kind == .sortedSet else {
            return refuse(ErrorText.wrongType)
        }
        // Each element may cost a lookup for BY and for each GET.
        let lookups =
            1 + options.patterns.count + (options.weight == nil ? 0 : 1)
            + (options.keepsOrder ? 0 : Self.sortingEffort)
        guard mayLookAt(keyspace.copyingEffort(handle) * lookups) else { return nil }
        func add(_ element: Span<UInt8>) -> Bool {
            elements.append(element)
            return true
        }
        switch kind {
        case .list: keyspace.list(handle).forEach(add)
        case .set:
            options.orderSet(isInScript: isInScript)
            keyspace.set(handle).forEach(add)
        default:
            let set = keyspace.sortedSet(handle)
            set.forEach(in: 0..<set.count) { member, _ in add(member) }
        }
        if options.keepsOrder, options.isDescending, kind != .set { elements.reverse() }
        return elements
    }

    /// How much more than a lookup it takes to sort an element among millions.
    private static let sortingEffort = 7

    /// Bytes of values that a SORT may copy now.
    fileprivate var sortBytesMax: Int { min(Sorting.copiedBytesMax, scratchBytesMax) }

    fileprivate mutating func refuseLongSort() {
        guard sortBytesMax == Sorting.copiedBytesMax else { return refuseAllocation() }
        reply.error(Sorting.tooLong)
    }

    /// Finds out by what each element is sorted. If that is impossible, writes the error reply and returns false.
    fileprivate mutating func weigh(_ elements: inout SortElements, _ options: SortOptions) -> Bool
    {
        var isNumeric = true
        var headroom = sortBytesMax
        for index in 0..<elements.count {
            let weight: [UInt8]?
            if let pattern = options.weight {
                weight = value(of: pattern, elements[index], &headroom)
                guard headroom >= 0 else {
                    refuseLongSort()
                    return false
                }
            } else {
                weight = options.isText ? nil : elements[index].copied
            }
            guard let weight else { continue }
            if options.isText {
                elements.setText(weight, at: index)
            } else if let number = FloatText.parseSortKey(weight.span) {
                elements.setNumber(number, at: index)
            } else {
                isNumeric = false
            }
        }
        if !isNumeric { reply.error("ERR One or more scores can't be converted into double") }
        return isNumeric
    }
}
