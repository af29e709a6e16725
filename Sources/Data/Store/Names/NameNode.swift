internal import Bytes

/// A node of a `NameIndex`: ascending names, each stored as its difference from the one before it.
///
///     | used 4 | capacity 4 | latest 4 | entries |
///     entry = shared:varint length:varint rest [child 8]
///
/// A name consists of the first `shared` bytes of the name before it and of `rest`. So of keys such
/// as `user:1001`, `user:1002` only the last digits are stored, and a search compares each byte of a
/// name at most once. Only branches have children; those functions that need to know take
/// `isBranch`.
///
/// A handle, not an owner: functions that may reallocate return the new handle.
///
/// Invariant: `shared` is the exact length of the common prefix, and 0 for the first entry.
@safe
struct NameNode: Equatable {
    // @safe: all offsets come from entries, and entries are written only here.
    private let base: UnsafeMutableRawPointer

    /// A node with more bytes is split if it has more than one entry. A search reads half of a node
    /// on average, and smaller ones take more memory and levels.
    static func bytesMax(isBranch: Bool) -> Int { isBranch ? 512 : 256 }
    private static let headerBytes = 12
    private static let noEntry = UInt32.max

    init(capacity: Int) {
        let capacity = HeapBlock.usable(Self.headerBytes + capacity) - Self.headerBytes
        invariant(capacity < Int(UInt32.max), "names of more than 4 GB in one node")
        unsafe base = .allocate(byteCount: Self.headerBytes + capacity, alignment: 8)
        unsafe base.storeBytes(of: 0, as: UInt32.self)
        unsafe base.storeBytes(of: UInt32(capacity), toByteOffset: 4, as: UInt32.self)
        latest = nil
    }

    private init(address: UInt) { unsafe base = UnsafeMutableRawPointer(bitPattern: address)! }

    private var address: UInt { unsafe UInt(bitPattern: base) }

    static func == (one: NameNode, other: NameNode) -> Bool { one.address == other.address }

    func deallocate() { unsafe base.deallocate() }

    /// Requests the memory that a search would read. Looking up the node's size would already wait for it.
    func prefetch(isBranch: Bool) {
        prefetchMemory(at: address, bytes: Self.bytesMax(isBranch: isBranch) * 3 / 4)
    }

    /// Lets a pass move this node and those below it.
    mutating func defragment(height: Int, _ pass: inout Defragmentation) -> Bool {
        let block = unsafe pass.move(base, bytes: Self.headerBytes + capacity)
        let node = NameNode(address: UInt(bitPattern: block))
        self = node
        guard height > 0 else { return true }
        let places = Array(
            sequence(first: 0) { node.entry($0, isBranch: true).end }.prefix { $0 < node.used })
        return pass.each(places.count) { pass, index in
            var child = node.child(places[index])
            defer { node.setChild(child, at: places[index]) }
            return child.defragment(height: height - 1, &pass)
        }
    }

    /// The size of all entries in bytes.
    private(set) var used: Int {
        get { unsafe Int(base.load(as: UInt32.self)) }
        nonmutating set { unsafe base.storeBytes(of: UInt32(newValue), as: UInt32.self) }
    }

    private var capacity: Int { unsafe Int(base.load(fromByteOffset: 4, as: UInt32.self)) }

    /// The entry that was inserted last, if it is still known.
    private var latest: Int? {
        get {
            let raw = unsafe base.load(fromByteOffset: 8, as: UInt32.self)
            return raw == Self.noEntry ? nil : Int(raw)
        }
        nonmutating set {
            let raw = newValue.map { UInt32($0) } ?? Self.noEntry
            unsafe base.storeBytes(of: raw, toByteOffset: 8, as: UInt32.self)
        }
    }

    /// Heap bytes of the node.
    var heapBytes: Int { HeapBlock.bytes(Self.headerBytes + capacity) }

    private var entries: UnsafeMutableRawPointer { unsafe base + Self.headerBytes }

    // MARK: Entries

    /// An entry, by its offset.
    struct Entry {
        var at: Int
        var shared: Int
        /// Where `rest` is.
        var rest: Range<Int>
        /// The offset of the next entry.
        var end: Int
    }

    @inline(__always)
    func entry(_ at: Int, isBranch: Bool) -> Entry {
        let shared = unsafe Int(entries.load(fromByteOffset: at, as: UInt8.self))
        let count = unsafe Int(entries.load(fromByteOffset: at + 1, as: UInt8.self))
        var start = at + 2
        var rest = start..<start + count
        var common = shared
        if shared | count >= 0x80 {
            var position = at
            common = readLength(&position)
            let count = readLength(&position)
            start = position
            rest = start..<start + count
        }
        return Entry(
            at: at, shared: common, rest: rest, end: rest.upperBound + (isBranch ? 8 : 0))
    }

