internal import Bytes
internal import DequeModule
internal import Raft

/// The clients that wait in blocking commands for keys of this group, as its leader knows them. They are in
/// no log: an idle wait costs nothing, and a new leader is told by the clients' nodes.
///
/// When an entry is formed that may fill keys, it names the first waiters of these keys (`choose`), as many
/// as unapplied writes can serve. That may be too few: a write was proposed before the client began to wait,
/// or there was no space. So the leader checks again when everything proposed until then is applied
/// (`Check`), and makes an entry for those who would get something.
///
/// Clients of a silent node keep their places but are skipped: an element given to them would be lost if the
/// node never returns. For the same reason, an element is first offered to the client's node (`Waiters+Offers.swift`).
///
/// Nothing here iterates over a dictionary: the order would differ between runs.
///
/// A timeout is confirmed like a linearizable read. Otherwise a deposed leader could report a list as empty long after others
/// have filled it. Waiters are ordered by their arrival minus the age that their node reports, so a delay on a link can let a
/// client of another node move ahead.
struct Waiters: ~Copyable {
    /// The order of service: who has waited longer comes first.
    struct Priority: Comparable {
        let since: Instant
        let serial: UInt64

        static func < (left: Priority, right: Priority) -> Bool {
            (left.since, left.serial) < (right.since, right.serial)
        }
    }

    struct Waiter {
        let priority: Priority
        /// As in a run.
        var command: [UInt8]
        /// It is another command than its node has sent: see `StreamWait`.
        var isFixed = false
        /// The queues that it is in, one for each key.
        let queues: [UInt64]
        /// The queue whose key BLMOVE fills; 0 for other commands.
        let target: UInt64
        /// False for XREAD and for peeks, which leave the element where it is.
        let takesElement: Bool
        /// The client is connected to this node.
        let isLocal: Bool
        /// Its node has sent news of it, and the leader has not looked at its keys since.
        var hasResponded = true
        var reservation: Reservation?
        /// The last entry that names it, and the queue because of which.
        var named: LogIndex = 0
        var namedFor: UInt64 = 0
        var end: End?
        /// See `WaiterUpdate.isRevoked`.
        var isRevoked = false
        /// It was due while its node was silent, and is due again when the node returns.
        var isDeferred = false
        /// Whether it has a reservation that is not released yet.
        var isHeld: Bool {
            reservation.map { $0.phase != .released && $0.phase != .named } ?? false
        }

        var hasWaited: Bool {
            command[LoggedCommand.flagsOffset] & LoggedCommand.Flags.hasWaited.byte != 0
        }
    }

    /// The wait ends as soon as it is certain that the client gets nothing.
    struct End {
        /// Everything up to here must be applied; `.max` before that is known.
        var index = LogIndex.max
        /// The read round that must be confirmed; nil before one began.
        var round: UInt64?
        /// There was something, and the last entry that names the waiter tries to give it.
        var isLastTry = false
    }

    private struct Queue {
        var waiters = Deque<(priority: Priority, id: WaiterID)>()
        /// Elements that unapplied entries may add.
        var added: [(index: LogIndex, count: Int)] = []
        /// All get the elements: the clients of XREAD.
        var isShared = false
        /// For clients of XREADGROUP, the queue of their stream; otherwise 0.
        var stream: UInt64 = 0
    }

    /// What to look at when everything up to an entry is applied.
    struct Check {
        enum Subject {
            /// Whether a new waiter gets something at once.
            case waiter(WaiterID)
            /// Whether elements are left for the first waiter of a queue.
            case queue(UInt64)
        }
        var index: LogIndex
        let subject: Subject
    }

