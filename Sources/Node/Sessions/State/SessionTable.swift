internal import Bytes
public import NodeCore
internal import RESP

/// All client connections, by index. A freed index is reused with a new generation.
public struct SessionTable: ~Copyable {
    private(set) var slots = Slab<Session>()
    private var generations: [UInt32] = []
    private var free: [UInt32] = []
    private var nextClientID: Int64 = 1
    /// The number of open connections.
    public private(set) var count = 0
    /// Sessions that may be able to continue: input or a reply arrived.
    var ready: [SessionID] = []
    /// Sessions with new output.
    var flushing: [SessionID] = []
    /// Sessions that close when their writes in flight have their replies, or at a deadline: see `Clients.drain`.
    private(set) var draining: [(id: SessionID, deadline: Instant, awaitsReads: Bool)] = []

    /// Puts the node into the ids of new clients. Behind a load balancer, CLIENT TRACKING REDIRECT or CLIENT KILL may name a
    /// connection of another node, and must not hit one of this node then.
    mutating func numberClients(for node: UInt16) {
        nextClientID = max(nextClientID, Int64(max(node, 1) - 1) % 9000 * 1_000_000_000_000 + 1)
    }

    mutating func open(
        address: String, localAddress: String, descriptor: Int32, isInClusterMode: Bool = false,
        limits: RESPLimits, now: Instant
    ) -> SessionID {
        let index = free.popLast() ?? UInt32(slots.count)
        if index == slots.count { generations.append(0) }
        let id = SessionID(index: index, generation: generations[Int(index)])
        let session = Session(
            id: id, clientID: nextClientID, address: address, localAddress: localAddress,
            descriptor: descriptor, isInClusterMode: isInClusterMode, limits: limits, now: now)
        nextClientID += 1
        if index == slots.count {
            slots.append(session)
        } else {
            invariant(slots[Int(index)].isGone, "a slot is given to a second session")
            slots[Int(index)] = session
        }
        count += 1
        return id
    }

    /// Frees the slot. `id` is invalid from then on.
    mutating func remove(_ id: SessionID) {
        guard let index = index(of: id) else { return }
        invariant(slots[index].flow.countedBytes == 0, "a closed client's memory is still counted")
        generations[index] &+= 1
        slots[index].end()
        free.append(id.index)
        count -= 1
    }

    /// The slot of a session; nil if the session is closed.
    @inline(__always)
    public func index(of id: SessionID) -> Int? {
        let index = Int(id.index)
        guard index < generations.count, generations[index] == id.generation,
            !slots[index].isGone
        else { return nil }
        return index
    }

    public subscript(index: Int) -> Session {
        unsafeAddress { unsafe UnsafePointer(slots.unsafeAddress(of: index)) }
        unsafeMutableAddress { unsafe slots.unsafeAddress(of: index) }
    }

    /// The indices of all open sessions.
    var openIndices: [Int] {
        var open: [Int] = []
        for index in 0..<slots.count where !slots[index].isGone { open.append(index) }
        return open
    }

    mutating func markReady(_ index: Int) {
        guard !slots[index].lists.isReady else { return }
        slots[index].lists.isReady = true
        ready.append(slots[index].id)
    }

    mutating func markFlushing(_ index: Int) {
        guard !slots[index].lists.isFlushing else { return }
        slots[index].lists.isFlushing = true
        flushing.append(slots[index].id)
    }

    /// Closes the connection once its output is written.
    mutating func closeAfterFlush(_ index: Int) {
        slots[index].isClosing = true
        markFlushing(index)
    }

    mutating func beginDraining(_ index: Int, until deadline: Instant, awaitsReads: Bool = false) {
        guard !slots[index].lists.isDraining else { return }
        slots[index].lists.isDraining = true
        draining.append((slots[index].id, deadline, awaitsReads))
    }

    /// Closes the draining sessions that have their replies, or have reached their deadlines.
    mutating func closeDrained(now: Instant) {
        guard !draining.isEmpty else { return }
        for entry in exchange(&draining, with: []) {
            guard let index = index(of: entry.id) else { continue }
            if slots[index].awaitsWrites || entry.awaitsReads && !slots[index].isSettled,
                now < entry.deadline
            {
                draining.append(entry)
            } else {
                closeAfterFlush(index)
            }
        }
    }

    var drainDeadline: Instant {
        // `reduce` would allocate in debug builds.
        draining.isEmpty ? .distantFuture : draining.reduce(.distantFuture) { min($0, $1.deadline) }
    }

    func checkInvariants() {
        var (open, isReadyCount, isFlushingCount) = (0, 0, 0)
        for index in 0..<slots.count where !slots[index].isGone {
            let id = slots[index].id
            invariant(
                id.index == index && id.generation == generations[index],
                "a session is not where its id says")
            invariant(slots[index].info.id < nextClientID, "a client's id will be given twice")
            slots[index].checkInvariants()
            open += 1
            if slots[index].lists.isReady { isReadyCount += 1 }
            if slots[index].lists.isFlushing { isFlushingCount += 1 }
        }
        invariant(open == count, "\(open) sessions are open, not \(count)")
        invariant(open + free.count == slots.count, "a slot is neither in use nor free")
        // Each list contains a session at most once, so equal counts mean that every flag has its list entry.
        for id in ready {
            guard let index = index(of: id) else { continue }
            invariant(slots[index].lists.isReady, "a session is listed as ready and is not marked")
            isReadyCount -= 1
        }
        for id in flushing {
            guard let index = index(of: id) else { continue }
            invariant(
                slots[index].lists.isFlushing, "a session is listed as flushing and is not marked")
            isFlushingCount -= 1
        }
        invariant(isReadyCount == 0, "a ready session that nobody continues")
        invariant(isFlushingCount == 0, "a session whose output nobody writes")
    }
}
