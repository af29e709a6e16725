internal import Bytes
internal import Store

/// Finds and removes repeated names in packed objects, in O(n log n) even if the names were chosen to collide.
enum DuplicateNames {
    private static var probesMax: Int { 64 }

    /// False only if the object's own names are distinct. O(n).
    static func mayOccur(in object: Packed) -> Bool {
        var all = object.body
        let values = all.skip(.max)
        invariant(values.isMultiple(of: 2), "a name without a value")
        guard values > 2 else { return false }
        let slots = 1 << (Int.bitWidth - (values - 1).leadingZeroBitCount)
        // A hash table of the names' offsets, on the stack for up to 128 members.
        return unsafe withUnsafeTemporaryAllocation(of: UInt32.self, capacity: slots) { table in
            unsafe table.initialize(repeating: 0)
            var rest = object.body
            while let name = rest.next() {
                _ = rest.take()
                var slot = Int(truncatingIfNeeded: XXH3.hash(name.whole)) & (slots - 1)
                var probes = 0
                while unsafe table[slot] != 0 {
                    let other = unsafe object + Int(table[slot])
                    probes += 1
                    if probes > probesMax { return true }
                    if name.tag == other.tag, order(name, other) == .equal { return true }
                    slot = (slot + probes) & (slots - 1)
                }
                unsafe table[slot] = UInt32(name - object)
            }
            return false
        }
    }

    /// Copies a value. In all its objects, each name keeps its first place and its last value.
    static func remove(from value: Packed, into output: inout ByteBuffer) {
        guard value.isContainer else { return output.append(value.whole) }
        let start = output.beginContainer(value.shape)
        if value.shape == .object, mayOccur(in: value) {
            for case let name? in survivors(of: value) {
                output.append(name.whole)
                remove(from: name.next, into: &output)
            }
        } else {
            for child in value.body { remove(from: child, into: &output) }
        }
        output.setHeader(at: start, end: output.count)
    }

    /// For the first occurrence of each name, its last one; nil for the others.
    private static func survivors(of object: Packed) -> [Packed?] {
        var members: [(hash: UInt64, name: Packed, index: Int)] = []
        var rest = object.body
        while let name = rest.next() {
            _ = rest.take()
            members.append((XXH3.hash(name.whole), name, members.count))
        }
        // The sort is stable.
        members.sort { $0.hash == $1.hash ? order($0.name, $1.name) == .before : $0.hash < $1.hash }
        var survivors = [Packed?](repeating: nil, count: members.count)
        var first = members[0]
        for member in members {
            if member.hash != first.hash || order(member.name, first.name) != .equal {
                first = member
            }
            survivors[first.index] = member.name
        }
        return survivors
    }

    private static func order(_ one: Packed, _ other: Packed) -> ContentOrder {
        ContentOrder.compare(one.whole, other.whole)
    }
}
