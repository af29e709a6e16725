internal import Bytes
internal import RDB

/// Estimates the number of distinct elements with HyperLogLog (Flajolet, Fusy, Gandouet and
/// Meunier, 2007), using a 64-bit hash as proposed by Heule, Nunkesser and Hall (2013).
///
/// Clients can GET and SET the value as a string, so the format, the hash function and the rules
/// for splitting and joining runs are those of Redis's `HYLL` strings:
///
///     0      4          5       8             16
///     | HYLL | encoding | zeros | cardinality | registers
///
/// The hash of an element selects one of 16384 registers. That keeps the largest number of zeros,
/// plus one, with which the rest of such a hash ends. Redis stores the last estimate as
/// `cardinality`; its highest bit says that it is out of date.
///
/// Encoding 0 is dense: six bits for each register, the lowest bits of a byte first. Encoding 1 is
/// sparse, a list of runs of equal registers (`Run`). It becomes dense when it would be longer than
/// `sparseBytesMax`, or when a register does not fit.
struct HyperLogLog {
    static let registerCount = 16384
    private static let headerBytes = HyperLogLogFormat.headerBytes
    private static let denseBytes = HyperLogLogFormat.denseBytes

    private(set) var bytes: [UInt8]
    /// `hll-sparse-max-bytes`.
    var sparseBytesMax = 3000

    /// An empty one.
    init() {
        bytes = Array("HYLL".utf8) + [1, 0, 0, 0] + [UInt8](repeating: 0, count: 8)
        bytes += Run(value: 0, count: Self.registerCount).bytes
    }

    /// Copies the value of a string; nil if it has another format.
    init?(_ string: Span<UInt8>) {
        guard HyperLogLogFormat.isValid(string) else { return nil }
        bytes = string.copied
    }

    static func isDense(_ string: Span<UInt8>) -> Bool { string[4] == 0 }

    /// The estimate in the header; nil if it is out of date.
    static func cachedCount(_ string: Span<UInt8>) -> Int64? {
        guard string[15] < 0x80 else { return nil }
        var count: Int64 = 0
        for i in 0..<8 { count |= Int64(string[8 + i]) << Int64(8 * i) }
        return count
    }

    mutating func invalidateCount() { bytes[15] |= 0x80 }

    // MARK: Registers

    /// Counts an element. Returns whether a register changed, or nil if the value is damaged.
    mutating func add(_ element: Span<UInt8>) -> Bool? {
        let hash = MurmurHash2.hash64(element, seed: 0xadc8_3b19)
        let rest = hash >> 14 | 1 << 50
        return raise(Int(hash & 0x3FFF), to: UInt8(rest.trailingZeroBitCount + 1))
    }

    /// Sets a register to `value` if it is smaller. Returns whether it was, or nil if the value is
    /// damaged.
    mutating func raise(_ register: Int, to value: UInt8) -> Bool? {
        if !Self.isDense(bytes.span) {
            switch value <= Run.valueMax ? raiseSparse(register, to: value) : .noCapacity {
            case .raised: return true
            case .unchanged: return false
            case .damaged: return nil
            case .noCapacity: guard makeDense() else { return nil }
            }
        }
        guard Self.register(register, of: bytes.span) < value else { return false }
        set(register, to: value)
        return true
    }

    /// Makes the encoding dense. Returns false if the value is damaged.
    mutating func makeDense() -> Bool {
        guard !Self.isDense(bytes.span) else { return true }
        var registers = [UInt8](repeating: 0, count: Self.registerCount)
        guard Self.merge(bytes.span, into: &registers) else { return false }
        bytes.removeSubrange(Self.headerBytes...)
        bytes += [UInt8](repeating: 0, count: Self.denseBytes - Self.headerBytes)
        bytes[4] = 0
        for (register, value) in registers.enumerated() where value > 0 { set(register, to: value) }
        return true
    }

    /// Raises each of `registers` to that of a string. Returns false if the string is damaged.
    static func merge(_ string: Span<UInt8>, into registers: inout [UInt8]) -> Bool {
        if isDense(string) {
            for i in 0..<registerCount { registers[i] = max(registers[i], register(i, of: string)) }
            return true
        }
        var at = headerBytes
        var register = 0
        while at < string.count {
            let run = Run(string, at)
            guard register + run.count <= registerCount else { return false }
            if run.value > 0 {
                for i in register..<register + run.count {
                    registers[i] = max(registers[i], run.value)
                }
            }
            register += run.count
            at += run.byteCount
        }
        return register == registerCount
    }

