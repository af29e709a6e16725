internal import Bytes
internal import Commands
internal import Raft
public import Store

/// A group's whole state at one index as bytes, produced in slices. At the same index all replicas
/// produce the same bytes, regardless of slicing and of entries that are applied meanwhile.
///
///     u32 length of the head | head | bytes of unfinished large commands | image of the keyspace
///     head: u8 version | varint group | cluster map, length first | deduplication table |
///           large commands | client sessions | scripts | u16 last slot | transactions | lock queue | returned commands |
///           key affinity | retained changes | [term | count, of the `AllocationBudget`, unless that count is 0]
///
/// The head is small enough to be copied at once: its size is limited by
/// `ReplicationLimits.keptBytesPerOriginMax` per node, by `once-max-size`, `watch-history-size` and `preparedBytesMax`.
public struct StateImage: ~Copyable {
    /// Says which parts the head has: trailing ones that are empty are left out.
    enum Version: UInt8 {
        case plain = 3
        case withScripts = 4
        case withSlots = 5
        case withTransactions = 6
        case withAffinity = 7
        case withRetained = 8

        func has(_ part: ReplicatedState.Part) -> Bool {
            switch part {
            case .scripts: self != .plain
            case .slots: rawValue >= Self.withSlots.rawValue
            case .transactions: rawValue >= Self.withTransactions.rawValue
            case .affinity: rawValue >= Self.withAffinity.rawValue
            case .retained: self == .withRetained
            default: true
            }
        }
    }

    private var head = ByteBuffer()
    private var parts: [Reassembly.Part]
    private var partOffset = 0
    private var isOutline = false

    /// What a witness writes instead.
    init(outlineOf state: borrowing ReplicatedState) {
        parts = []
        head = state.outline()
        isOutline = true
    }

    /// Starts the image. From here on the keyspace retains old values that the image still needs.
    init(of state: inout ReplicatedState) {
        parts = state.reassembly.parts
        head.append(littleEndian: UInt32(0))
        let version: Version =
            if state.context.retained.revision > 0 {
                .withRetained
            } else if !state.affinity.protected.isEmpty {
                .withAffinity
            } else if state.knowsTransactions {
                .withTransactions
            } else if state.wasSplit {
                .withSlots
            } else { state.context.scripts.isEmpty ? .plain : .withScripts }
        head.append(version.rawValue)
        head.append(varint: UInt64(state.group.raw))
        for part in ReplicatedState.Part.allCases where version.has(part) {
            state.encode(part, into: &head)
        }
        if state.context.allocation.count > 0 {
            head.append(varint: state.context.allocation.term)
            head.append(varint: UInt64(state.context.allocation.count))
        }
        head.overwrite(littleEndian: UInt32(head.count - 4), at: 0)
        state.context.keyspace.beginImage()
    }

    /// Appends the next slice of about `budget` bytes. Returns true after the last one.
    mutating func proceed(
        _ keyspace: inout Keyspace, into bytes: inout ByteBuffer, budget: Int
    ) -> Bool {
        invariant(budget > 0, "a slice of an image without space")
        let end = bytes.count + budget
        if !head.isEmpty {
            let count = min(head.count, budget)
            bytes.append(head.readable.extracting(0..<count))
            head.consume(count)
        }
        while bytes.count < end, head.isEmpty, let part = parts.first {
            partOffset += part.copy(from: partOffset, limit: end - bytes.count, into: &bytes)
            guard partOffset == part.count else { break }
            parts.removeFirst()
            partOffset = 0
        }
        guard bytes.count < end, head.isEmpty, parts.isEmpty else { return false }
        if isOutline { return true }
        return keyspace.continueImage(into: &bytes, budget: end - bytes.count)
    }
}

/// Loads a state from the bytes of an image, which may be cut anywhere.
public struct StateImageLoader: ~Copyable {
    /// A larger head is invalid.
    private static let headBytesMax = 1 << 30

    private var head = ByteBuffer()
    private var hasHead = false
    /// How many bytes each large command still lacks.
    private var missing: [Int] = []
    private var position = 0
    private var keys: KeyspaceLoader

    /// - Parameter merges: whether to add to the keys of lower slots that the state has already.
    public init(merges: Bool = false) { keys = KeyspaceLoader(merges: merges) }

    /// See `KeyspaceLoader.sink`.
    public mutating func passValues(to sink: (any ValueSink)?) { keys.sink = sink }

    public var isComplete: Bool { keys.isComplete }
    /// Keys read so far.
    public var keysLoaded: Int { keys.keysLoaded }

    /// Reads the next bytes. The keyspace must be empty before the first call, unless the loader merges.
    public mutating func load(
        _ bytes: Span<UInt8>, into state: inout ReplicatedState
    ) throws(SnapshotContentError) {
        var from = 0
        if !hasHead {
            guard let used = try readHead(bytes, into: &state) else { return }
            from = used
        }
        while from < bytes.count, position < missing.count {
            let count = min(missing[position], bytes.count - from)
            state.reassembly.restore(bytes.extracting(from..<from + count), at: position)
            missing[position] -= count
            from += count
            if missing[position] == 0 { position += 1 }
        }
        while position < missing.count, missing[position] == 0 { position += 1 }
        guard from < bytes.count else { return }
        do throws(ImageError) {
            try keys.load(
                bytes.extracting(from..<bytes.count), into: &state.context.keyspace)
        } catch {
            throw SnapshotContentError("\(error)")
        }
    }

    /// Collects the head. Returns how many of `bytes` belong to it; nil while it is incomplete.
    private mutating func readHead(
        _ bytes: Span<UInt8>, into state: inout ReplicatedState
    ) throws(SnapshotContentError) -> Int? {
        var from = 0
        while head.count < 4, from < bytes.count {
            head.append(bytes[from])
            from += 1
        }
        guard head.count >= 4 else { return nil }
        do throws(DecodeError) {
            var prefix = ByteReader(head.readable)
            let length = Int(try prefix.read(UInt32.self))
            guard length <= Self.headBytesMax else { throw .invalid("length of the head") }
            let count = min(length + 4 - head.count, bytes.count - from)
            head.append(bytes.extracting(from..<from + count))
            from += count
            guard head.count == length + 4 else { return nil }
            let whole = head.take()
            var reader = ByteReader(whole.readable.extracting(4..<whole.count))
            try decodeHead(&reader, into: &state)
        } catch {
            throw SnapshotContentError("its head: \(error)")
        }
        hasHead = true
        return from
    }

    private mutating func decodeHead(
        _ reader: inout ByteReader, into state: inout ReplicatedState
    ) throws(DecodeError) {
        guard let version = StateImage.Version(rawValue: try reader.read()) else {
            throw .invalid("version")
        }
        guard try reader.readVarint() == UInt64(state.group.raw) else { throw .invalid("group") }
        for part in ReplicatedState.Part.allCases where version.has(part) {
            missing += try state.decode(part, &reader)
        }
        if reader.remaining > 0 {
            let (term, count) = (try reader.readVarint(), try reader.readVarint())
            guard count > 0, count < 1 << 62 else { throw .invalid("allocated bytes") }
            state.context.allocation = AllocationBudget(term: term, count: Int(count))
        }
        guard reader.remaining == 0 else { throw .invalid("length") }
    }
}

/// A snapshot whose checksums are right but whose contents are invalid.
public struct SnapshotContentError: Error {
    public let reason: String
    public init(_ reason: String) { self.reason = reason }
}
