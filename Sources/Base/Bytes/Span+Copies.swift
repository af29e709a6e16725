extension Span<UInt8> {
    /// A copy, for cold paths.
    public var copied: [UInt8] {
        unsafe withUnsafeBufferPointer { unsafe [UInt8]($0) }
    }

    /// The bytes as text, for cold paths.
    public var text: String { String(decoding: copied, as: UTF8.self) }
}

extension Span<UInt8> {
    public func hasSameBytes(as other: Span<UInt8>) -> Bool {
        guard count == other.count else { return false }
        for at in 0..<count where self[at] != other[at] { return false }
        return true
    }

    public func begins(with prefix: Span<UInt8>) -> Bool {
        extracting(first: prefix.count).hasSameBytes(as: prefix)
    }

    /// The bytes before the first zero. Where Redis uses C's functions for texts, it sees no more.
    @inlinable
    public var beforeZero: Span<UInt8> {
        @_lifetime(copy self)
        get {
            var end = 0
            while end < count, self[end] != 0 { end += 1 }
            return extracting(0..<end)
        }
    }
}
