internal import Bytes
internal import Commands
internal import Raft
public import Store
internal import Tiering

/// A group's whole state at one index as bytes, produced in slices. At the same index all replicas
/// produce the same bytes, regardless of slicing and of entries that are applied meanwhile.
///
///     u32 length of the head | head | bodies of the parts | image of the keyspace
///     head: u8 version | varint group | heads of the parts | [term | count, of the `AllocationBudget`, unless that count is 0]
///
/// The version is the position in `ReplicatedState.parts` of the last part that is in use. Later ones are left out.
///
/// The head is small enough to be copied at once: its size is limited by
/// `ReplicationLimits.keptBytesPerOriginMax` per node, by `once-max-size`, `watch-history-size` and `preparedBytesMax`.
public struct StateImage: ~Copyable {
    /// Every image has the parts up to the client sessions.
    fileprivate static let versionMin = 3

    private var head = ByteBuffer()
    private var bodies: [BodyWriter] = []
    private var isOutline = false

    /// What a witness writes instead.
    init(outlineOf state: borrowing ReplicatedState) {
        head = state.outline()
        isOutline = true
    }

    /// Starts the image. From here on the keyspace retains old values that the image still needs.
    init(of state: inout ReplicatedState) {
        let parts = state.parts
        let version = parts.lastIndex { !$0.isUnused } ?? Self.versionMin
        head.append(littleEndian: UInt32(0))
        head.append(UInt8(version))
        head.append(varint: UInt64(state.group.raw))
        for part in parts[...version] { part.encode(into: &head) }
        bodies = parts[...version].compactMap { $0.makeBodyWriter() }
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
        while bytes.count < end, head.isEmpty, let write = bodies.first, write(&bytes, end) {
            bodies.removeFirst()
        }
        keyspace.isImageAwaitingValue = bytes.count < end && !bodies.isEmpty
        guard bytes.count < end, head.isEmpty, bodies.isEmpty else { return false }
        if isOutline { return true }
        return keyspace.continueImage(into: &bytes, budget: end - bytes.count)
    }
}

extension ReplicatedState {
    /// Passes the whole image to `body`, in pieces of `chunkBytes` and a shorter last one. Blocks on cold values.
    mutating func writeImage(chunkBytes: Int, _ body: (consuming ByteBuffer) throws -> Void) throws
    {
        var image = StateImage(of: &self)
        var stream = ByteBuffer()
        var isOver = false
        while !isOver {
            isOver = image.proceed(&context.keyspace, into: &stream, budget: chunkBytes)
            try context.keyspace.tier?.executeCommands()
            while stream.count >= (isOver ? 1 : chunkBytes) {
                let count = min(stream.count, chunkBytes)
                try body(ByteBuffer(copying: stream.readable.extracting(0..<count)))
                stream.consume(count)
            }
        }
    }
}

/// Loads a state from the bytes of an image, which may be cut anywhere.
public struct StateImageLoader: ~Copyable {
    /// A larger head is invalid.
    private static let headBytesMax = 1 << 30

    private var head = ByteBuffer()
    /// Whether the state has the parts that are in the head, such as the transactions.
    public private(set) var hasHead = false
    /// The parts whose bodies are incomplete, except those in `Extensions`. They enter the state when they are complete.
    private var loading: [any StatePart] = []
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
        var from = try loadHead(bytes, into: &state)
        guard hasHead else { return }
        do throws(DecodeError) {
            while from < bytes.count, !loading.isEmpty {
                from += try loading[0].loadBody(bytes.extracting(from..<bytes.count))
                if !loading[0].isLoading { try state.restore(loading.removeFirst()) }
            }
            from += try state.context.keyspace.loadBodiesOfParts(
                bytes.extracting(droppingFirst: from))
        } catch {
            throw SnapshotContentError("the body of a part: \(error)")
        }
        guard from < bytes.count else { return }
        do throws(ImageError) {
            try keys.load(
                bytes.extracting(from..<bytes.count), into: &state.context.keyspace)
        } catch {
            throw SnapshotContentError("\(error)")
        }
    }

    /// Like `load`, but stops behind the head. Returns how many of `bytes` it has read.
    public mutating func loadHead(
        _ bytes: Span<UInt8>, into state: inout ReplicatedState
    ) throws(SnapshotContentError) -> Int {
        guard !hasHead else { return 0 }
        guard let used = try readHead(bytes, into: &state) else { return bytes.count }
        return used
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
        let types = state.parts.map { type(of: $0) }
        let version = Int(try reader.read(UInt8.self))
        guard version >= StateImage.versionMin, version < types.count else {
            throw .invalid("version")
        }
        guard try reader.readVarint() == UInt64(state.group.raw) else { throw .invalid("group") }
        let storedCount = types.count - state.context.keyspace.extensions.parts.count
        for (position, type) in types[...version].enumerated() {
            let part = try type.init(decoding: &reader)
            if part.isLoading, position < storedCount {
                loading.append(part)
            } else {
                try state.restore(part)
            }
        }
        if reader.remaining > 0 {
            let term = try reader.readVarint()
            let count = try reader.readVarint()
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
