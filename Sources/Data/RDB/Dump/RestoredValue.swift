public import Bytes
public import Commands
public import Store

/// A value from a payload of RESTORE, not yet at a key.
public enum RestoredValue {
    case string([UInt8])
    case list(ListValue)
    case hash(HashValue)
    case set(SetValue)
    case sortedSet(SortedSetValue)
    case composite(any DumpableValue)

    static let emptyError = DecodeError.invalid("empty value")

    /// Reads the value that follows a type. Throws if it is damaged or empty.
    ///
    /// - Parameter ahead: how far log time is ahead of the time of day.
    init(
        _ type: DumpFormat.ValueType, _ dialect: DumpDialect, from reader: inout DumpReader,
        order: SipHash, limits: EncodingLimits, ahead: Int64,
        _ extensions: Extensions = .standardTypes
    ) throws(DecodeError) {
        switch type {
        case .string:
            var text = ByteBuffer()
            try reader.readString(into: &text)
            self = .string(text.copyBytes())
        case .list, .listZiplist, .quicklist, .quicklistOfListpacks:
            self = .list(try Self.list(type, &reader))
        case .set, .intset, .setListpack:
            let set = SetValue(order: order)
            try Self.elements(type, &reader) { member throws(DecodeError) in
                guard set.insert(member, limits: limits) else { throw .invalid("member") }
            }
            self = .set(set)
        case .hash, .hashZiplist, .hashListpack:
            let hash = HashValue(order: order)
            try Self.pairs(type, &reader) { field, value throws(DecodeError) in
                guard hash.set(field, value, limits: limits) else { throw .invalid("field") }
            }
            self = .hash(hash)
        case .earlyTimedHash where dialect == .valkey:
            self = .hash(try Self.valkeyHash(&reader, order, limits, ahead: ahead))
        case .earlyTimedHash, .earlyTimedHashListpack, .timedHash, .timedHashListpack:
            self = .hash(try Self.timedHash(type, &reader, order, limits, ahead: ahead))
        case .sortedSet, .sortedSetOfTexts, .sortedSetZiplist, .sortedSetListpack:
            self = .sortedSet(try Self.sortedSet(type, &reader, order, limits))
        default:
            guard let handle = extensions.dumpable(type, reader) else { throw .invalid("type") }
            self = .composite(try handle.init(&reader, type))
        }
        guard !isEmpty else { throw Self.emptyError }
    }

    /// Reads the type and the value in a payload.
    public init(
        _ dialect: DumpDialect, from reader: inout DumpReader, order: SipHash,
        limits: EncodingLimits, ahead: Int64, _ extensions: Extensions = .standardTypes
    ) throws(DecodeError) {
        guard let type = DumpFormat.ValueType(try reader.readByte(), dialect) else {
            throw .invalid("type")
        }
        try self.init(
            type, dialect, from: &reader, order: order, limits: limits, ahead: ahead, extensions)
    }

    public var logicalBytes: Int {
        switch self {
        case .string(let text): text.count
        case .list(let list): list.logicalBytes
        case .hash(let hash): hash.logicalBytes
        case .set(let set): set.logicalBytes
        case .sortedSet(let set): set.logicalBytes
        case .composite(let value): value.logicalBytes
        }
    }

    private var isEmpty: Bool {
        switch self {
        case .string, .composite: false
        case .list(let list): list.count == 0
        case .hash(let hash): hash.isEmpty
        case .set(let set): set.isEmpty
        case .sortedSet(let set): set.isEmpty
        }
    }

    private static func packing(_ type: DumpFormat.ValueType) -> DumpElements.Packing? {
        switch type {
        case .intset: .intset
        case .hashListpack, .sortedSetListpack, .quicklistOfListpacks, .setListpack,
            .earlyTimedHashListpack, .timedHashListpack:
            .listpack
        case .listZiplist, .hashZiplist, .sortedSetZiplist, .quicklist: .ziplist
        default: nil
        }
    }

