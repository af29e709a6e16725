internal import Bytes

/// One file on the simulated disk: what a read returns now, and what a power cut would leave.
///
/// Pages of 4 KiB are allocated on their first write, and unwritten pages read as zeros, so a
/// preallocated segment costs nothing. A sector (512 bytes) is written completely or not at all.
/// Every sector that changed since the last sync is dirty and has two versions.
struct VirtualFile {
    static let pageBytes = 4096
    static let sectorBytes = 512
    private static let blankPage = [UInt8](repeating: 0, count: pageBytes)

    private var pages: [Int: [UInt8]] = [:]
    /// The durable contents of dirty sectors, by sector number.
    private var durable: [Int: [UInt8]] = [:]
    private(set) var dirty: [Int] = []
    private(set) var size = 0

    init() {}

    /// A file with these bytes, all of them durable.
    init(_ bytes: [UInt8]) {
        size = bytes.count
        store(offset: 0, bytes: bytes)
    }

    /// Appends zeros up to this size, durably.
    mutating func grow(to bytes: Int) { size = max(size, bytes) }

    /// Reads `count` bytes, fewer at the end of the file.
    func read(offset: Int, count: Int) -> [UInt8] {
        guard offset < size, count > 0 else { return [] }
        let end = min(size, offset + count)
        var bytes: [UInt8] = []
        bytes.reserveCapacity(end - offset)
        var position = offset
        while position < end {
            let inPage = position % Self.pageBytes
            let length = min(Self.pageBytes - inPage, end - position)
            let page = pages[position / Self.pageBytes] ?? Self.blankPage
            bytes.append(contentsOf: page[inPage..<inPage + length])
            position += length
        }
        return bytes
    }

    /// Writes into the cache; durable only after `sync`.
    mutating func write(offset: Int, bytes: [UInt8]) {
        guard !bytes.isEmpty else { return }
        let end = offset + bytes.count
        for sector in offset / Self.sectorBytes...(end - 1) / Self.sectorBytes
        where durable[sector] == nil {
            let start = sector * Self.sectorBytes
            var before = read(offset: start, count: Self.sectorBytes)
            before.append(contentsOf: repeatElement(0, count: Self.sectorBytes - before.count))
            durable[sector] = before
            dirty.append(sector)
        }
        size = max(size, end)
        store(offset: offset, bytes: bytes)
    }

    private mutating func store(offset: Int, bytes: [UInt8]) {
        var done = 0
        while done < bytes.count {
            let position = offset + done
            let inPage = position % Self.pageBytes
            let length = min(Self.pageBytes - inPage, bytes.count - done)
            let number = position / Self.pageBytes
            let page = pages[number] ?? Self.blankPage
            // Copies of slices are fast in debug builds, too.
            pages[number] = Array(
                page[..<inPage] + bytes[done..<done + length] + page[(inPage + length)...])
            done += length
        }
    }

    /// Makes everything written so far durable.
    mutating func sync() {
        durable.removeAll(keepingCapacity: true)
        dirty.removeAll(keepingCapacity: true)
    }

    /// The power fails. `keeping` tells how many bytes of the next unsynced sector survive. Returns
    /// how many sectors lost something.
    mutating func powerCut(keeping: () -> Int) -> Int {
        var lost = 0
        for sector in dirty {
            let kept = keeping()
            let start = sector * Self.sectorBytes + kept
            guard kept < Self.sectorBytes, start < size, let before = durable[sector] else {
                continue
            }
            let old = Array(before[kept...].prefix(size - start))
            if read(offset: start, count: old.count) != old { lost += 1 }
            store(offset: start, bytes: old)
        }
        sync()
        return lost
    }

    /// Flips one bit, durably.
    mutating func flipBit(offset: Int, bit: Int) {
        let flipped = read(offset: offset, count: 1).map { $0 ^ (1 << UInt8(bit)) }
        store(offset: offset, bytes: flipped)
    }

    /// A hash over size and content, for comparing runs.
    var checksum: UInt32 {
        var crc: UInt32 = 0
        for number in pages.keys.sorted() {
            guard let page = pages[number] else { continue }
            crc = CRC32C.checksum([UInt8(truncatingIfNeeded: number)].span, continuing: crc)
            crc = CRC32C.checksum(page.span, continuing: crc)
        }
        return crc
    }
}
