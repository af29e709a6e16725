internal import Bytes

/// The old contents of long strings that a speculative execution changes in place, so that SETBIT on a large string costs no copy of it.
///
/// When a speculative execution keeps a string that nothing else refers to, the key and the kept copy share its bytes, and the key's slice
/// is *editable*. Nobody reads the kept copy before the speculative execution ends, and by then this log has restored the bytes.
struct StringUndoLog: ~Copyable {
    /// The strings with their lengths and capacities before the speculative execution, in bytes.
    private var strings: [(bytes: SharedBytes, count: Int, capacity: Int)] = []
    /// What was overwritten, oldest first. The old bytes are in `overwritten`, in the same order.
    private var patches: [(bytes: SharedBytes, range: Range<Int>)] = []
    private var overwritten = ByteBuffer()

    /// Lets a string that the speculative execution has just begun to share be changed in place.
    mutating func track(_ open: OpenItem) {
        let slice = unsafe open.item.box(of: SharedSlice.self)
        unsafe slice.pointee.isEditable = true
        let bytes = unsafe slice.pointee.owner
        var capacity = 0
        unsafe bytes.mutate { capacity = $0.capacity }
        strings.append((bytes, bytes.count, capacity))
    }

    /// Call this before overwriting a range of an editable string. The range may exceed the string.
    mutating func save(_ range: Range<Int>, of bytes: SharedBytes) {
        let range = range.clamped(to: 0..<bytes.count)
        overwritten.append(bytes.span.extracting(range))
        patches.append((bytes, range))
    }

    /// Restores all strings, and forgets them.
    mutating func rollBack() {
        var end = overwritten.count
        let old = overwritten.take()
        while let (bytes, range) = patches.popLast() {
            end -= range.count
            unsafe bytes.mutate { buffer in
                var target = buffer.mutableReadable
                for offset in 0..<range.count {
                    target[range.lowerBound + offset] = old.readable[end + offset]
                }
            }
        }
        patches = []
        while let (bytes, count, capacity) = strings.popLast() {
            unsafe bytes.mutate { buffer in
                buffer.truncate(to: count)
                buffer.trim(toCapacity: capacity)
            }
        }
    }
}