    // MARK: The dense encoding

    private static func register(_ register: Int, of dense: Span<UInt8>) -> UInt8 {
        let bit = register * 6
        let at = headerBytes + bit >> 3
        let next = at + 1 < dense.count ? UInt16(dense[at + 1]) : 0
        return UInt8((UInt16(dense[at]) | next << 8) >> UInt16(bit & 7) & 63)
    }

    private mutating func set(_ register: Int, to value: UInt8) {
        let bit = register * 6
        let at = Self.headerBytes + bit >> 3
        let mask: UInt16 = 63 << UInt16(bit & 7)
        let bits = UInt16(value) << UInt16(bit & 7)
        bytes[at] = bytes[at] & ~UInt8(truncatingIfNeeded: mask) | UInt8(truncatingIfNeeded: bits)
        guard mask > 0xFF else { return }
        bytes[at + 1] = bytes[at + 1] & ~UInt8(mask >> 8) | UInt8(bits >> 8)
    }

    // MARK: The sparse encoding

    private enum SparseResult {
        case raised, unchanged, damaged
        /// The register needs the dense encoding.
        case noCapacity
    }

    /// Raises a register. The runs become the same as in Redis.
    private mutating func raiseSparse(_ register: Int, to value: UInt8) -> SparseResult {
        var at = Self.headerBytes
        var first = 0
        var previous: Int?
        var run = Run(value: 0, count: 0)
        while at < bytes.count {
            run = Run(bytes.span, at)
            if register < first + run.count { break }
            previous = at
            at += run.byteCount
            first += run.count
        }
        guard at < bytes.count else { return .damaged }
        guard run.value < value else { return .unchanged }
        var runs: [UInt8] = []
        if register > first { runs += Run(value: run.value, count: register - first).bytes }
        runs += Run(value: value, count: 1).bytes
        let after = first + run.count - 1 - register
        if after > 0 { runs += Run(value: run.value, count: after).bytes }
        let growth = runs.count - run.byteCount
        guard growth <= 0 || bytes.count + growth <= sparseBytesMax else { return .noCapacity }
        bytes.replaceSubrange(at..<min(at + run.byteCount, bytes.count), with: runs)
        joinRuns(from: previous ?? Self.headerBytes)
        return .raised
    }

    /// Joins equal runs, looking at five from `start` on.
    private mutating func joinRuns(from start: Int) {
        var at = start
        for _ in 0..<5 where at < bytes.count {
            let run = Run(bytes.span, at)
            if run.value > 0, at + 1 < bytes.count {
                let next = Run(bytes.span, at + 1)
                if next.value == run.value, run.count + next.count <= Run.countMax {
                    let joined = Run(value: run.value, count: run.count + next.count)
                    bytes.replaceSubrange(at...at + 1, with: joined.bytes)
                    continue
                }
            }
            at += run.byteCount
        }
    }
}

/// Equal registers in the sparse encoding:
///
///     00nnnnnn              n + 1 registers of 0
///     01nnnnnn nnnnnnnn     the same, for more than 64
///     1vvvvvnn              n + 1 registers of v + 1
private struct Run {
    static let valueMax: UInt8 = 32
    /// The maximum length of a run of a value other than 0.
    static let countMax = 4

    var value: UInt8
    var count: Int
    var byteCount: Int

    init(value: UInt8, count: Int) {
        self.value = value
        self.count = count
        byteCount = value == 0 && count > 64 ? 2 : 1
    }

    /// The run at an offset. A missing second byte counts as zero, as in Redis.
    init(_ string: Span<UInt8>, _ at: Int) {
        let byte = string[at]
        value = byte >= 0x80 ? byte >> 2 & 31 + 1 : 0
        byteCount = byte >> 6 == 1 ? 2 : 1
        count = Int(byte & (byte >= 0x80 ? 3 : 63))
        if byteCount == 2 { count = count << 8 | (at + 1 < string.count ? Int(string[at + 1]) : 0) }
        count += 1
    }

    var bytes: [UInt8] {
        if value > 0 { return [0x80 | (value - 1) << 2 | UInt8(count - 1)] }
        guard byteCount == 2 else { return [UInt8(count - 1)] }
        return [0x40 | UInt8((count - 1) >> 8), UInt8(truncatingIfNeeded: count - 1)]
    }
}