    private func readLength(_ position: inout Int) -> Int {
        var length = 0
        var shift = 0
        while true {
            let byte = unsafe entries.load(fromByteOffset: position, as: UInt8.self)
            length |= Int(byte & 0x7F) << shift
            position += 1
            if byte < 0x80 { return length }
            shift += 7
        }
    }

    private static func headBytes(_ shared: Int, _ count: Int) -> Int {
        lengthBytes(shared) + lengthBytes(count)
    }

    private static func lengthBytes(_ length: Int) -> Int {
        length < 0x80 ? 1 : (70 - UInt64(length).leadingZeroBitCount) / 7
    }

    /// Writes both lengths of an entry, and returns the offset behind them.
    private func writeHead(_ shared: Int, _ count: Int, at position: Int) -> Int {
        writeLength(count, at: writeLength(shared, at: position))
    }

    private func writeLength(_ length: Int, at position: Int) -> Int {
        var position = position
        var left = length
        while left >= 0x80 {
            let byte = UInt8(truncatingIfNeeded: left) | 0x80
            unsafe entries.storeBytes(of: byte, toByteOffset: position, as: UInt8.self)
            position += 1
            left >>= 7
        }
        unsafe entries.storeBytes(of: UInt8(left), toByteOffset: position, as: UInt8.self)
        return position + 1
    }

    /// Turns `name`, the name before an entry, into the name of the entry.
    func advance(_ name: inout ByteBuffer, to entry: Entry) {
        name.truncate(to: entry.shared)
        name.append(bytes(entry.rest))
    }

    /// Reads the last name before the offset `end`.
    func readName(before end: Int, isBranch: Bool, into name: inout ByteBuffer) {
        name.removeAll()
        var at = 0
        while at < end {
            let entry = entry(at, isBranch: isBranch)
            advance(&name, to: entry)
            at = entry.end
        }
    }

    @_lifetime(borrow self)
    private func bytes(_ range: Range<Int>) -> Span<UInt8> {
        let raw = unsafe UnsafeRawBufferPointer(
            start: entries + range.lowerBound, count: range.count)
        let span = unsafe Span<UInt8>(_unsafeBytes: raw)
        return unsafe _overrideLifetime(span, borrowing: self)
    }

    // MARK: Search

    /// Where a name is, or would be.
    struct Place {
        /// The first entry that is not before the name.
        var at: Int
        /// The entry before that, if there is one.
        var previous: Int?
        /// The lengths of the prefixes that the name has in common with `previous` and with `at`.
        var sharedBefore: Int
        var sharedAfter: Int
        var found: Bool
    }

    /// Finds a name. An entry that shares more with its predecessor than the name does is on the
    /// same side of the name as that predecessor; one that shares less comes after the name. So only
    /// entries that share exactly as much need a look at their bytes.
    func search(_ name: Span<UInt8>, isBranch: Bool) -> Place {
        unsafe name.withUnsafeBufferPointer { unsafe search($0, isBranch: isBranch) }
    }

    private func search(_ name: UnsafeBufferPointer<UInt8>, isBranch: Bool) -> Place {
        let entries = unsafe entries.assumingMemoryBound(to: UInt8.self)
        let used = used
        var at = 0
        var previous: Int?
        var common = 0
        let childBytes = isBranch ? 8 : 0
        while at < used {
            // Nearly all entries end here.
            let (shared, count) = unsafe (Int(entries[at]), Int(entries[at + 1]))
            if shared > common, shared | count < 0x80 {
                previous = at
                at += 2 + count + childBytes
                continue
            }
            let entry = entry(at, isBranch: isBranch)
            if entry.shared < common {
                return Place(
                    at: at, previous: previous, sharedBefore: common, sharedAfter: entry.shared,
                    found: false)
            }
            if entry.shared == common {
                let before = common
                var position = entry.rest.lowerBound
                let end = entry.rest.upperBound
                while position < end, common < name.count,
                    unsafe entries[position] == name[common]
                {
                    position += 1
                    common += 1
                }
                let isNameDone = common == name.count
                var isBehind = isNameDone
                if !isNameDone, position < end {
                    isBehind = unsafe entries[position] > name[common]
                }
                if isBehind {
                    return Place(
                        at: at, previous: previous, sharedBefore: before, sharedAfter: common,
                        found: isNameDone && position == end)
                }
            }
            previous = at
            at = entry.end
        }
        return Place(
            at: at, previous: previous, sharedBefore: common, sharedAfter: 0, found: false)
    }

