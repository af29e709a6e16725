internal import Bytes

/// Fills an empty keyspace from an image (`ImageFormat`) that arrives in arbitrary pieces.
///
/// Whatever the bytes are, loading ends in an equal keyspace, in an error, or waiting for more
/// bytes: order, counts and encodings are checked as they arrive, and the checksum at the end.
/// After an error the caller must drop both the loader and the keyspace.
public struct KeyspaceLoader: ~Copyable {
    private enum Phase {
        case header
        case key
        case string
        case elements
        /// The number of fields that expire, behind the fields of a hash.
        case times
        /// The bytes or elements of a value that goes to the sink, unless the key is dead.
        case passing(ValueKind, isAlive: Bool)
        case complete
        case failed
    }

    /// Limits the memory reserved in advance, because a damaged length may be huge.
    private static let reservedBytesMax = 64 << 20

    private var phase = Phase.header
    /// The bytes of an incomplete field.
    private var pending = ByteBuffer()
    private var checksum: UInt32 = 0
    /// The number of keys according to the header.
    public private(set) var keysTotal = 0
    /// The number of keys read so far.
    public private(set) var keysLoaded = 0

    /// The key being read.
    private var open: OpenItem?
    private var site = Keyspace.Site(database: 0, slot: 0, hash: 0)
    private var isRaw = false
    /// Remaining bytes of a long string, or remaining elements.
    private var left = 0
    /// Whether times follow the elements.
    private var isTimed = false
    private var string = ByteBuffer()
    /// The previous element of a tree, for checking the order.
    private var lastPrefix: UInt64 = 0
    private var last = ByteBuffer()
    private var isFirst = true
    /// The tree of a composite value that is being filled.
    private var treeIndex: UInt8 = 0

    /// The previous key, for checking the order.
    private var previous = Keyspace.Site(database: 0, slot: -1, hash: 0)
    private var previousKey = ByteBuffer()

    /// Keys of the current database whose names are not in its index yet. Empty whenever other code can see the keyspace.
    private var unindexed: [Item] = []

    private let merges: Bool
    /// Set it before the first bytes.
    public var sink: (any ValueSink)?

    /// - Parameter merges: whether the keyspace may have keys already, which must be of lower slots than the image's. It
    ///   then keeps the later log time.
    public init(merges: Bool = false) { self.merges = merges }

    deinit { open?.destroy() }

    /// Whether the whole image was read and its checksum is right.
    public var isComplete: Bool {
        if case .complete = phase { return true }
        return false
    }

    /// Reads the next piece. The work is bounded by the size of `bytes`.
    public mutating func load(
        _ bytes: Span<UInt8>, into keyspace: inout Keyspace
    ) throws(ImageError) {
        if case .complete = phase, bytes.isEmpty { return }
        defer { indexNames(&keyspace) }
        pending.append(bytes)
        var input = pending.take()
        var done = 0
        var summed = 0
        do throws(ImageError) {
            let all = input.readable
            while done < all.count {
                let rest = all.extracting(done..<all.count)
                guard let read = try step(rest, into: &keyspace) else { break }
                done += read
                guard isComplete else { continue }
                // The last four bytes are the checksum of all others.
                checksum = CRC32C.checksum(
                    all.extracting(summed..<done - 4), continuing: checksum)
                summed = done
                var reader = ByteReader(all.extracting(done - 4..<done))
                guard (try? reader.read(UInt32.self)) == checksum else { throw .checksum }
            }
            checksum = CRC32C.checksum(all.extracting(summed..<done), continuing: checksum)
        } catch {
            phase = .failed
            throw error
        }
        input.consume(done)
        swap(&pending, &input)
    }