    /// The term in which the waiters came.
    private(set) var term: Term
    var waiters: [WaiterID: Waiter] = [:]
    private var queues: [UInt64: Queue] = [:]
    /// The queues of consumer groups, by the queue of their stream.
    private var groups: [UInt64: [UInt64]] = [:]
    private var serial: UInt64 = 0
    /// By index.
    private var checks = Deque<Check>()
    /// Waiters that the next entry must name.
    private var due: [WaiterID] = []
    /// Queues whose first waiters the next entry must name, and how many elements there may be. `source` is the node through
    /// which all of them were pushed, if there is one.
    private var wanted: [(queue: UInt64, count: Int, source: UInt16?)] = []
    /// Waiters whose wait ends.
    private(set) var ending: [WaiterID] = []
    /// Waiters to look at again when their keys are no longer locked.
    private(set) var lockedOut: Set<WaiterID> = []
    /// The waiters of each node that need no reply, so that none of them comes back.
    private var replied: [(origin: Origin, epoch: UInt64, numbers: NumberSet, nextRange: Int)] = []
    /// The nodes that have sent news, when each last did, and when it has missed an offer since.
    private var lastNews: [(node: UInt16, at: Instant, missedAt: Instant?)] = []
    /// The nodes whose clients are skipped.
    private var silent: [UInt16] = []
    var claims = ClaimSchedule()
    var offers = Offers()
    private let addressOnly = AddressOnly()

    init(term: Term = 0) { self.term = term }

    var isEmpty: Bool { waiters.isEmpty }
    var hasDue: Bool { !due.isEmpty || !wanted.isEmpty }
    subscript(id: WaiterID) -> Waiter? { waiters[id] }

    // MARK: Coming and going

    /// Takes note of a client that waits, unless it is known or has its reply.
    ///
    /// - Parameter group: a digest of the consumer group's name. Its clients have queues of their own.
    mutating func add(
        _ id: WaiterID, _ command: [UInt8], since: Instant, queues names: [UInt64],
        group: UInt64? = nil, isShared: Bool = false, target: UInt64, takesElement: Bool,
        isLocal: Bool, lastIndex: LogIndex
    ) {
        guard waiters[id] == nil, !hasReply(id) else { return }
        serial += 1
        let priority = Priority(since: since, serial: serial)
        var own: [UInt64] = []
        var seen: Set<UInt64> = []
        for stream in names {
            let name = group.map { (stream ^ $0) &* 0x9e37_79b9_7f4a_7c15 | 1 } ?? stream
            guard seen.insert(name).inserted else { continue }
            own.append(name)
            guard group != nil, queues[name] == nil else { continue }
            queues[name] = Queue(stream: stream)
            groups[stream, default: []].append(name)
        }
        waiters[id] = Waiter(
            priority: priority, command: command, queues: own, target: target,
            takesElement: takesElement, isLocal: isLocal)
        for name in own {
            var queue = queues.removeValue(forKey: name) ?? Queue()
            // Usually at the end.
            var at = queue.waiters.count
            while at > 0, priority < queue.waiters[at - 1].priority { at -= 1 }
            queue.waiters.insert((priority, id), at: at)
            queue.isShared = isShared
            queues[name] = queue
        }
        checks.append(Check(index: lastIndex, subject: .waiter(id)))
    }

    func hasReply(_ id: WaiterID) -> Bool {
        replied.contains { $0.origin == id.origin && $0.numbers.contains(id.number) }
    }

    mutating func replied(_ numbers: NumberSet, by origin: Origin, epoch: UInt64) {
        guard let at = replied.firstIndex(where: { $0.origin.node == origin.node }) else {
            replied.append((origin, epoch, numbers, 0))
            return
        }
        if replied[at].origin != origin {
            removeAll(of: origin.node)
            replied[at] = (origin, epoch, numbers, 0)
        }
        replied[at].epoch = max(replied[at].epoch, epoch)
        replied[at].numbers.formUnion(numbers)
    }

    /// The waiter gets nothing any more, even if news of it come late.
    mutating func finish(_ id: WaiterID) {
        remove(id)
        guard let at = replied.firstIndex(where: { $0.origin == id.origin }) else { return }
        replied[at].numbers.insert(id.number..<id.number + 1)
    }

    /// The newest epoch in which the node has sent news.
    func epoch(of origin: Origin) -> UInt64 {
        replied.first { $0.origin == origin }?.epoch ?? 0
    }