    /// Whether a name at this place follows the one that was inserted last.
    func continues(_ place: Place) -> Bool { latest != nil && place.previous == latest }

    // MARK: Children

    /// The entry whose child holds a name or would hold it.
    func childEntry(for name: Span<UInt8>) -> Int {
        let place = search(name, isBranch: true)
        return place.found ? place.at : place.previous ?? 0
    }

    func child(_ at: Int) -> NameNode {
        let place = entry(at, isBranch: true).rest.upperBound
        return NameNode(address: unsafe entries.loadUnaligned(fromByteOffset: place, as: UInt.self))
    }

    func setChild(_ child: NameNode, at: Int) {
        let place = entry(at, isBranch: true).rest.upperBound
        unsafe entries.storeBytes(of: child.address, toByteOffset: place, as: UInt.self)
    }

    /// The child, if there is only one.
    var onlyChild: NameNode? { entry(0, isBranch: true).end == used ? child(0) : nil }

    /// The entry of a child and that of a neighbour, the left one first; nil if it has none.
    func neighbours(_ at: Int) -> (Int, Int)? {
        let next = entry(at, isBranch: true).end
        if next < used { return (at, next) }
        guard at > 0 else { return nil }
        var previous = 0
        while true {
            let end = entry(previous, isBranch: true).end
            if end == at { return (previous, at) }
            previous = end
        }
    }

    /// Forgets the first child, for freeing an index node by node. The names are wrong afterwards.
    func forgetFirstChild() { move(from: entry(0, isBranch: true).end, to: 0) }

    // MARK: Changes

    /// Whether a leaf stays within `bytesMax` if the name is added.
    func hasSpace(for name: Span<UInt8>, at place: Place) -> Bool {
        let rest = name.count - place.sharedBefore
        return used + Self.headBytes(place.sharedBefore, rest) + rest
            <= Self.bytesMax(isBranch: false)
    }

    /// Adds a name at its place, with a child in a branch.
    func inserting(_ name: Span<UInt8>, _ child: NameNode?, at place: Place) -> NameNode {
        invariant(!place.found, "a name is in the index twice")
        let isBranch = child != nil
        let rest = name.count - place.sharedBefore
        let size = Self.headBytes(place.sharedBefore, rest) + rest + (isBranch ? 8 : 0)
        // What the next entry has in common with the new one need not be stored any more.
        var dropped = 0
        var head = 0
        var next: Entry?
        if place.at < used {
            let entry = entry(place.at, isBranch: isBranch)
            let cut = place.sharedAfter - entry.shared
            dropped = entry.rest.lowerBound + cut - place.at
            head = Self.headBytes(place.sharedAfter, entry.rest.count - cut)
            next = entry
        }
        let node = withCapacity(size + head - dropped)
        node.move(from: place.at + dropped, to: place.at + size + head)
        var position = node.writeHead(place.sharedBefore, rest, at: place.at)
        node.copy(name.extracting(place.sharedBefore..<name.count), to: position)
        position += rest
        if let child {
            unsafe node.entries.storeBytes(
                of: child.address, toByteOffset: position, as: UInt.self)
            position += 8
        }
        if let next {
            _ = node.writeHead(
                place.sharedAfter, next.shared + next.rest.count - place.sharedAfter, at: position)
        }
        node.latest = place.at
        return node
    }

    /// Removes an entry. The next one gets back the bytes that it had in common with it alone.
    func removing(_ at: Int, isBranch: Bool) -> NameNode {
        let entry = entry(at, isBranch: isBranch)
        latest = nil
        guard entry.end < used else {
            used = at
            return trimmed()
        }
        let next = self.entry(entry.end, isBranch: isBranch)
        let regained = next.shared - entry.shared
        guard regained > 0 else {
            move(from: entry.end, to: at)
            return trimmed()
        }
        let count = regained + next.rest.count
        let start = at + Self.headBytes(entry.shared, count)
        // In this order, because the lengths may take more bytes than before.
        unsafe (entries + start).copyMemory(
            from: entries + entry.rest.lowerBound, byteCount: regained)
        _ = writeHead(entry.shared, count, at: at)
        move(from: next.rest.lowerBound, to: start + regained)
        return trimmed()
    }