    /// Reads one field or element. Returns the number of bytes it took, nil if the field is
    /// incomplete.
    private mutating func step(
        _ bytes: Span<UInt8>, into keyspace: inout Keyspace
    ) throws(ImageError) -> Int? {
        var reader = ByteReader(bytes)
        do {
            switch phase {
            case .header: try readHeader(&reader, &keyspace)
            case .key: try readKey(&reader, &keyspace)
            case .string:
                let part = min(left, bytes.count)
                string.append(try reader.readBytes(part))
                left -= part
                if left == 0 { finishString(&keyspace) }
            case .elements:
                try readElement(&reader, keyspace.order)
                left -= 1
                guard left == 0 else { break }
                if isTimed { phase = .times } else { finish(&keyspace) }
            case .times: try beginTimes(&reader)
            case .passing(let kind, let isAlive): try pass(kind, &reader, to: isAlive ? sink : nil)
            case .complete: throw ImageError.trailingBytes
            case .failed: throw ImageError.damaged(field: "a part before this one")
            }
            return reader.offset
        } catch DecodeError.truncated {
            return nil
        } catch let error as ImageError {
            throw error
        } catch {
            throw .damaged(field: "varint")
        }
    }

    // MARK: Fields

    private mutating func readHeader(
        _ reader: inout ByteReader, _ keyspace: inout Keyspace
    ) throws {
        let magic = ImageFormat.magic
        let found = try reader.readBytes(magic.utf8CodeUnitCount)
        for index in found.indices where unsafe found[index] != magic.utf8Start[index] {
            throw ImageError.notAnImage
        }
        let version = try reader.read(UInt16.self)
        guard version == ImageFormat.version else { throw ImageError.unknownVersion(version) }
        let logTime = try reader.read(Int64.self)
        let ahead = try reader.read(Int64.self)
        var limits = EncodingLimits()
        for index in limits.fields.indices {
            let limit = try reader.readCount()
            guard limit <= Int(UInt32.max) || index == EncodingLimits.wideField else {
                throw ImageError.damaged(field: "limit")
            }
            limits.setField(index, to: limit)
        }
        let count = try reader.readCount()
        invariant(merges || keyspace.isEmpty, "loaded an image into a keyspace with keys")
        if logTime >= keyspace.logTime {
            keyspace.logTime = logTime
            keyspace.ahead = ahead
            keyspace.limits = limits
        } else if !merges || logTime < 0 {
            throw ImageError.damaged(field: "log time")
        }
        keysTotal = count
        phase = .key
    }

    private mutating func readKey(
        _ reader: inout ByteReader, _ keyspace: inout Keyspace
    ) throws {
        var tag = try reader.read(UInt8.self)
        if tag == ImageFormat.end {
            let count = try reader.readCount()
            _ = try reader.read(UInt32.self)
            guard count == keysLoaded, count == keysTotal else {
                throw ImageError.damaged(field: "key count")
            }
            phase = .complete
            return
        }
        if tag == ImageFormat.database {
            let database = try reader.readCount()
            guard database > site.database, database < Keyspace.databaseCount else {
                throw ImageError.damaged(field: "database")
            }
            indexNames(&keyspace)
            site.database = database
            return
        }
        let expires = tag & ImageFormat.expiryFlag != 0
        let raw = tag & ImageFormat.rawFlag != 0
        tag &= ImageFormat.tagMask
        guard let form = ImageTag(byte: tag), !raw || form == .bytes else {
            throw ImageError.damaged(field: "tag")
        }
        let expiry = expires ? try reader.read(Int64.self) : nil
        let key = try Self.readString(&reader)
        let number = form == .integer ? try reader.read(Int64.self) : 0
        let count = form == .integer ? 0 : try reader.readCount()
        guard count <= ImageFormat.stringBytesMax else { throw ImageError.damaged(field: "count") }
        let head =
            form == .composite
            ? try Self.readHead(ValueKind(compositeTag: tag), &reader, keyspace.extensions) : nil
        defer { head?.destroy() }
        let isEmbedded = form == .bytes && count <= Item.embeddedBytesMax
        let text = isEmbedded ? try reader.readBytes(count) : Span()
        // All fields needed here were read, so the key can begin.
        try place(key, in: keyspace)
        if let sink, !isEmbedded, count > 0, let kind = Self.passedKinds[form], sink.takes(key) {
            let isAlive = expiry.map { $0 > keyspace.expiryTime } ?? true
            if isAlive {
                indexNames(&keyspace)
                sink.begin(key, in: site.database, kind, count: count, expiry: expiry, &keyspace)
            }
            phase = .passing(kind, isAlive: isAlive)
            left = count
            return
        }
        let open = OpenItem(key: key, headroom: isEmbedded ? count : 0, hasExpiry: expires)
        self.open = open
        if let expiry { open.expiry = expiry }
        isRaw = raw
        left = count
        isFirst = true
        treeIndex = 0
        switch form {
        case .integer: open.setInteger(number)
        case .bytes where isEmbedded: open.setEmbedded(text)
        case .bytes:
            phase = .string
            string.reserve(min(count, Self.reservedBytesMax))
            return
        case .list, .hashPack, .timedHashPack, .hash, .timedHash, .intset, .set, .sortedSetPack,
            .sortedSet:
            Self.begin(form, in: open)
        case .composite: if let head { open.takeValue(of: head) }
        }
        isTimed = form == .timedHash || form == .timedHashPack
        if form == .integer || form == .bytes || left == 0 {
            guard !isTimed else { throw ImageError.damaged(field: "count") }
            finish(&keyspace)
        } else {
            phase = .elements
        }
    }

