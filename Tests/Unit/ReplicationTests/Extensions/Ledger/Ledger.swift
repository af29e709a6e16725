import Bytes
import Cluster
import Slots
import Store

/// A part of the state that only the tests know: bytes that belong to slots, and move with them.
///
///     head: count | (u16 slot | length) ...      body: the bytes, in the same order
struct Ledger {
    var pages: [UInt16: [UInt8]] = [:]
    /// The pages whose bytes an image has yet to deliver.
    private var missing: [(slot: UInt16, count: Int)] = []

    private var ordered: [(key: UInt16, value: [UInt8])] { pages.sorted { $0.key < $1.key } }
}

extension Ledger: StatePart {
    var isUnused: Bool { pages.isEmpty }

    func encode(into image: inout ByteBuffer) {
        image.append(varint: UInt64(pages.count))
        for (slot, page) in ordered {
            image.append(littleEndian: slot)
            image.append(varint: UInt64(page.count))
        }
    }

    init(decoding reader: inout ByteReader) throws(DecodeError) {
        for _ in 0..<(try reader.readCount()) {
            missing.append((try reader.read(), try reader.readCount()))
        }
    }

    func makeBodyWriter() -> BodyWriter? {
        var left = ordered[...]
        return { image, end in
            while image.count < end, let page = left.popFirst() { image.append(page.value) }
            return left.isEmpty
        }
    }

    var isLoading: Bool { !missing.isEmpty }

    mutating func loadBody(_ bytes: Span<UInt8>) -> Int {
        var used = 0
        while used < bytes.count, isLoading {
            let count = min(missing[0].count, bytes.count - used)
            pages[missing[0].slot, default: []] += bytes.extracting(used..<used + count).copied
            used += count
            missing[0].count -= count
            if missing[0].count == 0 { missing.removeFirst() }
        }
        return used
    }

    mutating func split(at slot: HashSlot) -> Ledger {
        var upper = Ledger()
        upper.pages = pages.filter { $0.key >= slot.raw }
        pages = pages.filter { $0.key < slot.raw }
        return upper
    }

    static func merging(_ sources: [Source], into slots: SlotRange) -> Ledger {
        var merged = Ledger()
        for (slot, page) in sources.flatMap(\.part.pages) where slots.contains(HashSlot(slot)) {
            merged.pages[slot] = page
        }
        return merged
    }

    func feed(into hash: inout StateHash) { feed((0..<HashSlot.count, true), into: &hash) }

    func feed(_ slice: CheckedSlice, into hash: inout StateHash) {
        for (slot, page) in ordered where slice.slots.contains(Int(slot)) {
            hash.feed(Int(slot))
            hash.feed(page.span)
        }
    }

    /// A real part keeps a counter, because this is read for every write.
    var byteCount: Int { pages.values.reduce(0) { $0 + $1.count } }

    func byteCount(inBlock block: Int) -> Int {
        pages.reduce(0) { $0 + (Int($1.key) / HashSlot.perBlock == block ? $1.value.count : 0) }
    }
}
