internal import Bytes
internal import Raft
internal import Store

/// A group's share in the cross-group transactions, as part of its replicated state.
///
/// 1. A key is locked by one part that may write, or by any number that only read.
/// 2. A part that has locked all keys is the only one.
/// 3. Nothing changes a locked key, not even its expiry. So a prepared write does at the commit what it did when its reply
///    was computed.
/// 4. A transaction that `resolve` has aborted never begins afterwards (`fences`).
/// 5. A group is split only while it has no parts, and retires only while it has no decisions either.
struct TransactionTable {
    /// What one transaction has in this group.
    struct Part {
        let home: GroupID
        let isShared: Bool
        /// The log time of its first step.
        let since: LogTime
        /// The limits of then, since the encoding of a value can show in a reply.
        let limits: EncodingLimits
        /// The locked keys, each with the log time at which it stands still.
        var keys: [UInt64: Int64] = [:]
        /// Since when all keys are locked.
        var allSince: Int64?
        /// The prepared writes, as a list of `Operation`, and what each of them is executed with.
        var writes: [UInt8] = []
        var circumstances: [ExecutionInputs] = []
        /// What the writes will allocate at the commit. A leader leaves that free. Not replicated state.
        var reservedBytes = 0

        var byteCount: Int { writes.count + 16 * (keys.count + circumstances.count) + 64 }
    }

    struct ExecutionInputs {
        var time: Int64
        var seed: UInt64
    }

    /// A committed transaction that other groups may still ask about.
    struct Decision {
        let others: [GroupID]
        let time: Int64
    }

    private(set) var parts: [TransactionID: Part] = [:]
    /// By key: how many parts share it, or `exclusive`.
    private var locks: [UInt64: Int] = [:]
    private static let exclusive = -1
    private var isAllLocked = false
    private(set) var byteCount = 0
    var decisions: [TransactionID: Decision] = [:]
    /// For each node, the newest of its transactions that `resolve` has aborted.
    private var fences: [UInt16: TransactionID] = [:]
    /// The group is about to be split or merged, and takes no new transactions.
    var isClosed = false

    var isEmpty: Bool { parts.isEmpty && decisions.isEmpty && fences.isEmpty && !isClosed }

    /// Keys that expire later than this must stay, because a part may see them alive. O(parts).
    var expiryLimit: Int64 {
        parts.isEmpty ? .max : parts.values.reduce(.max) { min($0, $1.since.time) }
    }

    /// Whether a transaction other than `own` has locked what the footprint needs.
    func blocks(_ footprint: Footprint, for own: TransactionID? = nil) -> Bool {
        let held = own.flatMap { parts[$0]?.keys }
        guard parts.count > (held == nil ? 0 : 1) else { return false }
        if footprint.isAll || isAllLocked { return true }
        return footprint.keys.contains { key in
            guard let lock = locks[key], held?[key] == nil else { return false }
            return footprint.writes || lock == Self.exclusive
        }
    }

    /// Whether a transaction that may write has locked the key with this digest.
    func isLockedForWriting(_ key: UInt64) -> Bool {
        !parts.isEmpty && (isAllLocked || locks[key] == Self.exclusive)
    }

    func mayBegin(_ id: TransactionID) -> Bool {
        parts[id] == nil && fences[id.origin.node].map { $0 < id } ?? true
    }

    mutating func fence(_ id: TransactionID) {
        fences[id.origin.node] = max(id, fences[id.origin.node] ?? id)
    }

    /// Adds a part, and takes its locks.
    mutating func add(_ part: Part, as id: TransactionID) {
        invariant(
            !isAllLocked && (part.allSince == nil || parts.isEmpty), "all keys are locked twice")
        for key in part.keys.keys {
            let former = locks.updateValue(part.isShared ? 1 : Self.exclusive, forKey: key)
            guard let former else { continue }
            invariant(part.isShared && former != Self.exclusive, "a key is locked twice")
            locks[key] = former + 1
        }
        isAllLocked = part.allSince != nil
        byteCount += part.byteCount
        parts[id] = part
    }

    /// Takes a part out, and releases its locks.
    mutating func remove(_ id: TransactionID) -> Part? {
        guard let part = parts.removeValue(forKey: id) else { return nil }
        for key in part.keys.keys {
            guard let lock = locks.removeValue(forKey: key) else {
                invariantFailed("a lock is lost")
            }
            if lock > 1 { locks[key] = lock - 1 }
        }
        isAllLocked = false
        byteCount -= part.byteCount
        return part
    }

