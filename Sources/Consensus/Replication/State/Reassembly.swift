internal import Bytes
internal import Commands
internal import RESP
internal import Store

/// Reassembles large commands from the fragments in the log, until they are executed.
///
/// Part of the group's state. A fragment counts only if it continues the previous ones; repeated
/// fragments are ignored. Bytes and idle log time are limited, so that an origin that died leaves
/// nothing behind.
struct Reassembly: UninheritedPart {
    /// A command of which some fragments have arrived.
    fileprivate final class PartialCommand {
        let origin: Origin
        let command: UInt64
        var bytes = ByteBuffer()
        /// The bytes after the command was taken out. An image in progress may still need them.
        var taken: SharedBytes?
        var checksum: UInt32 = 0
        var lastTime: Int64
        /// The bytes that the image being loaded has yet to deliver.
        var missing = 0

        init(origin: Origin, command: UInt64, time: Int64) {
            self.origin = origin
            self.command = command
            lastTime = time
        }
    }

    /// In order of their first fragment.
    private var partials: [PartialCommand] = []
    private(set) var byteCount = 0

    init() {}

    private func position(of command: UInt64, from origin: Origin) -> Int? {
        partials.firstIndex { $0.origin == origin && $0.command == command }
    }

    /// The command, if all of it has arrived.
    private func complete(_ reference: LargeReference, from origin: Origin) -> PartialCommand? {
        guard let at = position(of: reference.command, from: origin) else { return nil }
        return UInt64(partials[at].bytes.count) == reference.length ? partials[at] : nil
    }

    /// Adds a fragment. Returns how many bytes of the command have arrived.
    mutating func add(
        _ piece: Span<UInt8>, origin: Origin, command: UInt64, offset: UInt64, time: Int64
    ) -> UInt64 {
        removeStale(before: time, newest: origin)
        let partial: PartialCommand
        if let at = position(of: command, from: origin) {
            partial = partials[at]
        } else {
            guard offset == 0 else { return 0 }
            partial = PartialCommand(origin: origin, command: command, time: time)
            partials.append(partial)
        }
        let count = UInt64(partial.bytes.count)
        if offset == count {
            partial.bytes.reserveTightly(piece.count)
            partial.bytes.append(piece)
            partial.checksum = CRC32C.checksum(piece, continuing: partial.checksum)
            partial.lastTime = time
            byteCount += piece.count
            enforceLimit(keeping: partial)
        }
        return UInt64(partial.bytes.count)
    }

    /// Takes a command out. Nil if it is incomplete, because it was dropped.
    mutating func take(origin: Origin, reference: LargeReference) -> SharedBytes? {
        guard let at = position(of: reference.command, from: origin) else { return nil }
        let partial = partials.remove(at: at)
        byteCount -= partial.bytes.count
        guard UInt64(partial.bytes.count) == reference.length else { return nil }
        // A value may keep this buffer, and only its length counts toward the memory limit.
        partial.bytes.trim(toCapacity: 0)
        let bytes = SharedBytes(partial.bytes.take())
        partial.taken = bytes
        return bytes
    }

    /// Lends a complete large command; nil if it is incomplete or cannot be parsed.
    func lend<R>(
        origin: Origin, _ reference: LargeReference, _ body: (Request) -> R
    ) -> R? {
        guard let partial = complete(reference, from: origin) else { return nil }
        return Self.lend(partial.bytes, body)
    }

    /// A copy of a complete large command; nil if it is incomplete.
    func copy(origin: Origin, _ reference: LargeReference) -> ByteBuffer? {
        guard let partial = complete(reference, from: origin) else { return nil }
        return ByteBuffer(copying: partial.bytes.readable)
    }

    private static func lend<R>(_ bytes: borrowing ByteBuffer, _ body: (Request) -> R) -> R? {
        var parser = RequestParser(limits: ReplicatedState.anyLength)
        guard parser.parse(bytes.readable) == .request else { return nil }
        return body(parser.request(over: bytes.readable))
    }

    /// Whether a complete large command may add data; true if it cannot be decoded.
    func startsGrowth(origin: Origin, _ reference: LargeReference, _ kind: CommandKind) -> Bool {
        // Looking into a large transaction would take long.
        guard kind == .command, let at = position(of: reference.command, from: origin) else {
            return true
        }
        let resolution = Self.lend(partials[at].bytes) { CommandTable.resolve($0) }
        guard case .found(let spec) = resolution else { return true }
        return spec.flags.contains(.denyoom)
    }