    mutating func remove(_ id: WaiterID) {
        endReservation(of: id)
        guard let waiter = waiters.removeValue(forKey: id) else { return }
        if !lockedOut.isEmpty { lockedOut.remove(id) }
        claims.remove(id)
        for name in waiter.queues {
            guard var queue = queues.removeValue(forKey: name) else { continue }
            if queue.waiters.first?.id == id {
                queue.waiters.removeFirst()
            } else {
                queue.waiters.remove(at: Self.position(of: waiter.priority, in: queue))
            }
            if !queue.waiters.isEmpty {
                queues[name] = queue
            } else if queue.stream != 0 {
                groups[queue.stream]?.removeAll { $0 == name }
                if groups[queue.stream]?.isEmpty == true { groups[queue.stream] = nil }
            }
        }
        if waiter.end != nil, let at = ending.lastIndex(of: id) { ending.remove(at: at) }
    }

    private static func position(of priority: Priority, in queue: Queue) -> Int {
        let at = queue.waiters.indices.partitionPoint { queue.waiters[$0].priority >= priority }
        invariant(
            at < queue.waiters.count && queue.waiters[at].priority == priority,
            "a waiter is missing in its queue")
        return at
    }

    /// The link to a node is gone, or is a new one: the node will tell again who waits.
    mutating func removeAll(of node: UInt16) {
        for id in inOrder() where id.origin.node == node { remove(id) }
    }

    /// All waiters, those who have waited longest first.
    private func inOrder() -> [WaiterID] {
        waiters.sorted { $0.value.priority < $1.value.priority }.map(\.key)
    }

    mutating func hasWaited(_ id: WaiterID) {
        waiters[id]?.command[LoggedCommand.flagsOffset] |= LoggedCommand.Flags.hasWaited.byte
    }

    /// The waiter continues with this command.
    mutating func fix(_ id: WaiterID, _ command: [UInt8]) {
        waiters[id]?.command = command
        waiters[id]?.isFixed = true
    }

    // MARK: Silent nodes

    mutating func heard(from node: UInt16, now: Instant) {
        lastNews.removeAll { $0.node == node }
        lastNews.append((node, now, nil))
    }

    /// Whether the leader must notice when a node misses an offer, or when a node with skipped waiters returns.
    var awaitsNodes: Bool {
        !isEmpty && !offers.held.isEmpty
            || !silent.isEmpty && waiters.keys.contains { silent.contains($0.origin.node) }
    }

    /// Whether the node at a position in `lastNews` is silent: it has missed an offer, or has sent no heartbeat for an election
    /// timeout. News count as a heartbeat: a node whose disk stalls sends none, but its clients must still be able to time out.
    private mutating func isSilent(_ at: Int, _ moment: Moment) -> Bool {
        let node = NodeID(lastNews[at].node)
        let timeout = moment.liveness.timeout(for: node)
        if let offeredAt = oldestOffer(to: node.raw), offeredAt + timeout <= moment.now {
            lastNews[at].missedAt = moment.now
        }
        if let missedAt = lastNews[at].missedAt,
            moment.now < missedAt + ReplicationLimits.offerRetryInterval
        {
            return true
        }
        return moment.now >= lastNews[at].at + timeout
            && !moment.liveness.isUp(node, now: moment.now)
    }

    /// Decides which nodes are silent, and looks again at the clients of those that have returned.
    mutating func updateSilentNodes(here: Origin, lastIndex: LogIndex, _ moment: Moment) {
        defer { releaseAccepted() }
        for at in lastNews.indices where lastNews[at].node != here.node {
            let node = lastNews[at].node
            if isSilent(at, moment) {
                cancelOffers(to: node)
                if !silent.contains(node) { silent.append(node) }
            } else if let position = silent.firstIndex(of: node) {
                silent.remove(at: position)
                resume(node, after: max(lastIndex, checks.last?.index ?? 0))
            }
        }
    }

    private mutating func resume(_ node: UInt16, after index: LogIndex) {
        var checked: Set<UInt64> = []
        for id in inOrder() where id.origin.node == node {
            guard let waiter = waiters[id] else { continue }
            if waiter.isDeferred { due.append(id) }
            waiters[id]?.isDeferred = false
            waiters[id]?.hasResponded = false
            for queue in waiter.queues where checked.insert(queue).inserted {
                checks.append(Check(index: index, subject: .queue(queue)))
            }
        }
    }

    /// Whether a waiter may be given the next element.
    private func isEligible(_ id: WaiterID) -> Bool {
        waiters[id]?.end == nil && !silent.contains(id.origin.node)
    }

