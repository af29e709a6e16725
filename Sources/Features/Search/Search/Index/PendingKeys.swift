internal import Bytes

/// The keys that an index has yet to read, oldest first, each once.
struct PendingKeys {
    private var names = TermTable()
    /// By name.
    private var isQueued: [Bool] = []
    private var queue: [UInt32] = []
    private var head = 0

    var count: Int { queue.count - head }
    var isEmpty: Bool { count == 0 }
    var heapBytes: Int { names.heapBytes + isQueued.heapBytes + queue.heapBytes }

    mutating func add(_ key: Span<UInt8>, position: UInt64) {
        let number = names.intern(key, hash: position)
        if number == isQueued.count { isQueued.append(false) }
        if !exchange(&isQueued[number], with: true) { queue.append(UInt32(number)) }
    }

    mutating func add(all other: PendingKeys) {
        for number in other.queue[other.head...] {
            add(other.names[Int(number)], position: other.names.hash(of: Int(number)))
        }
    }

    /// Copies the oldest key.
    func copyFirst(to key: inout ByteBuffer) {
        key.removeAll(keepingCapacityUpTo: 4096)
        key.append(names[Int(queue[head])])
    }

    mutating func removeFirst() {
        isQueued[Int(queue[head])] = false
        advance()
    }

    /// Moves the oldest key to the end.
    mutating func deferFirst() {
        queue.append(queue[head])
        advance()
    }

    private mutating func advance() {
        head += 1
        guard 2 * head >= queue.count else { return }
        queue.removeFirst(head)
        head = 0
        if names.count > 1024, names.count > 8 * queue.count {
            add(all: exchange(&self, with: PendingKeys()))
        } else if queue.isEmpty {
            names.removeAll()
            isQueued.removeAll(keepingCapacity: true)
        }
    }
}