    /// Keeps the newest command even if it alone exceeds the limit. All replicas, whatever their
    /// version, must drop the same commands. The limits on what may enter the log are the same
    /// everywhere too.
    private mutating func enforceLimit(keeping newest: PartialCommand) {
        while byteCount > ReplicationLimits.partialCommandBytesMax,
            let at = partials.firstIndex(where: { $0 !== newest })
        {
            byteCount -= partials.remove(at: at).bytes.count
        }
    }

    private mutating func removeStale(before time: Int64, newest: Origin) {
        let limit = time - ReplicationLimits.partialCommandIdleMilliseconds
        partials.removeAll { partial in
            let isStale =
                partial.lastTime < limit
                || (partial.origin.node == newest.node && partial.origin.boot < newest.boot)
            if isStale { byteCount -= partial.bytes.count }
            return isStale
        }
    }

    func checkInvariants() {
        var total = 0
        for at in partials.indices {
            total += partials[at].bytes.count
            invariant(partials[at].taken == nil, "a command that was taken out is still there")
            for other in 0..<at {
                invariant(
                    partials[at].origin != partials[other].origin
                        || partials[at].command != partials[other].command,
                    "a large command is there twice")
            }
        }
        invariant(total == byteCount, "large commands miscount their bytes")
        invariant(
            byteCount <= ReplicationLimits.partialCommandBytesMax || partials.count == 1,
            "large commands beyond the limit")
    }

    // MARK: Images

    /// Writes the bytes that have arrived so far. They are only ever appended to, so they need no copy.
    func makeBodyWriter() -> BodyWriter? {
        var left = partials.map { (partial: $0, range: 0..<$0.bytes.count) }[...]
        return { image, end in
            while image.count < end, let (partial, range) = left.first {
                let piece = range.prefix(end - image.count)
                if let taken = partial.taken {
                    image.append(taken.span.extracting(piece))
                } else {
                    Self.copy(partial.bytes, piece, into: &image)
                }
                left[left.startIndex].range = piece.upperBound..<range.upperBound
                if piece == range { left.removeFirst() }
            }
            return left.isEmpty
        }
    }

    private static func copy(
        _ bytes: borrowing ByteBuffer, _ range: Range<Int>, into image: inout ByteBuffer
    ) {
        image.append(bytes.readable.extracting(range))
    }

    /// Everything but the bytes.
    func encode(into image: inout ByteBuffer) {
        image.append(varint: UInt64(partials.count))
        for partial in partials {
            partial.origin.encode(into: &image)
            image.append(varint: partial.command)
            image.append(varint: UInt64(partial.bytes.count))
            image.append(littleEndian: partial.checksum)
            image.append(littleEndian: partial.lastTime)
        }
    }

    /// Decodes everything but the bytes. Their number has no limit, since `add` keeps the newest command whatever its
    /// length. Memory is only allocated as bytes arrive, and an image without them is incomplete.
    init(decoding reader: inout ByteReader) throws(DecodeError) {
        for _ in 0..<(try reader.readCount()) {
            let origin = try Origin(from: &reader)
            let command = try reader.readVarint()
            let count: Int = try reader.readNumber("partial command size")
            let checksum: UInt32 = try reader.read()
            let partial = PartialCommand(origin: origin, command: command, time: try reader.read())
            partial.checksum = checksum
            partial.missing = count
            partials.append(partial)
        }
    }

    var isLoading: Bool { partials.contains { $0.missing > 0 } }

    mutating func loadBody(_ bytes: Span<UInt8>) -> Int {
        var used = 0
        for partial in partials {
            let count = min(partial.missing, bytes.count - used)
            partial.bytes.append(bytes.extracting(used..<used + count))
            partial.missing -= count
            used += count
        }
        byteCount += used
        return used
    }

    /// Hashes everything that replicas must agree on.
    func feed(into hash: inout StateHash) {
        for partial in partials {
            hash.feed(UInt64(partial.origin.node))
            hash.feed(partial.origin.boot)
            hash.feed(partial.command)
            hash.feed(partial.bytes.count)
            hash.feed(UInt64(partial.checksum))
            hash.feed(partial.lastTime)
        }
    }
}