    // MARK: Ends

    mutating func end(_ id: WaiterID) {
        guard waiters[id] != nil, waiters[id]?.end == nil else { return }
        waiters[id]?.end = End()
        waiters[id]?.hasResponded = true
        ending.append(id)
    }

    /// Ends a wait without a last try, and withdraws any element that no entry has been proposed for yet.
    mutating func revoke(_ id: WaiterID) {
        guard waiters[id]?.isRevoked == false else { return }
        end(id)
        // A last try may be due already.
        waiters[id]?.end = End()
        waiters[id]?.isRevoked = true
        waiters[id]?.isDeferred = false
        due.removeAll { $0 == id }
        if waiters[id]?.reservation?.phase != .named { endReservation(of: id) }
    }

    mutating func update(_ end: End, of id: WaiterID) { waiters[id]?.end = end }

    // MARK: Checks

    mutating func lockOut(_ id: WaiterID) {
        guard waiters[id] != nil else { return }
        lockedOut.insert(id)
        waiters[id]?.hasResponded = false
    }

    /// Checks these queues after all other checks.
    mutating func checkAgain(_ queues: [UInt64]) {
        let index = checks.last?.index ?? 0
        for queue in queues { checks.append(Check(index: index, subject: .queue(queue))) }
    }

    /// Takes the waiters that have met locks, those who have waited longest first.
    mutating func takeLockedOut() -> [WaiterID] {
        defer { lockedOut = [] }
        return inOrder(lockedOut)
    }

    func inOrder(_ ids: Set<WaiterID>) -> [WaiterID] {
        let waiters = waiters
        return ids.compactMap { id in waiters[id].map { (id, $0.priority) } }.sorted {
            $0.1 < $1.1
        }.map(\.0)
    }

    /// The next check that is due when everything up to `applied` is applied.
    mutating func takeCheck(applied: LogIndex) -> Check.Subject? {
        guard let check = checks.first, check.index <= applied else { return nil }
        checks.removeFirst()
        return check.subject
    }

    func hasCheck(applied: LogIndex) -> Bool {
        checks.first.map { $0.index <= applied } ?? false
    }

    /// The first waiter of a queue that may be given an element.
    func first(in queue: UInt64) -> WaiterID? {
        queues[queue]?.waiters.first { isEligible($0.id) }?.id
    }

    func isShared(_ queue: UInt64) -> Bool { queues[queue]?.isShared ?? false }

    /// The waiters of a queue that may be given an element.
    func all(in queue: UInt64) -> [WaiterID] {
        (queues[queue]?.waiters ?? []).map(\.id).filter { isEligible($0) }
    }

    /// Checks everybody after entry `index`, which may fill any key.
    mutating func checkAll(after index: LogIndex) {
        for id in inOrder() { checks.append(Check(index: index, subject: .waiter(id))) }
    }

    /// The entries behind `last`, up to `index`, were formed while clients came: looks at these when the entries
    /// are applied.
    mutating func delayChecks(until index: LogIndex, since last: LogIndex) {
        for at in checks.indices.reversed() {
            guard checks[at].index > last else { break }
            checks[at].index = index
        }
    }

    // MARK: Entries

    /// The next entry must name this waiter.
    mutating func serve(_ id: WaiterID) { due.append(id) }

    /// The next entry may add this many elements to the key of a queue.
    ///
    /// - Parameter source: the node through which they are pushed; nil if that is not known.
    mutating func fill(_ queue: UInt64, with count: Int, from source: UInt16? = nil) {
        if hasGroups { fillGroups(of: queue, with: count, from: source) }
        guard let known = queues[queue] else { return }
        let count = known.isShared ? .max : count
        guard let at = wanted.firstIndex(where: { $0.queue == queue }) else {
            wanted.append((queue, count, source))
            return
        }
        wanted[at].count = Self.sum(wanted[at].count, count)
        if wanted[at].source != source { wanted[at].source = nil }
    }

    /// Whether elements were added to keys whose waiters no entry names yet.
    var hasFilledQueues: Bool { !wanted.isEmpty }

    func isFilled(_ queue: UInt64) -> Bool { wanted.contains { $0.queue == queue } }

