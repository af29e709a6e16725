internal import Bytes
internal import Store

/// Elements on their way through SORT, with the numbers or texts by which they are sorted.
struct SortElements {
    private struct Entry {
        var element: Range<Int>
        /// The text after BY; nil if there is none.
        var text: Range<Int>?
        /// Elements without a number count as 0.
        var number = 0.0
        /// Keeps elements in their old order when nothing else distinguishes them.
        var index: Int
    }

    /// The bytes of all elements and texts: an array for each would take much longer.
    private var bytes: [UInt8] = []
    private var entries: [Entry] = []

    var count: Int { entries.count }

    subscript(index: Int) -> Span<UInt8> {
        @_lifetime(borrow self)
        get { bytes.span.extracting(entries[index].element) }
    }

    mutating func append(_ element: Span<UInt8>) {
        entries.append(Entry(element: add(element), index: entries.count))
    }

    mutating func setText(_ text: [UInt8], at index: Int) { entries[index].text = add(text.span) }

    mutating func setNumber(_ number: Double, at index: Int) { entries[index].number = number }

    private mutating func add(_ text: Span<UInt8>) -> Range<Int> {
        let start = bytes.count
        unsafe text.withUnsafeBufferPointer { unsafe bytes.append(contentsOf: $0) }
        return start..<bytes.count
    }

    mutating func reverse() { entries.reverse() }

    mutating func sort(_ options: SortOptions) {
        // Redis compares texts for a client as C strings, and those for a stored list in full.
        let isWhole = options.store != nil
        let hasTexts = options.weight != nil
        let bytes = bytes
        func isBefore(_ one: Range<Int>, _ other: Range<Int>, whole: Bool) -> Bool? {
            var (one, other) = (bytes.span.extracting(one), bytes.span.extracting(other))
            if !whole {
                (one, other) = (one.beforeZero, other.beforeZero)
            }
            switch ContentOrder.compare(one, other) {
            case .before: return true
            case .equal: return nil
            case .after: return false
            }
        }
        func ascends(_ one: Entry, _ other: Entry) -> Bool? {
            guard options.isText else {
                if one.number != other.number { return one.number < other.number }
                return isBefore(one.element, other.element, whole: true)
            }
            guard hasTexts else { return isBefore(one.element, other.element, whole: isWhole) }
            guard let text = one.text, let otherText = other.text else {
                return one.text == nil && other.text == nil ? nil : one.text == nil
            }
            return isBefore(text, otherText, whole: isWhole)
        }
        entries.sort { one, other in
            guard let ascends = ascends(one, other) else { return one.index < other.index }
            return ascends != options.isDescending
        }
    }
}