    private static func readHead(
        _ kind: ValueKind, _ reader: inout ByteReader, _ extensions: Extensions
    ) throws -> OpenItem {
        guard let type = extensions.valueType(of: kind) else {
            throw ImageError.damaged(field: "value type, unknown to this version")
        }
        return try type.decodeHead(&reader)
    }

    @_lifetime(copy reader)
    private static func readString(_ reader: inout ByteReader) throws -> Span<UInt8> {
        let count = try reader.readCount()
        guard count <= ImageFormat.stringBytesMax else { throw ImageError.damaged(field: "length") }
        return try reader.readBytes(count)
    }

    /// Computes a key's site and checks that it comes after the previous key's.
    private mutating func place(
        _ key: Span<UInt8>, in keyspace: borrowing Keyspace
    ) throws(ImageError) {
        let new = keyspace.site(of: key, in: site.database)
        let ascends: Bool
        if new.database != previous.database || new.slot != previous.slot {
            ascends = (new.database, new.slot) > (previous.database, previous.slot)
        } else if new.hash != previous.hash {
            ascends = new.hash > previous.hash
        } else {
            ascends = ContentOrder.compare(key, previousKey.readable) == .after
        }
        guard ascends else { throw .damaged(field: "order of keys") }
        site = new
        previous = new
        previousKey.removeAll(keepingCapacityUpTo: 4096)
        previousKey.append(key)
    }

    // MARK: Values

    private static let passedKinds: [ImageTag: ValueKind] = [
        .bytes: .string, .list: .list, .hash: .hash, .set: .set, .sortedSet: .sortedSet,
    ]

    private mutating func pass(
        _ kind: ValueKind, _ reader: inout ByteReader, to sink: (any ValueSink)?
    ) throws {
        let count = kind == .string ? min(left, reader.remaining) : 1
        let score = kind == .sortedSet ? Double(bitPattern: try reader.read(UInt64.self)) : 0
        let bytes = kind == .string ? try reader.readBytes(count) : try Self.readString(&reader)
        let value = kind == .hash ? try Self.readString(&reader) : Span()
        sink?.add(bytes, value: value, score: score)
        left -= count
        guard left == 0 else { return }
        keysLoaded += 1
        phase = .key
    }

