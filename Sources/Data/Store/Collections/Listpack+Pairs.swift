/// A small hash: a listpack of field, value, field, value.
extension Listpack {
    /// The offset of `field`; nil if it does not exist.
    func offset(ofField field: Span<UInt8>) -> Int? {
        var offset = 0
        while offset < byteCount {
            if holds(field, at: offset) { return offset }
            offset = self.offset(after: self.offset(after: offset))
        }
        return nil
    }

    /// Calls `body` with the value of `field`; nil if the field does not exist.
    func withValue<R>(ofField field: Span<UInt8>, _ body: (Span<UInt8>) -> R) -> R? {
        guard let offset = offset(ofField: field) else { return nil }
        return body(self[self.offset(after: offset)])
    }

    /// Replaces the value of `field`, or appends both. Returns true if the field is new.
    mutating func setValue(ofField field: Span<UInt8>, _ value: Span<UInt8>) -> Bool {
        if let offset = offset(ofField: field) {
            replace(at: self.offset(after: offset), with: value)
            return false
        }
        append(field)
        append(value)
        return true
    }

    /// Removes `field` and its value. Returns false if the field does not exist.
    mutating func remove(field: Span<UInt8>) -> Bool {
        guard let offset = offset(ofField: field) else { return false }
        let end = self.offset(after: self.offset(after: offset))
        remove(from: offset, upTo: end, entries: 2)
        return true
    }

    /// Calls `body` with all pairs in order, until it returns false.
    func forEachPair(_ body: (Span<UInt8>, Span<UInt8>) -> Bool) {
        var offset = 0
        while offset < byteCount {
            let second = self.offset(after: offset)
            if !body(self[offset], self[second]) { return }
            offset = self.offset(after: second)
        }
    }

    /// Calls `body` with the pair at `index`.
    func withPair<R>(at index: Int, _ body: (Span<UInt8>, Span<UInt8>) -> R) -> R {
        let offset = offset(ofEntry: index * 2)
        return body(self[offset], self[self.offset(after: offset)])
    }
}