    /// Removes a child from a branch. The next child takes over the empty name of the first one.
    func removingChild(_ at: Int) -> NameNode {
        let entry = entry(at, isBranch: true)
        guard at == 0, entry.end < used else { return removing(at, isBranch: true) }
        setChild(child(entry.end), at: 0)
        return removing(entry.end, isBranch: true)
    }

    /// Gives the first child of a branch another name, which must be before the second one's.
    func renamingFirst(to name: Span<UInt8>) -> NameNode {
        let child = child(0)
        let rest = removing(0, isBranch: true)
        return rest.inserting(name, child, at: rest.search(name, isBranch: true))
    }

    /// Where to split a node; nil if it has one entry.
    ///
    /// - Parameter latest: the newest entry, if the one before it is the second newest. Names that
    ///   arrive in ascending order then leave full nodes behind.
    func cut(behind latest: Int?, isBranch: Bool) -> Int? {
        if let latest {
            let next = entry(latest, isBranch: isBranch).end
            if next < used { return next }
            return latest > 0 ? latest : nil
        }
        var at = entry(0, isBranch: isBranch).end
        while at < used {
            let next = entry(at, isBranch: isBranch).end
            if at >= used / 2 || next == used { return at }
            at = next
        }
        return nil
    }

    /// Moves the entries from `cut` on to a new node.
    ///
    /// - Parameter first: gets the first name of the new node, shortened in leaves to what tells it
    ///   from the names before it.
    func split(at cut: Int, isBranch: Bool, first: inout ByteBuffer)
        -> (left: NameNode, right: NameNode)
    {
        readName(before: cut, isBranch: isBranch, into: &first)
        let entry = entry(cut, isBranch: isBranch)
        advance(&first, to: entry)
        let tail = used - entry.rest.upperBound
        let head = Self.headBytes(0, first.count) + first.count
        let right = NameNode(capacity: head + tail + Self.spareBytes)
        right.copy(first.readable, to: right.writeHead(0, first.count, at: 0))
        unsafe (right.entries + head).copyMemory(
            from: entries + entry.rest.upperBound, byteCount: tail)
        right.used = head + tail
        if let latest, latest >= cut {
            right.latest = latest == cut ? 0 : nil
            self.latest = nil
        }
        used = cut
        if isBranch { return (trimmed(), right.renamingFirst(to: Span())) }
        first.truncate(to: entry.shared + 1)
        return (trimmed(), right)
    }

    /// Appends the entries of the next node, and frees that. In a branch its first child must have
    /// its name again.
    func appending(_ next: NameNode, isBranch: Bool) -> NameNode {
        var last = ByteBuffer()
        let at = used
        readName(before: at, isBranch: isBranch, into: &last)
        let first = next.entry(0, isBranch: isBranch)
        let name = next.bytes(first.rest)
        var shared = 0
        while shared < min(last.count, name.count), last.readable[shared] == name[shared] {
            shared += 1
        }
        let head = Self.headBytes(shared, name.count - shared)
        let tail = next.used - first.rest.lowerBound - shared
        let node = withCapacity(head + tail)
        _ = node.writeHead(shared, name.count - shared, at: at)
        unsafe (node.entries + at + head).copyMemory(
            from: next.entries + first.rest.lowerBound + shared, byteCount: tail)
        node.used = at + head + tail
        node.latest = nil
        next.deallocate()
        return node
    }

    // MARK: Memory

    /// Space for some more names, so that not every one moves its node.
    private static let spareBytes = 32

    private func copy(_ bytes: Span<UInt8>, to position: Int) {
        unsafe bytes.withUnsafeBytes { source in
            guard let start = source.baseAddress else { return }
            unsafe (entries + position).copyMemory(from: start, byteCount: source.count)
        }
    }

    /// Moves everything from `start` on to `target`.
    private func move(from start: Int, to target: Int) {
        let count = used - start
        invariant(target + count <= capacity, "a node of names overflows")
        unsafe (entries + target).copyMemory(from: entries + start, byteCount: count)
        used = target + count
    }

    private func withCapacity(_ more: Int) -> NameNode {
        used + more <= capacity ? self : resized(to: used + more + Self.spareBytes)
    }

    private func trimmed() -> NameNode {
        capacity - used > 3 * Self.spareBytes ? resized(to: used + Self.spareBytes) : self
    }

    private func resized(to capacity: Int) -> NameNode {
        let node = NameNode(capacity: capacity)
        unsafe node.entries.copyMemory(from: entries, byteCount: used)
        node.used = used
        node.latest = latest
        deallocate()
        return node
    }
}