    var hasGroups: Bool { !groups.isEmpty }

    /// Notes that the next entry may add `count` elements for each consumer group that reads a stream.
    mutating func fillGroups(of stream: UInt64, with count: Int, from source: UInt16?) {
        for group in groups[stream] ?? [] { fill(group, with: count, from: source) }
    }

    private static func sum(_ one: Int, _ other: Int) -> Int {
        let (sum, overflow) = one.addingReportingOverflow(other)
        return overflow ? .max : sum
    }

    /// Chooses the waiters that entry `index` names, and appends their runs to `output`.
    ///
    /// - Parameter limit: of the runs, in bytes.
    mutating func choose(
        for index: LogIndex, applied: LogIndex, limit: Int, now: Instant,
        into output: inout ByteBuffer
    ) -> [WaiterID] {
        var chosen: [(priority: Priority, id: WaiterID)] = []
        var bytes = 0
        var later: [WaiterID] = []
        for id in due {
            guard let waiter = waiters[id], !waiter.isHeld else { continue }
            if silent.contains(id.origin.node) {
                endReservation(of: id)
                waiters[id]?.isDeferred = true
            } else if waiter.reservation == nil,
                reserve(id, from: 0, in: index, hasResponded: waiter.hasResponded, now: now)
            {
                continue
            } else if later.isEmpty, fits(id, behind: bytes, limit: limit) {
                name(id, for: 0, in: index, &chosen, &bytes)
                // It may get nothing. It must then hear that it waits, and its reservation must end.
                if !waiter.hasWaited || waiter.reservation != nil {
                    checks.append(Check(index: index, subject: .waiter(id)))
                }
            } else {
                later.append(id)
            }
        }
        due = later
        var at = 0
        while at < wanted.count {
            choose(wanted: at, in: index, applied: applied, limit: limit, now: now, &chosen, &bytes)
            at += 1
        }
        wanted.removeAll()
        // These got their reply from an entry that this leader has not applied yet.
        for (_, id) in chosen where hasReply(id) { remove(id) }
        chosen.removeAll { waiters[$0.id] == nil }
        chosen.sort { $0.priority < $1.priority }
        for at in chosen.indices {
            let tells = at == Int(index % UInt64(chosen.count))
            encode(chosen[at].id, includesReplied: tells, into: &output)
        }
        return chosen.map(\.id)
    }

    private mutating func choose(
        wanted position: Int, in index: LogIndex, applied: LogIndex, limit: Int, now: Instant,
        _ chosen: inout [(priority: Priority, id: WaiterID)], _ bytes: inout Int
    ) {
        let (name, count, source) = wanted[position]
        guard var queue = queues[name] else { return }
        queue.added.removeAll { $0.index <= applied }
        var left = queue.added.reduce(count) { Self.sum($0, $1.count) }
        queue.added.append((index, count))
        queues[name]?.added = queue.added
        checks.append(Check(index: index, subject: .queue(name)))
        var addedElsewhere = wanted.reduce(0) { $1.queue == name ? $0 : Self.sum($0, $1.count) }
        for (_, id) in queue.waiters {
            guard left > 0 else { return }
            guard let waiter = waiters[id], isEligible(id) else { continue }
            if let reservation = waiter.reservation {
                // `left` includes its element only until the push is applied.
                if reservation.queue == name, reservation.index > applied { left -= 1 }
                continue
            }
            guard waiter.named == index || fits(id, behind: bytes, limit: limit) else { return }
            // Another key may serve it first. Then the next one gets this key's element.
            var isElsewhere = waiter.named > applied && waiter.namedFor != name
            // It takes from the first of its keys that has an element, whichever was written first.
            if !isElsewhere, addedElsewhere > 0,
                waiter.queues.contains(where: { $0 != name && isFilled($0) })
            {
                isElsewhere = true
                addedElsewhere -= 1
            }
            if reserve(id, from: name, in: index, hasResponded: source == id.origin.node, now: now)
            {
                // An entry makes no more offers than it could name waiters.
                bytes += waiter.command.count + ReplicationLimits.waiterRunBytes
            } else {
                self.name(id, for: name, in: index, &chosen, &bytes)
            }
            if !isElsewhere { left -= 1 }
        }
    }

