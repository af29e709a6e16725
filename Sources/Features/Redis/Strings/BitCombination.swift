internal import Bytes
internal import RESP

/// Computes the result of BITOP from one source at a time, so that cold sources need not be in memory together.
/// Shorter sources count as padded with zeros.
struct BitCombination: ~Copyable {
    enum Operation: CaseIterable {
        case and, or, xor, not
        /// The bits of the first source that no other has; of others that the first lacks; of the first and some other.
        case diff, diff1, andOr
        /// The bits that exactly one source has.
        case one

        private static let all = allCases

        init?(_ request: borrowing Request, _ position: Int) {
            for operation in Self.all where request.matches(position, operation.name) {
                self = operation
                return
            }
            return nil
        }

        var name: StaticString {
            switch self {
            case .and: "AND"
            case .or: "OR"
            case .xor: "XOR"
            case .not: "NOT"
            case .diff: "DIFF"
            case .diff1: "DIFF1"
            case .andOr: "ANDOR"
            case .one: "ONE"
            }
        }

        /// Whether it combines the first source with the union of the others.
        var setsFirstApart: Bool { self == .diff || self == .diff1 || self == .andOr }

        /// How many buffers of the result's size it needs.
        var buffers: Int { self == .one ? 3 : setsFirstApart ? 2 : 1 }
    }

    private let operation: Operation
    private var isEmpty = true
    /// For ONE, the bits seen at least once.
    private var result = ByteBuffer()
    /// The union of the sources after the first. For ONE, the bits seen at least twice.
    private var others = ByteBuffer()

    init(_ operation: Operation) { self.operation = operation }

    /// The bytes of the longest source so far.
    var count: Int { max(result.count, others.count) }

    mutating func add(_ source: Span<UInt8>) {
        guard !isEmpty else {
            isEmpty = false
            return result.append(source)
        }
        switch operation {
        case .not: invariantFailed("BITOP NOT with a second source")
        case .and: Bits.combine(&result, .and, source)
        case .or: Bits.combine(&result, .or, source)
        case .xor: Bits.combine(&result, .xor, source)
        case .diff, .diff1, .andOr: Bits.combine(&others, .or, source)
        case .one:
            var repeated = ByteBuffer()
            repeated.append(source)
            Bits.combine(&repeated, .and, result.readable.extracting(first: source.count))
            Bits.combine(&others, .or, repeated.readable)
            Bits.combine(&result, .or, source)
        }
    }

    mutating func takeResult() -> ByteBuffer {
        var result = exchange(&self.result, with: ByteBuffer())
        // XOR with a subset removes that subset.
        switch operation {
        case .and, .or, .xor: break
        case .not: Bits.invert(&result)
        case .andOr: Bits.combine(&result, .and, others.readable)
        case .one: Bits.combine(&result, .xor, others.readable)
        case .diff, .diff1:
            Bits.combine(&result, operation == .diff ? .or : .and, others.readable)
            Bits.combine(&result, .xor, others.readable)
        }
        return result
    }
}