    /// Calls `body` with each element, from one string for all or from one for each.
    static func elements(
        _ type: DumpFormat.ValueType, _ reader: inout DumpReader, perEntry: Int = 1,
        _ body: (Span<UInt8>) throws(DecodeError) -> Void
    ) throws(DecodeError) {
        var text = ByteBuffer()
        if let packing = packing(type) {
            try reader.readString(into: &text)
            return try DumpElements.forEach(in: text.readable, packing) {
                (element) throws(DecodeError) in
                try reader.countElement()
                try body(element)
            }
        }
        let count = try reader.readLength()
        for _ in 0..<count {
            for _ in 0..<perEntry {
                try reader.readString(into: &text)
                try body(text.readable)
            }
        }
    }

    /// Calls `body` with every two elements.
    private static func pairs(
        _ type: DumpFormat.ValueType, _ reader: inout DumpReader,
        _ body: (Span<UInt8>, Span<UInt8>) throws(DecodeError) -> Void
    ) throws(DecodeError) {
        var first = ByteBuffer()
        var isSecond = false
        try elements(type, &reader, perEntry: 2) { element throws(DecodeError) in
            if isSecond {
                try body(first.readable, element)
            } else {
                first.removeAll()
                first.append(element)
            }
            isSecond.toggle()
        }
        guard !isSecond else { throw .invalid("odd number of elements") }
    }

    private static func list(
        _ type: DumpFormat.ValueType, _ reader: inout DumpReader
    ) throws(DecodeError) -> ListValue {
        let list = ListValue()
        guard type == .quicklist || type == .quicklistOfListpacks else {
            try elements(type, &reader) { element throws(DecodeError) in list.pushLast(element) }
            return list
        }
        for _ in 0..<(try reader.readLength()) {
            let isPlain = type == .quicklistOfListpacks ? try reader.readLength() == 1 : false
            guard isPlain else {
                try elements(type, &reader) { element throws(DecodeError) in
                    list.pushLast(element)
                }
                continue
            }
            var element = ByteBuffer()
            try reader.readString(into: &element)
            list.pushLast(element.readable)
        }
        return list
    }

    private static func sortedSet(
        _ type: DumpFormat.ValueType, _ reader: inout DumpReader, _ order: SipHash,
        _ limits: EncodingLimits
    ) throws(DecodeError) -> SortedSetValue {
        // Unpacked until all members are there, so that scores of -0 last if it stays so.
        let set = SortedSetValue(order: order)
        func add(_ member: Span<UInt8>, _ score: Double) throws(DecodeError) {
            guard !score.isNaN, set.set(member, score: score, limits: .unpacked) else {
                throw .invalid("member")
            }
        }
        if type == .sortedSet || type == .sortedSetOfTexts {
            var member = ByteBuffer()
            for _ in 0..<(try reader.readLength()) {
                try reader.readString(into: &member)
                let score =
                    type == .sortedSet ? try reader.readScore() : try reader.readScoreText()
                try add(member.readable, score)
            }
        } else {
            try pairs(type, &reader) { member, text throws(DecodeError) in
                guard let score = DumpElements.score(text) else { throw .invalid("score") }
                try add(member, score)
            }
        }
        return set.packed(order: order, limits: limits)
    }
}

extension SortedSetValue {
    /// Returns a sorted set with these members, in the encoding that the limits call for.
    public func packed(order: SipHash, limits: EncodingLimits) -> SortedSetValue {
        guard !isEmpty, count <= limits.zsetMaxListpackEntries else { return self }
        let copy = SortedSetValue(order: order)
        forEach(in: 0..<count) { member, score in
            _ = copy.set(member, score: score, limits: limits)
            return true
        }
        return copy
    }
}

extension EncodingLimits {
    /// For a sorted set that must keep scores of -0 while it is built.
    public static let unpacked: EncodingLimits = {
        var limits = EncodingLimits()
        limits.zsetMaxListpackEntries = 0
        return limits
    }()
}
