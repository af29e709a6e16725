public import Bytes
internal import Commands
public import Raft
internal import Store

/// The replica's part in writing and loading snapshots. The node decides which one, and when: it writes one at a time,
/// and the files are its own.
extension Replica {
    // MARK: Writing

    /// The memory of its keys, without garbage and without the old values that an image keeps.
    public var liveBytes: Int {
        max(
            0,
            state.context.keyspace.memoryBytes - state.context.keyspace.garbageBytes
                - state.context.keyspace.imageHeldBytes)
    }

    /// Begins an image of the state as it is now. Changed values are kept until the image includes them.
    public mutating func beginImage() -> StateImage {
        invariant(hasState && !isBetweenStates, "an image of an incomplete state")
        invariant(!state.isRetired, "an image without the keys that a merge needs")
        applier.resetSnapshotCounts()
        if isWitness { return StateImage(outlineOf: state) }
        return StateImage(of: &state)
    }

    /// Appends the next part of the image, about `budget` bytes; true when it was the last one.
    public mutating func continueImage(
        _ image: inout StateImage, into bytes: inout ByteBuffer, budget: Int
    ) -> Bool {
        // A script must not leave anything in it.
        guard !isRunningScript, !state.context.keyspace.isImageOverLimit else { return false }
        let isOver = image.proceed(&state.context.keyspace, into: &bytes, budget: budget)
        if isOver { applier.pausesForImage = false }
        return isOver
    }

    /// Limits the old values that the image in progress may keep. False if it has exceeded that, and must be abandoned.
    /// Nothing is applied during the next image then, so that one succeeds.
    public mutating func limitImage(toBytes bytes: Int) -> Bool {
        state.context.keyspace.limitImage(toBytes: bytes)
        guard state.context.keyspace.isImageOverLimit else { return true }
        applier.pausesForImage = true
        return false
    }

    public mutating func abandonImage() {
        guard !isRunningScript else { return scripts.abandonsImage = true }
        if state.context.keyspace.isImaging { state.context.keyspace.abandonImage() }
    }

    // MARK: Loading

    /// Empties the state, to be filled by `load`.
    public mutating func beginLoading() {
        invariant(!isLoading, "two snapshots are to become the state")
        forgetState()
        loader = StateImageLoader()
    }

    /// Takes the next bytes of a snapshot. After an error `abandonLoading` must follow.
    public mutating func load(_ bytes: Span<UInt8>, isLast: Bool) throws(SnapshotContentError) {
        if isWitness {
            if !bytes.isEmpty { try state.load(outline: bytes) }
            return
        }
        guard var loader = loader.take() else { invariantFailed("a snapshot that nobody loads") }
        do throws(SnapshotContentError) {
            try loader.load(bytes, into: &state)
            if isLast, !loader.isComplete { throw SnapshotContentError("it ends in the middle") }
        } catch {
            self.loader = consume loader
            throw error
        }
        self.loader = consume loader
    }

    /// The state is complete, as of `index`. Reads whose place was before that are refused.
    public mutating func endLoading(upTo index: LogIndex) {
        invariant(isLoading, "a state that was not loaded")
        loader = nil
        state.applied = index
        state.refuseSkippedReads(&delivery)
    }

    /// Whether it has applied all entries that its leader has committed and those that its log had at the start, or must wait for a snapshot.
    public var hasReplayedLog: Bool {
        guard hasState else { return !isLoading }
        return !core.isBehindLeader && state.applied >= core.commit && hasAppliedOldLog
    }

    public mutating func abandonLoading() { loader = nil }

    /// Empties the state: a snapshot or the log will make it again.
    public mutating func forgetState() {
        abandonScripts()
        state.reset()
        applier.resetSnapshotCounts()
    }

    /// Takes the keys of a replica that has left the node, so that `reclaim` frees them in slices.
    public mutating func discardKeys(of other: inout Replica) {
        other.abandonScripts()
        other.abandonImage()
        other.state.retirement?.discard(into: &state.context.keyspace)
        state.context.keyspace.discard(&other.state.context.keyspace)
    }

    // MARK: Getting the state from a peer

    /// The state is lost, and a peer must send a snapshot.
    public mutating func requireSnapshot(now: Instant) {
        invariant(!isLoading, "a snapshot is asked for while another one is loaded")
        core.requireSnapshot(logIsWhole: core.isLogWhole, now: now, effects: &effects)
    }

    /// Nothing can make the state of this replica again.
    public mutating func fail(_ reason: String) { state.failure = reason }

    /// Makes a durable snapshot the state of this replica. False when the replica is newer already.
    public mutating func install(
        index: LogIndex, term: Term, members: GroupMembers?, _ moment: Moment
    ) -> Bool {
        core.install(
            index: index, term: term, members: members, now: moment.now,
            liveness: moment.liveness, effects: &effects)
    }

    // MARK: Sending one to a follower

    public mutating func snapshotInstalled(at peer: NodeID, index: LogIndex, now: Instant) {
        core.snapshotInstalled(at: peer, index: index, now: now, effects: &effects)
    }
}
