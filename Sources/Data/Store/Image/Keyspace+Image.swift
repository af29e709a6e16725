public import Bytes

extension Keyspace {
    /// Begins an image of the current state; later changes do not affect it. O(1). There can be
    /// only one image at a time.
    public mutating func beginImage() {
        invariant(!isSpeculating, "an image of a speculative execution")
        var keys = 0
        for database in 0..<Self.databaseCount { keys += keyCount(database) }
        core.state.image.begin(
            ImageWriter(logTime: logTime, ahead: ahead, limits: limits, keyCount: keys))
        core.state.isKeeping = true
    }

    /// Whether an image is in progress.
    public var isImaging: Bool { core.state.image.isActive }

    /// Appends the next part of the image: about `budget` bytes, exceeded by at most one element
    /// (strings are split) or one cold value, with work bounded accordingly. Returns true when the image is complete.
    ///
    /// The image's bytes depend only on the keyspace at `beginImage`, not on budgets or later
    /// changes. `reclaim` frees what the image has kept.
    public mutating func continueImage(into bytes: inout ByteBuffer, budget: Int) -> Bool {
        invariant(isImaging, "went on with no image")
        invariant(!isImageOverLimit, "went on with an image that has lost old values")
        invariant(!isSpeculating, "an image must wait for the end of a speculative execution")
        let start = bytes.count
        var limit = start + max(budget, 1)
        core.state.image.writer.writeHeader(&bytes)
        core.state.image.awaitsValue = false
        while bytes.count < limit {
            guard let next = core.state.image.next(in: core.state.databases, order) else {
                core.state.image.writer.writeEnd(&bytes, from: start)
                core.endImage()
                return true
            }
            if let item = next.item {
                guard core.state.image.prepare(item, at: next.site, in: core.state.databases, order)
                else {
                    core.state.image.awaitsValue = true
                    break
                }
                let isWhole = core.state.image.writer.write(
                    item, in: next.site.database, &bytes, limit: limit)
                if !isWhole { break }
            } else {
                // A key that did not exist costs work, too.
                limit -= 64
            }
            core.finishImage(of: next)
        }
        core.state.image.writer.sum(bytes, from: start)
        return false
    }

    /// Whether the image has stopped at a cold value, of a key or a part. Continue when the tier has loaded some.
    public var isImageAwaitingValue: Bool {
        get { core.state.image.awaitsValue }
        set { core.state.image.awaitsValue = newValue }
    }

    /// Abandons the image in progress, if any. `reclaim` frees what it has kept.
    public mutating func abandonImage() {
        invariant(!isSpeculating, "an image must not end within a speculative execution")
        if isImaging { core.endImage() }
    }

    /// Limits the old values that the image in progress may keep, in bytes. Beyond that it keeps no more, and must be abandoned.
    public mutating func limitImage(toBytes bytes: Int) {
        invariant(isImaging, "a limit for no image")
        core.state.image.bytesMax = bytes
        core.state.image.checkLimit()
    }

    /// Whether the image in progress has exceeded its limit.
    public var isImageOverLimit: Bool { core.state.image.isOverLimit }

    /// Heap bytes in use only because of the image in progress: old contents of changed keys, and
    /// copied nodes of collections.
    public var imageHeldBytes: Int { core.state.image.bytes }

    /// What counts toward `limitImage`: `imageHeldBytes`, and the long strings that a change has copied or will copy.
    public var imageChargedBytes: Int {
        core.state.image.bytes + core.state.image.sharedStringBytes
    }
}

extension KeyspaceCore {
    fileprivate func finishImage(of key: ImageState.Next) {
        guard let kept = state.image.advance(over: key) else { return }
        state.image.bytes -= kept.item.heapBytes
        state.image.sharedStringBytes -= kept.item.unchargedBytes
        state.dropQueue.dispose(of: kept)
    }

    fileprivate func endImage() {
        state.image.end(&state.dropQueue)
        state.isKeeping = false
    }
}
