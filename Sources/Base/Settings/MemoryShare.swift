/// An amount of memory: a number of bytes, or a share of the node's memory.
public enum MemoryShare: Sendable, Equatable {
    /// 0 means no limit.
    case bytes(Int)
    case percent(Int)

    /// Parses `512mb`, `25%` or `0`; nil for anything else.
    public init?(_ text: String) {
        if text.hasSuffix("%") {
            guard let percent = strictInteger(String(text.dropLast())), (1...100).contains(percent)
            else { return nil }
            self = .percent(percent)
        } else {
            guard let bytes = memoryValue(text) else { return nil }
            self = .bytes(bytes)
        }
    }

    /// The value in the format of CONFIG GET.
    public var text: String {
        switch self {
        case .bytes(let bytes): String(bytes)
        case .percent(let percent): "\(percent)%"
        }
    }

    /// The limit in bytes for a node with `memory` bytes. If that is 0 (unknown), a share means no
    /// limit.
    public func bytes(of memory: Int) -> Int {
        switch self {
        case .bytes(let bytes): bytes > 0 ? bytes : .max
        case .percent(let percent): memory > 0 ? memory / 100 * percent : .max
        }
    }
}
