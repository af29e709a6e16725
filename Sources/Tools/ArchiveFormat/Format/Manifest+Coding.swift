internal import Bytes
internal import Slots

extension Manifest {
    /// The contents of its object.
    public var encoded: [UInt8] { packed }

    /// Decodes the contents of the object `name`.
    public init(decoding contents: [UInt8], of name: String) throws(ArchiveError) {
        self = try Self.unpack(contents, of: name)
    }
}

extension Manifest: Packable {
    func pack(into bytes: inout ByteBuffer) { bytes.put(link, previous, contents) }

    static func unpack(from reader: inout ByteReader) throws(DecodeError) -> Self {
        try Self(link: reader.field(), previous: reader.field(), contents: reader.field())
    }
}

extension Manifest.Link: Packable {
    func pack(into bytes: inout ByteBuffer) { bytes.put(number, checkpoint, nonce) }

    static func unpack(from reader: inout ByteReader) throws(DecodeError) -> Self {
        var link = Self()
        link.number = try reader.field()
        link.checkpoint = try reader.field()
        link.nonce = try reader.field()
        return link
    }
}

extension Manifest.Contents: Packable {
    func pack(into bytes: inout ByteBuffer) {
        switch self {
        case .checkpoint(let catalog): bytes.put(1, catalog)
        case .change(let change): bytes.put(2, change)
        }
    }

    static func unpack(from reader: inout ByteReader) throws(DecodeError) -> Self {
        switch try reader.readVarint() {
        case 1: return try .checkpoint(reader.field())
        case 2: return try .change(reader.field())
        default: throw .invalid("kind of manifest")
        }
    }
}

extension CatalogChange: Packable {
    func pack(into bytes: inout ByteBuffer) {
        switch self {
        case .claim: bytes.put(1)
        case .begin(let timeline): bytes.put(2, timeline)
        case .append(let id, let chunk, let events): bytes.put(3, id, chunk, events)
        case .beginBackup(let id): bytes.put(4, id)
        case .addBase(let id, let base): bytes.put(5, id, base)
        case .compact(let id, let names, let chunk): bytes.put(6, id, names, chunk)
        case .expire(let id, let backup): bytes.put(7, id, backup)
        case .verify(let record): bytes.put(8, record)
        case .promote(let promotion): bytes.put(9, promotion)
        }
    }

    static func unpack(from reader: inout ByteReader) throws(DecodeError) -> Self {
        switch try reader.readVarint() {
        case 1: return .claim
        case 2: return try .begin(reader.field())
        case 3: return try .append(timeline: reader.field(), reader.field(), reader.field())
        case 4: return try .beginBackup(timeline: reader.field())
        case 5: return try .addBase(timeline: reader.field(), reader.field())
        case 6: return try .compact(timeline: reader.field(), reader.field(), reader.field())
        case 7: return try .expire(timeline: reader.field(), before: reader.field())
        case 8: return try .verify(reader.field())
        case 9: return try .promote(reader.field())
        default: throw .invalid("kind of change")
        }
    }
}

extension Catalog: Packable {
    func pack(into bytes: inout ByteBuffer) { bytes.put(timelines, promotion, verification) }

    static func unpack(from reader: inout ByteReader) throws(DecodeError) -> Self {
        var catalog = Self()
        catalog.timelines = try reader.field()
        catalog.promotion = try reader.field()
        catalog.verification = try reader.field()
        return catalog
    }
}

extension Timeline: Packable {
    func pack(into bytes: inout ByteBuffer) {
        bytes.put(id, reason, map, skipList, groups, chunks, backups, isBackingUp, newest, points)
    }

    static func unpack(from reader: inout ByteReader) throws(DecodeError) -> Self {
        try Self(
            id: reader.field(), reason: reader.field(), map: reader.field(),
            skipList: reader.field(), groups: reader.field(), chunks: reader.field(),
            backups: reader.field(), isBackingUp: reader.field(), newest: reader.field(),
            points: reader.field())
    }
}

extension ArchivedGroup: Packable {
    func pack(into bytes: inout ByteBuffer) {
        bytes.put(slotsAtBirth, slots, parents, start, end, successor, baseIndexMin, bases)
    }

    static func unpack(from reader: inout ByteReader) throws(DecodeError) -> Self {
        try Self(
            slotsAtBirth: reader.field(), slots: reader.field(), parents: reader.field(),
            start: reader.field(), end: reader.field(), successor: reader.field(),
            baseIndexMin: reader.field(), bases: reader.field())
    }
}

extension ArchivedBase: Packable {
    func pack(into bytes: inout ByteBuffer) { bytes.put(id, fileBytes, parts) }

    static func unpack(from reader: inout ByteReader) throws(DecodeError) -> Self {
        try Self(id: reader.field(), fileBytes: reader.field(), parts: reader.field())
    }
}

extension NamedPoint: Packable {
    func pack(into bytes: inout ByteBuffer) { bytes.put(id, name, label, time, cut) }

    static func unpack(from reader: inout ByteReader) throws(DecodeError) -> Self {
        try Self(
            id: reader.field(), name: reader.field(), label: reader.field(), time: reader.field(),
            cut: reader.field())
    }
}

extension LogEvents: Packable {
    func pack(into bytes: inout ByteBuffer) { bytes.put(handovers, lastCut, points) }

    static func unpack(from reader: inout ByteReader) throws(DecodeError) -> Self {
        try Self(handovers: reader.field(), lastCut: reader.field(), points: reader.field())
    }
}

extension Handover: Packable {
    /// Follows the child in the place of an optional slot's 0 or 1.
    private static let tenantsTag = 2

    func pack(into bytes: inout ByteBuffer) {
        guard let tenants else { return bytes.put(entry, child, slot) }
        bytes.put(entry, child, Self.tenantsTag, tenants)
    }

    static func unpack(from reader: inout ByteReader) throws(DecodeError) -> Self {
        var handover = try Self(entry: reader.field(), child: reader.field())
        switch try Int.unpack(from: &reader) {
        case 0: break
        case 1: handover.slot = try HashSlot.unpack(from: &reader)
        case tenantsTag:
            handover.tenants = try SlotRange.unpack(from: &reader)
            handover.slot = handover.tenants?.first
        default: throw .invalid("kind of a handover")
        }
        return handover
    }
}

extension Promotion: Packable {
    func pack(into bytes: inout ByteBuffer) { bytes.put(timeline, cut, record) }

    static func unpack(from reader: inout ByteReader) throws(DecodeError) -> Self {
        try Self(timeline: reader.field(), cut: reader.field(), record: reader.field())
    }
}

extension VerificationRecord: Packable {
    func pack(into bytes: inout ByteBuffer) { bytes.put(attempted, succeeded, problem) }

    static func unpack(from reader: inout ByteReader) throws(DecodeError) -> Self {
        try Self(attempted: reader.field(), succeeded: reader.field(), problem: reader.field())
    }
}