    /// Decodes a cold value, whose checksum was right, into an item without a key.
    ///
    /// A string becomes a buffer even if it is short: it can then move into its key without moving the key's item.
    static func value(
        of stub: Item, from bytes: Span<UInt8>, order: SipHash, _ extensions: Extensions
    ) -> OpenItem {
        let open = OpenItem(key: Span(), headroom: 0, hasExpiry: false)
        guard stub.imageTag != .bytes else {
            open.setBoxed(ByteBuffer(copying: bytes), form: .buffer)
            return open
        }
        var loader = KeyspaceLoader()
        var reader = ByteReader(bytes)
        var count = stub.elementCount
        loader.open = open
        do {
            if stub.imageTag == .composite {
                count = try reader.readCount()
                let head = try readHead(stub.kind, &reader, extensions)
                open.takeValue(of: head)
                head.destroy()
            } else {
                begin(stub.imageTag, in: open)
            }
            for _ in 0..<count { try loader.readElement(&reader, order) }
        } catch { invariantFailed("a cold value cannot be decoded: \(error)") }
        invariant(reader.remaining == 0, "bytes behind a cold value")
        loader.open = nil
        if open.item.form == .listTree { open.shrinkListTree() }
        return open
    }

    /// Makes an empty collection for `readElement`.
    private static func begin(_ tag: ImageTag, in open: OpenItem) {
        switch tag {
        case .list: open.setBoxed(ListTree(), form: .listTree)
        case .hashPack, .timedHashPack: open.setEmpty(.hashPack)
        case .hash, .timedHash: open.setBoxed(RankedTree(), form: .hashTree)
        case .intset: open.setEmpty(.intset)
        case .set: open.setBoxed(RankedTree(), form: .setTree)
        case .sortedSetPack: open.setEmpty(.sortedSetPack)
        case .sortedSet: open.setBoxed(SortedSetTrees(), form: .sortedSetTrees)
        case .integer, .bytes, .composite: invariantFailed("\(tag) has a head of its own")
        }
    }

    private mutating func readElement(_ reader: inout ByteReader, _ order: SipHash) throws {
        guard let open else { invariantFailed("elements without a key") }
        let item = open.item
        switch item.form {
        case .listTree:
            let element = try Self.readString(&reader)
            let tree = unsafe item.listTree
            unsafe tree.pointee.insert(element, at: tree.pointee.count)
        case .hashPack:
            let field = try Self.readString(&reader)
            let value = try Self.readString(&reader)
            var pack = item.pack
            pack.append(field)
            pack.append(value)
            open.setPack(pack)
        case .hashTree:
            let field = try Self.readString(&reader)
            let value = try Self.readString(&reader)
            unsafe try append(order.hash(field), field, value, to: &item.tree.pointee)
        case .setTree:
            let member = try Self.readString(&reader)
            unsafe try append(order.hash(member), member, Span(), to: &item.tree.pointee)
        case .intset:
            let number = try reader.read(Int64.self)
            var integers = item.integers
            guard integers.count == 0 || integers[integers.count - 1] < number else {
                throw ImageError.damaged(field: "order of integers")
            }
            integers.insert(number, at: integers.count)
            open.setIntegers(integers)
        case .sortedSetPack, .sortedSetTrees:
            try readScored(&reader, order, open)
        case .timedHash: try readTime(&reader, order, item.timedHash)
        case .composite: try readEntry(&reader, of: item)
        case .integer, .embedded, .buffer, .shared, .listPack, .cold:
            invariantFailed("a value of form \(item.form) has no elements")
        }
    }

    private mutating func beginTimes(_ reader: inout ByteReader) throws {
        guard let open else { invariantFailed("times without a key") }
        let count = try reader.readCount()
        guard count > 0, count <= open.item.elementCount else {
            throw ImageError.damaged(field: "number of times")
        }
        open.addTimes()
        if count > TimedHash.limits.zsetMaxListpackEntries {
            OpenItem(part: open.item.timedHash.times)
                .setBoxed(SortedSetTrees(), form: .sortedSetTrees)
        }
        isTimed = false
        isFirst = true
        left = count
        phase = .elements
    }