    /// Whether an entry that has `bytes` of waiters may name another one.
    private func fits(_ id: WaiterID, behind bytes: Int, limit: Int) -> Bool {
        let own = (waiters[id]?.command.count ?? 0) + ReplicationLimits.waiterRunBytes
        return bytes < ReplicationLimits.waiterBytesMax && bytes + own <= limit
    }

    private mutating func name(
        _ id: WaiterID, for queue: UInt64, in index: LogIndex,
        _ chosen: inout [(priority: Priority, id: WaiterID)], _ bytes: inout Int
    ) {
        guard let waiter = waiters[id], waiter.named != index else { return }
        waiters[id]?.named = index
        waiters[id]?.namedFor = queue
        waiters[id]?.reservation?.phase = .named
        waiters[id]?.hasResponded = false
        if waiter.end != nil { waiters[id]?.end?.index = index }
        chosen.append((waiter.priority, id))
        bytes += waiter.command.count + ReplicationLimits.waiterRunBytes
        if waiter.target != 0, queues[waiter.target] != nil {
            wanted.append((waiter.target, 1, id.origin.node))
        }
    }

    /// Appends a run with one waiter.
    ///
    /// - Parameter includesReplied: whether it lists ranges of its node's waiters that need no reply. One run
    ///   of each entry does that.
    private mutating func encode(
        _ id: WaiterID, includesReplied: Bool, into output: inout ByteBuffer
    ) {
        guard let waiter = waiters[id],
            let at = replied.firstIndex(where: { $0.origin == id.origin })
        else { invariantFailed("a waiter of an unknown node") }
        var numbers = replied[at].numbers.part(from: 0, atMost: 0)
        if includesReplied {
            if replied[at].nextRange >= replied[at].numbers.ranges.count {
                replied[at].nextRange = 0
            }
            numbers = replied[at].numbers.part(
                from: replied[at].nextRange, atMost: RunHeader.rangesMax)
            replied[at].nextRange += RunHeader.rangesMax
        }
        RunHeader(origin: id.origin.ofWaiters, replied: numbers, first: id.number, count: 1)
            .encode(into: &output)
        output.append(waiter.command.span)
    }

    /// There is no entry after `lastIndex` that names these waiters.
    mutating func takeBack(_ named: [WaiterID], lastIndex: LogIndex) {
        for at in checks.indices.reversed() {
            guard checks[at].index > lastIndex else { break }
            checks[at].index = lastIndex
        }
        for id in named where waiters[id] != nil {
            waiters[id]?.named = 0
            if waiters[id]?.end != nil { waiters[id]?.end?.index = .max }
            due.append(id)
        }
    }

    // MARK: Invariants

    func checkInvariants(isLeader: Bool) {
        invariant(isLeader || waiters.isEmpty, "a follower keeps waiters")
        let held = Set(offers.held)
        invariant(
            waiters.allSatisfy { !$1.isHeld || held.contains($0) },
            "a reservation is never released")
        var places = 0
        for (name, queue) in queues {
            invariant(!queue.waiters.isEmpty, "a queue without waiters")
            places += queue.waiters.count
            for at in queue.waiters.indices {
                let (priority, id) = queue.waiters[at]
                invariant(waiters[id]?.priority == priority, "a queue has a waiter that is gone")
                invariant(
                    waiters[id]?.queues.contains(name) ?? false, "a waiter is in a wrong queue")
                invariant(
                    at == 0 || queue.waiters[at - 1].priority < priority, "waiters out of order")
            }
        }
        for (stream, names) in groups {
            for name in names {
                invariant(queues[name]?.stream == stream, "a group's queue without its stream")
            }
        }
        invariant(
            queues.values.count { $0.stream != 0 } == groups.values.reduce(0) { $0 + $1.count },
            "a group's queue that its stream does not know")
        invariant(
            places == waiters.values.reduce(0) { $0 + $1.queues.count },
            "a waiter is missing in a queue")
        invariant(
            ending.count == waiters.values.count { $0.end != nil }, "an end that nobody looks at")
        for at in checks.indices.dropFirst() {
            invariant(checks[at - 1].index <= checks[at].index, "checks out of order")
        }
    }
}