    func checkInvariants() {
        invariant(
            locks.values.reduce(0) { $0 + abs($1) }
                == parts.values.reduce(0) { $0 + $1.keys.count },
            "a lock without its transaction")
        invariant(
            byteCount == parts.values.reduce(0) { $0 + $1.byteCount },
            "transactions miscount their bytes")
        invariant(
            decisions.keys.allSatisfy { parts[$0] == nil }, "a decided transaction is still open")
    }
}

// In an image, with every list in ascending order and behind its count:
//
//     u8 closed | fence ... | (id | i64 time | group ...) ... | (id | part) ...
//     part: home | u8 flags | log time | 9 limits | [i64 all since] | (u64 key | i64 time) ... |
//           length | writes | (i64 time | u64 seed) ...
extension TransactionTable {
    func encode(into image: inout ByteBuffer) {
        image.append(isClosed ? 1 : 0)
        image.append(varint: UInt64(fences.count))
        for id in fences.values.sorted() { id.encode(into: &image) }
        image.append(varint: UInt64(decisions.count))
        for (id, decision) in decisions.sorted(by: { $0.key < $1.key }) {
            id.encode(into: &image)
            image.append(littleEndian: decision.time)
            image.append(varint: UInt64(decision.others.count))
            for group in decision.others { image.append(varint: UInt64(group.raw)) }
        }
        image.append(varint: UInt64(parts.count))
        for (id, part) in parts.sorted(by: { $0.key < $1.key }) {
            id.encode(into: &image)
            part.encode(into: &image)
        }
    }

    init(decoding reader: inout ByteReader) throws(DecodeError) {
        self.init()
        isClosed = try reader.read(UInt8.self) == 1
        for _ in 0..<(try reader.readCount()) { fence(try TransactionID(from: &reader)) }
        for _ in 0..<(try reader.readCount()) {
            let id = try TransactionID(from: &reader)
            let time: Int64 = try reader.read()
            var others: [GroupID] = []
            for _ in 0..<(try reader.readCount()) {
                others.append(GroupID(try reader.readNumber()))
            }
            decisions[id] = Decision(others: others, time: time)
        }
        for _ in 0..<(try reader.readCount()) {
            let id = try TransactionID(from: &reader)
            let part = try Part(from: &reader)
            let footprint = Footprint(
                keys: Array(part.keys.keys), isAll: part.allSince != nil, writes: !part.isShared)
            guard parts[id] == nil, !blocks(footprint) else { throw .invalid("locks") }
            add(part, as: id)
        }
    }
}

extension TransactionTable.Part {
    fileprivate func encode(into image: inout ByteBuffer) {
        image.append(varint: UInt64(home.raw))
        image.append((isShared ? 1 : 0) | (allSince != nil ? 2 : 0))
        since.encode(into: &image)
        for limit in limits.fields { image.append(varint: UInt64(limit)) }
        if let allSince { image.append(littleEndian: allSince) }
        image.append(varint: UInt64(keys.count))
        for (key, time) in keys.sorted(by: { $0.key < $1.key }) {
            image.append(littleEndian: key)
            image.append(littleEndian: time)
        }
        image.append(lengthPrefixed: writes.span)
        for each in circumstances {
            image.append(littleEndian: each.time)
            image.append(littleEndian: each.seed)
        }
    }

    fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
        home = GroupID(try reader.readNumber())
        let flags: UInt8 = try reader.read()
        isShared = flags & 1 != 0
        since = try LogTime(from: &reader)
        var limits = EncodingLimits()
        for index in limits.fields.indices { limits.setField(index, to: try reader.readCount()) }
        self.limits = limits
        if flags & 2 != 0 { allSince = try reader.read(Int64.self) }
        for _ in 0..<(try reader.readCount()) {
            let key: UInt64 = try reader.read()
            keys[key] = try reader.read(Int64.self)
        }
        let list = try reader.readLengthPrefixed()
        guard Operation.version(of: list, mayWrite: true) != nil else {
            throw .invalid("prepared writes")
        }
        writes = list.copied
        var count = 0
        Operation.forEach(in: list) { _, _, _, _ in count += 1 }
        for _ in 0..<count {
            circumstances.append(
                TransactionTable.ExecutionInputs(time: try reader.read(), seed: try reader.read()))
        }
    }
}