    private mutating func readTime(
        _ reader: inout ByteReader, _ order: SipHash, _ hash: TimedHash
    ) throws {
        let times = OpenItem(part: hash.times)
        try readScored(&reader, order, times)
        // `last` is the field now, and `lastPrefix` its time.
        let time = Int64(exactly: Score.fromSortKey(lastPrefix, isNegativeZero: false))
        let fields = HashValue(CollectionPlace(part: hash.fields), order: order, now: 0)
        guard let time, time >= 0, time <= TimedHash.lastTime, fields.contains(last.readable) else {
            throw ImageError.damaged(field: "time of a field")
        }
        if times.expiry == TimedHash.noTime { times.expiry = time }
    }

    private mutating func readScored(
        _ reader: inout ByteReader, _ order: SipHash, _ open: OpenItem
    ) throws {
        let score = Double(bitPattern: try reader.read(UInt64.self))
        let member = try Self.readString(&reader)
        guard !score.isNaN else { throw ImageError.damaged(field: "score") }
        let isNegativeZero = score == 0 && score.sign == .minus
        guard open.item.form == .sortedSetTrees else {
            guard !isNegativeZero else { throw ImageError.damaged(field: "score") }
            try checkAscent(Score.sortKey(score), member)
            var pack = open.item.pack
            pack.appendScored(member: member, score: score)
            open.setPack(pack)
            return
        }
        let bits = Score.encode(score)
        let mark = bits.span.extracting(first: isNegativeZero ? 1 : 0)
        let trees = unsafe open.item.sortedSetTrees
        unsafe try append(Score.sortKey(score), member, mark, to: &trees.pointee.byScore)
        let isNew = unsafe trees.pointee.byMember.insert(order.hash(member), member, bits.span)
        guard isNew else { throw ImageError.damaged(field: "member") }
    }

    private mutating func readEntry(_ reader: inout ByteReader, of item: Item) throws {
        let index = try reader.read(UInt8.self)
        let prefix = try reader.read(UInt64.self)
        let key = try Self.readString(&reader)
        let value = try Self.readString(&reader)
        let type = item.compositeType
        guard index >= treeIndex, index < type.treeCount,
            type.isValid(key: key, value: value, inTree: Int(index))
        else { throw ImageError.damaged(field: "entry of a tree") }
        if index > treeIndex { isFirst = true }
        treeIndex = index
        try checkAscent(prefix, key)
        _ = type.withTree(Int(index), of: item) { $0.insert(prefix, key, value) }
    }

    private mutating func append(
        _ prefix: UInt64, _ key: Span<UInt8>, _ value: Span<UInt8>, to tree: inout RankedTree
    ) throws {
        try checkAscent(prefix, key)
        let isNew = tree.insert(prefix, key, value)
        invariant(isNew, "an ascending element was there before")
    }

    private mutating func checkAscent(_ prefix: UInt64, _ key: Span<UInt8>) throws {
        let ascends =
            isFirst || prefix > lastPrefix
            || (prefix == lastPrefix && ContentOrder.compare(key, last.readable) == .after)
        guard ascends else { throw ImageError.damaged(field: "order of elements") }
        isFirst = false
        lastPrefix = prefix
        last.removeAll(keepingCapacityUpTo: 4096)
        last.append(key)
    }

    private mutating func finishString(_ keyspace: inout Keyspace) {
        guard let open else { invariantFailed("a string without a key") }
        open.setBoxed(string.take(), form: .buffer)
        finish(&keyspace)
    }

    private mutating func finish(_ keyspace: inout Keyspace) {
        guard let open else { invariantFailed("an end without a key") }
        if open.item.form == .listTree { open.shrinkListTree() }
        open.isRaw = isRaw
        self.open = nil
        keyspace.core.add(
            open, at: site, expiry: open.item.hasExpiry ? open.expiry : nil, defersName: true)
        keyspace.core.noteCandidate(open.item)
        unindexed.append(open.item)
        if unindexed.count == NameIndex.batchMax { indexNames(&keyspace) }
        keysLoaded += 1
        phase = .key
    }

    private mutating func indexNames(_ keyspace: inout Keyspace) {
        keyspace.core.state.databases[site.database].indexNames(of: unindexed)
        unindexed.removeAll(keepingCapacity: true)
    }
}
