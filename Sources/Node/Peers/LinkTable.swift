public import Bytes
public import NodeCore
public import PeerProtocol
public import Raft

/// The open links. There are few, so lookups scan all of them.
public struct LinkTable: ~Copyable {
    private var slots = Slab<PeerLink>()
    private var isOpen: [Bool] = []
    /// Links with new output, in the order in which it was queued. Links removed since then are skipped.
    private var flushing: [LinkID] = []
    /// Whether the link in a slot is listed in `flushing`.
    private var isFlushing: [Bool] = []

    /// Registers a new link and returns its index. `dialed` is nil for an inbound connection.
    mutating func open(_ id: LinkID, dialed: NodeID?, now: Instant) -> Int {
        invariant(index(of: id) == nil, "link \(id.raw) is opened twice")
        let link = PeerLink(id: id, dialed: dialed, now: now)
        if let free = isOpen.firstIndex(of: false) {
            slots[free] = link
            isOpen[free] = true
            return free
        }
        slots.append(link)
        isOpen.append(true)
        isFlushing.append(false)
        return slots.count - 1
    }

    public mutating func remove(_ id: LinkID) {
        guard let index = index(of: id) else { return }
        isOpen[index] = false
        isFlushing[index] = false
        slots[index] = PeerLink(id: LinkID(.max), dialed: nil, now: Instant(nanoseconds: 0))
    }

    public func index(of id: LinkID) -> Int? {
        for index in isOpen.indices where isOpen[index] && slots[index].id == id { return index }
        return nil
    }

    /// The admitted link to a peer.
    public func index(to peer: NodeID) -> Int? {
        for index in isOpen.indices
        where isOpen[index] && slots[index].peer == peer && !slots[index].isClosing {
            return index
        }
        return nil
    }

    /// The links whose other end claims to be `peer`, and is not verified yet.
    public func claims(to peer: NodeID) -> [Int] {
        openIndices.filter { slots[$0].isClaim && slots[$0].applicant?.node == peer.raw }
    }

    public subscript(index: Int) -> PeerLink {
        unsafeAddress { unsafe UnsafePointer(slots.unsafeAddress(of: index)) }
        unsafeMutableAddress { unsafe slots.unsafeAddress(of: index) }
    }

    /// The number of slots, open or not, for visiting all links without making a list of them.
    var slotCount: Int { slots.count }

    /// The number of pending connections: links whose other end has not been admitted.
    var pendingConnectionCount: Int {
        isOpen.indices.count { isOpen[$0] && slots[$0].peer == nil }
    }

    /// When the oldest pending connection was opened, not counting applicants.
    var oldestPendingConnection: Instant? {
        var oldest: Instant?
        for index in isOpen.indices
        where isOpen[index] && slots[index].peer == nil && !slots[index].isClosing
            && slots[index].applicant == nil
        {
            oldest = min(oldest ?? slots[index].openedAt, slots[index].openedAt)
        }
        return oldest
    }

    public var openIndices: [Int] { isOpen.indices.filter { isOpen[$0] } }

    mutating func markFlushing(_ index: Int) {
        guard !isFlushing[index] else { return }
        invariant(isOpen[index], "output for a link that is gone")
        isFlushing[index] = true
        flushing.append(slots[index].id)
    }

    /// Closes a link after flushing its output.
    public mutating func closeAfterFlush(_ index: Int) {
        slots[index].close()
        markFlushing(index)
    }

    /// Tells the host which links have output, and which are to be closed after it.
    mutating func flush(into outbox: inout Outbox) {
        for at in flushing.indices {
            let id = flushing[at]
            guard let index = index(of: id) else { continue }
            isFlushing[index] = false
            slots[index].fillWindow()
            if !slots[index].output.bytes.isEmpty { outbox.linksToFlush.append(id) }
            if slots[index].isClosing { outbox.linksToClose.append(id) }
        }
        flushing.clear()
    }

    /// Sends a handshake frame. The other end need not be an admitted peer.
    public mutating func send(
        _ kind: PeerFrameKind, over index: Int, _ encode: (inout ByteBuffer) -> Void
    ) {
        slots[index].send(kind, of: nil, in: .control, encode)
        markFlushing(index)
    }

    func checkInvariants() {
        invariant(
            isOpen.count == slots.count && isFlushing.count == slots.count,
            "the lists of links differ in length")
        var pendingCount = 0
        for index in openIndices {
            let id = slots[index].id
            invariant(self.index(of: id) == index, "link \(id.raw) is open twice")
            invariant(
                flushing.count { $0 == id } == (isFlushing[index] ? 1 : 0),
                "link \(id.raw) is not listed as often as it has output")
            slots[index].checkInvariants()
            guard !slots[index].isClosing else { continue }
            if let peer = slots[index].peer {
                invariant(self.index(to: peer) == index, "there are two links to \(peer)")
            } else if slots[index].dialed == nil {
                pendingCount += 1
            }
        }
        invariant(
            pendingCount <= EngineLimits.pendingConnectionsMax,
            "there are \(pendingCount) pending connections")
        for index in isOpen.indices where !isOpen[index] {
            invariant(!isFlushing[index], "a link that is gone has output")
        }
    }
}
