public import Bytes
internal import DequeModule
internal import Slots
public import Store

// The replicated part of the table, as bytes and as a digest:
//
//     limits: bytes | idle ms | last opened | u64 chain
//     count of horizons | (owner << 32 + opener | number) ...
//     count of sessions | (owner << 32 + group | number | window | i64 last used | floor | count of replies |
//         (sequence - floor | u64 digest | 0, or 1 + length | reply) ... | (u16 first | u16 last) ...) ...   longest idle first
//
// The upper 32 bits of the window count the ranges of expired slots at the end.
//
// Numbers without a type are LEB128. The order of the sessions is part of the state, because it
// determines which session is evicted next.
extension ClientSessions: StatePart {
    public func encode(into image: inout ByteBuffer) {
        image.append(varint: UInt64(limits.bytes))
        image.append(varint: UInt64(limits.idleMilliseconds))
        image.append(varint: lastOpened)
        image.append(littleEndian: chain)
        image.append(varint: UInt64(horizons.count))
        for (origin, number) in horizons.sorted(by: { $0.key < $1.key }) {
            image.append(varint: origin)
            image.append(varint: number)
        }
        image.append(varint: UInt64(count))
        for entry in byLastUse { Self.encode(entry, into: &image) }
    }

    private static func encode(_ entry: Entry, into image: inout ByteBuffer) {
        image.append(varint: entry.session.origin)
        image.append(varint: entry.session.number)
        image.append(varint: UInt64(entry.expiredSlots.count << 32 | entry.session.window))
        image.append(littleEndian: entry.lastUsed)
        image.append(varint: entry.floor)
        image.append(varint: UInt64(entry.replies.count))
        for response in entry.replies {
            image.append(varint: response.sequence - entry.floor)
            image.append(littleEndian: response.digest)
            image.append(varint: UInt64(response.reply.map { $0.count + 1 } ?? 0))
            if let reply = response.reply { image.append(reply) }
        }
        for slots in entry.expiredSlots {
            image.append(littleEndian: slots.first.raw)
            image.append(littleEndian: slots.last.raw)
        }
    }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        let limits = Limits(
            bytes: try reader.readCount(), idleMilliseconds: Int64(try reader.readCount()))
        let lastOpened = try reader.readVarint()
        let chain: UInt64 = try reader.read()
        var horizons: [UInt64: UInt64] = [:]
        for _ in 0..<(try reader.readCount()) {
            let origin = try reader.readVarint()
            guard horizons.updateValue(try reader.readVarint(), forKey: origin) == nil else {
                throw .invalid("opener of sessions")
            }
        }
        self.init(limits: limits, lastOpened: lastOpened, chain: chain, horizons: horizons)
        var last = Int64.min
        for _ in 0..<(try reader.readCount()) {
            let entry = try Self.decodeEntry(&reader)
            guard entry.lastUsed >= last, restore(entry) else { throw .invalid("session order") }
            last = entry.lastUsed
        }
    }

    private static func decodeEntry(_ reader: inout ByteReader) throws(DecodeError) -> Entry {
        let origin = try reader.readVarint()
        let number: Int64 = try reader.readNumber("session")
        let counts = try reader.readVarint()
        let window = Int(UInt32(truncatingIfNeeded: counts))
        guard window >= 1, window <= OnceSession.windowMax else { throw .invalid("window") }
        let session = OnceSession(
            group: UInt32(truncatingIfNeeded: origin), number: UInt64(number), window: window,
            owner: UInt32(origin >> 32))
        var entry = Entry(session: session, lastUsed: try reader.read())
        entry.floor = try reader.readVarint()
        let count = try reader.readCount()
        guard count <= window else { throw .invalid("replies") }
        for _ in 0..<count {
            let (sequence, overflow) = entry.floor.addingReportingOverflow(try reader.readVarint())
            guard !overflow, sequence > entry.replies.last?.sequence ?? entry.floor else {
                throw .invalid("sequence of a request")
            }
            let digest: UInt64 = try reader.read()
            let length = try reader.readCount()
            var reply: [UInt8]?
            if length > 0 { reply = try reader.readBytes(length - 1).copied }
            entry.replyBytes += reply?.count ?? 0
            entry.replies.append(KeptReply(sequence: sequence, digest: digest, reply: reply))
        }
        for _ in 0..<counts >> 32 {
            let (first, last): (UInt16, UInt16) = (try reader.read(), try reader.read())
            guard first <= last, last < UInt16(HashSlot.count) else { throw .invalid("slots") }
            entry.expiredSlots.append(SlotRange(HashSlot(first), HashSlot(last)))
        }
        return entry
    }

    public func feed(into hash: inout StateHash) {
        feedSummary(into: &hash)
        hash.feed(limits.bytes)
        hash.feed(limits.idleMilliseconds)
        for (origin, number) in horizons.sorted(by: { $0.key < $1.key }) {
            hash.feed(origin)
            hash.feed(number)
        }
        for entry in byLastUse {
            hash.feed(entry.session.origin)
            hash.feed(entry.session.number)
            hash.feed(entry.lastUsed)
            hash.feed(entry.floor)
            for slots in entry.expiredSlots { hash.feed(Int(slots.first.raw) << 16 | slots.count) }
            for response in entry.replies {
                hash.feed(response.sequence)
                hash.feed(response.digest)
                hash.feed(response.reply?.count ?? -1)
                if let reply = response.reply { hash.feed(reply.span) }
            }
        }
    }

    public func feed(_ slice: CheckedSlice, into hash: inout StateHash) {
        if slice.isFirst { feedSummary(into: &hash) }
    }

    /// The chain covers every reply that was ever recorded.
    private func feedSummary(into hash: inout StateHash) {
        hash.feed(chain)
        hash.feed(lastOpened)
        hash.feed(count)
        hash.feed(byteCount)
    }
}
