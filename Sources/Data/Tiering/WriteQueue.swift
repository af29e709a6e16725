internal import Bytes

/// Values that are not in the store yet, and ids that are still to be deleted from it. One put and one delete are in
/// flight at most, and both are retried while the disk is full.
struct WriteQueue {
    private static let batchBytes = 1 << 20
    private static let deletionsPerCommand = 4096
    private static let retryTime = Interval.milliseconds(250)
    /// Each one may rewrite the whole store.
    private static let reclaimInterval = Interval.seconds(2)

    /// Oldest first. Reads are served from them.
    private var batches: [ValueBatch] = []
    /// How many of `batches`, from the front, a store has seen. They are immutable.
    private var sealedCount = 0
    private var isPutting = false
    private var nextID: ValueID = 1
    private(set) var byteCount = 0

    private var deletions: [ValueID] = []
    /// Released ids that are still in `batches`. Their deletion must not overtake their put.
    private var earlyDeletions: [ValueID] = []
    private var deleting: (ids: [ValueID], reclaims: Bool)?
    var wantsReclaim = false
    private var reclaimAt = Instant(nanoseconds: .min)

    private var putAt = Instant(nanoseconds: .min)
    private var deleteAt = Instant(nanoseconds: .min)
    /// Since when puts fail for lack of space.
    private(set) var fullSince: Instant?

    mutating func add(_ encode: (inout ByteBuffer) -> Void) -> StoredValue {
        if batches.count == sealedCount || batches[batches.count - 1].byteCount >= Self.batchBytes {
            batches.append(ValueBatch(firstID: nextID))
        }
        var value = StoredValue(id: nextID, length: 0)
        batches[batches.count - 1].add { bytes in
            let start = bytes.count
            encode(&bytes)
            value = StoredValue(id: value.id, length: bytes.count - start)
            let checksum = value.checksum(of: bytes.readable.extracting(last: value.length))
            bytes.append(littleEndian: checksum)
        }
        nextID += 1
        byteCount += value.length + StoredValue.checksumBytes
        return value
    }

    /// The batch that still holds a value; nil if the value is in the store.
    func batch(of id: ValueID) -> ValueBatch? {
        guard !batches.isEmpty, id >= batches[0].firstID else { return nil }
        return batches.last { $0.ids.contains(id) }
    }

    mutating func delete(_ id: ValueID) {
        if batch(of: id) == nil { deletions.append(id) } else { earlyDeletions.append(id) }
    }

    mutating func takeCommands(into commands: inout [StoreCommand], now: Instant) {
        if !isPutting, !batches.isEmpty, now >= putAt {
            isPutting = true
            sealedCount = max(1, sealedCount)
            commands.append(.put(batches[0]))
        }
        let reclaims =
            wantsReclaim && now >= reclaimAt && deletions.count <= Self.deletionsPerCommand
        guard deleting == nil, now >= deleteAt, !deletions.isEmpty || reclaims else { return }
        let ids = Array(deletions.suffix(Self.deletionsPerCommand))
        deletions.removeLast(ids.count)
        if deletions.isEmpty { deletions = [] }
        if reclaims {
            wantsReclaim = false
            reclaimAt = now + Self.reclaimInterval
        }
        deleting = (ids, reclaims)
        commands.append(.delete(ids, reclaimsSpace: reclaims))
    }

    /// When `takeCommands` has something that it does not have now.
    var deadline: Instant {
        var deadline = isPutting || batches.isEmpty ? Instant.distantFuture : putAt
        guard deleting == nil else { return deadline }
        if !deletions.isEmpty { deadline = min(deadline, deleteAt) }
        return wantsReclaim ? min(deadline, max(deleteAt, reclaimAt)) : deadline
    }

    mutating func written(isFull: Bool, now: Instant) {
        invariant(isPutting, "the end of no put")
        isPutting = false
        guard !isFull else { return (putAt, fullSince) = (now + Self.retryTime, fullSince ?? now) }
        fullSince = nil
        removeBatch(at: 0)
    }

    mutating func deleted(isFull: Bool, now: Instant) {
        guard let (ids, reclaims) = deleting.take() else {
            invariantFailed("the end of no deletion")
        }
        guard isFull else { return }
        deletions += ids
        if reclaims { wantsReclaim = true }
        deleteAt = now + Self.retryTime
    }

    /// Writes the batches that are not in flight, as urgent ones. Blocks. What cannot be written stays, and its next put
    /// reports why; the result is false then.
    mutating func flush(to store: any ValueStore) -> Bool {
        // The earlier versions of these values free about as much space as they need.
        if !deletions.isEmpty, (try? store.delete(deletions)) != nil { deletions = [] }
        // On a full disk the first one stays, because its retries tell when there is space again.
        let first = isPutting || fullSince != nil ? 1 : 0
        while batches.count > first {
            sealedCount = max(sealedCount, first + 1)
            batches[first].isUrgent = true
            do { try store.put(batches[first]) } catch { return false }
            removeBatch(at: first)
        }
        return true
    }

    private mutating func removeBatch(at index: Int) {
        let batch = batches.remove(at: index)
        sealedCount -= 1
        byteCount -= batch.byteCount
        deletions += earlyDeletions.filter(batch.ids.contains)
        earlyDeletions.removeAll(where: batch.ids.contains)
    }
}
