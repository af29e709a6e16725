internal import Bytes
internal import CDocuments

/// A compiled regular expression. As in RedisJSON, an invalid one matches nothing.
@safe final class PathPattern {
    static let bytesMax = 1024
    /// For the program and the states that RE2 caches, in bytes.
    private static let memoryMax = 256 << 10

    let text: [UInt8]
    private let compiled: OpaquePointer

    /// Nil if the program would be too large.
    init?(_ text: [UInt8]) {
        guard let compiled = unsafe skein_pattern_compile(text, text.count, Self.memoryMax) else {
            return nil
        }
        self.text = text
        unsafe self.compiled = compiled
    }

    deinit { unsafe skein_pattern_free(compiled) }

    var instructionCount: Int { unsafe skein_pattern_size(compiled) }

    func occurs(in subject: Span<UInt8>) -> Bool {
        unsafe subject.withUnsafeBufferPointer {
            unsafe skein_pattern_search(compiled, $0.baseAddress, $0.count)
        }
    }
}

extension PathBudget {
    private static let patternsMax = 16

    /// Whether part of `subject` matches. A search cannot be interrupted, so it is charged in
    /// advance for the worst case, in which every instruction runs for every byte.
    mutating func search(_ subject: Span<UInt8>, for text: Span<UInt8>) throws(PathError) -> Bool {
        let pattern = try compile(text)
        try spend(4 + (subject.count + 1) * pattern.instructionCount / 2)
        return pattern.occurs(in: subject)
    }

    private mutating func compile(_ text: Span<UInt8>) throws(PathError) -> PathPattern {
        guard text.count <= PathPattern.bytesMax else { throw .patternTooLarge }
        for pattern in patterns {
            try spend(bytes: text.count)
            let known = pattern.text
            if text.hasSameBytes(as: known.span) { return pattern }
        }
        // A few bytes can name a Unicode class with hundreds of ranges.
        try spend(2048 * (text.count + 1))
        guard let pattern = PathPattern(text.copied) else { throw .patternTooLarge }
        // Compiling optional repetitions, such as a{0,999}, takes quadratic time.
        let size = pattern.instructionCount
        try spend(32 * size + size * size / 16)
        if patterns.count == Self.patternsMax { patterns.removeFirst() }
        patterns.append(pattern)
        return pattern
    }
}
