internal import Bytes

/// Changes that are taken back: a leader runs a script to learn what it does (`beginSpeculation`).
///
/// Before the first change of a key its old state is kept, in the same way as for an image. At the end
/// everything kept is put back, so the cost depends only on what was changed. An image in progress waits
/// meanwhile. It keeps what it needs on its own, and the only thing that both may need as a whole is a
/// flushed database: the image has it then, and gives it back.
struct Speculation: ~Copyable {
    var kept = ImageState()
    var undoLog = StringUndoLog()
    /// Bytes of tree nodes that were copied because kept values own the old ones.
    var copiedBytes = 0
    /// The flushed databases that the image has, by their numbers at the beginning.
    fileprivate var lent: UInt16 = 0
    // What else the speculative execution must not change.
    fileprivate var time: Int64 = 0
    fileprivate var ahead: Int64 = 0
    fileprivate var expired: UInt64 = 0
    fileprivate(set) var parts: [any StatePart] = []

    var isActive: Bool { kept.isActive }
    /// Heap bytes in use only because of the speculative execution.
    var bytes: Int { kept.bytes + copiedBytes }

    /// Call this before changing a key.
    mutating func keep(
        _ open: OpenItem, _ site: Keyspace.Site, _ keeping: ImageState.ValueRetention
    ) {
        guard keeping != .moved else {
            kept.keep(open, site, .moved)
            return
        }
        open.unshare()
        let isExclusive = open.item.form == .buffer
        if kept.keep(open, site, .counted), isExclusive { undoLog.track(open) }
    }

    /// Whether the speculative execution must take the contents of a database that is being flushed.
    ///
    /// - Parameter isLent: the image takes them.
    mutating func takes(_ place: Int, isLent: Bool) -> Bool {
        guard kept.needsDatabase(place) else { return false }
        guard isLent else { return true }
        lent |= 1 << UInt16(kept.numbers[place])
        kept.noteFlush(place)
        return false
    }
}

extension Keyspace {
    /// Whether changes will be taken back.
    public var isSpeculating: Bool { core.state.speculation.isActive }

    /// From now on all changes are taken back by `endSpeculation`. The log time may also be set meanwhile. O(1).
    public mutating func beginSpeculation() {
        invariant(!isSpeculating, "a speculative execution within a speculative execution")
        core.state.speculation.kept.begin(ImageWriter())
        core.state.speculation.time = time
        core.state.speculation.ahead = ahead
        core.state.speculation.expired = expired
        core.state.speculation.parts = extensions.parts
        core.state.isKeeping = true
    }

    /// Takes back everything since `beginSpeculation`. All handles are stale afterwards.
    public mutating func endSpeculation() {
        invariant(isSpeculating, "no speculative execution to end")
        time = core.state.speculation.time
        ahead = core.state.speculation.ahead
        core.endSpeculation()
    }
}

extension KeyspaceCore {
    fileprivate func endSpeculation() {
        state.version &+= 1
        state.expired = state.speculation.expired
        state.extensions.parts = exchange(&state.speculation.parts, with: [])
        state.speculation.undoLog.rollBack()
        for place in 0..<Keyspace.databaseCount {
            while state.speculation.kept.numbers[place] != place {
                swapDatabases(place, state.speculation.kept.numbers[place])
            }
        }
        for number in 0..<Keyspace.databaseCount {
            let bit = UInt16(1) << UInt16(number)
            guard state.speculation.kept.isFlushed & bit != 0 else { continue }
            // Nothing, if the image has it.
            let own = state.speculation.kept.takeBack(number)
            restoreDatabase(
                state.speculation.lent & bit != 0 ? state.image.takeBack(number) : own, number)
        }
        state.speculation.lent = 0
        // Freed trees leave what they shared with the kept copies uncounted there.
        state.dropQueue.discount(
            state.speculation.kept.countedTwice - state.speculation.copiedBytes)
        state.speculation.copiedBytes = 0
        let kept = state.speculation.kept.endSpeculation()
        for rank in 0..<kept.count {
            kept.withEntry(at: rank) { prefix, name, value in
                restore(
                    ImageState.item(value), name.extracting(8..<name.count),
                    at: ImageState.site(prefix, name))
            }
        }
        state.isKeeping = state.image.isActive
    }

    private func restoreDatabase(_ old: consuming Database, _ place: Int) {
        state.dropQueue.retire(state.databases.exchange(old, at: place))
    }
}
