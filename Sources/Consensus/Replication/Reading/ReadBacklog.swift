internal import Bytes
internal import Commands
internal import DequeModule
internal import RESP
internal import Raft
internal import Store
internal import Tiering

/// Reads that wait at the leader, or at a follower that serves them itself, in the order of their
/// arrival. Each waits for a ReadIndex round that began after its arrival, and until everything
/// that was committed before that round is applied.
///
/// A read whose turn has come, but whose values are cold, is *parked* until they are loaded, so that it delays no other
/// client. Later reads of its session are parked behind it.
struct ReadBacklog: ~Copyable {
    struct Item {
        var origin: Origin
        var sequence: UInt64
        /// It is a `ReadStep`.
        var isStep: Bool
        var flags: LoggedCommand.Flags
        var database: Int
        /// See `CommandPayload`.
        var slotsEnd: UInt16
        /// The queue of the origin that the read is in.
        var queue: OriginQueue
        var order: ReadOrder
        /// Length of the read's arguments, which lie in the backlog's buffer in the order of the
        /// reads.
        var length: Int
        /// The round that confirms the read; 0 until the end of the turn begins one.
        var round: UInt64 = 0
        /// The commit index when that round began; for a WATCH, the last entry then.
        var index: LogIndex = 0
        /// The leader's clock that the read is executed with, taken after its arrival. A follower
        /// gets it together with the index. On a leader it is nil until some read meets a key that
        /// has expired by the clock, but not by the log's time. Then all reads that wait get the
        /// clock of that attempt.
        var clock: Int64?
        /// It has waited for its values, and does not wait again.
        var wasParked = false

        var isOfPeer: Bool { order.stream != 0 }
    }

    /// Identifies a read.
    private struct Name: Hashable {
        let origin: Origin
        let queue: OriginQueue
        let sequence: UInt64
    }

    private(set) var items = Deque<Item>()
    private var bytes = ByteBuffer()
    /// The number of reads, counted from the back, that have no round yet.
    private(set) var waiting = 0
    /// Some of those came without a quorum's confirmation.
    private(set) var needsConfirmation = false
    /// The number of `items` that peers have sent.
    private var ofPeers = 0

    /// In the order of arrival, and so of their tickets.
    private var parked = Deque<(item: Item, ticket: LoadTicket)>()
    private var parkedBytes = ByteBuffer()
    /// How often each read is parked: an origin may send one twice.
    private var parkedCounts: [Name: Int] = [:]

    /// Which slices of queries these are, if any.
    let queue: QueryQueue

    init(_ queue: QueryQueue = .none) { self.queue = queue }

    var isEmpty: Bool { items.isEmpty && parked.isEmpty }
    var hasParked: Bool { !parked.isEmpty }
    var mayHavePeerReads: Bool { ofPeers > 0 || hasParked }
    var byteCount: Int { bytes.count + parkedBytes.count }
    var first: Item? { items.first }
    /// The newest round that a read has; 0 if none has one.
    var lastRound: UInt64 { items.count > waiting ? items[items.count - waiting - 1].round : 0 }

    mutating func append(
        _ command: borrowing LoggedCommand, sequence: UInt64, origin: Origin, queue: OriginQueue,
        stream: UInt64, isConfirmed: Bool
    ) {
        items.append(
            Item(
                origin: origin, sequence: sequence, isStep: command.kind == .step,
                flags: command.flags,
                database: Int(command.database), slotsEnd: command.slotsEnd, queue: queue,
                order: ReadOrder(command, sequence, stream: stream),
                length: command.arguments.count))
        bytes.append(command.arguments)
        waiting += 1
        if !isConfirmed { needsConfirmation = true }
        if stream != 0 { ofPeers += 1 }
    }

    /// Assigns the round that has just begun to all reads without one.
    mutating func assign(round: UInt64, index: LogIndex) {
        var at = items.count - waiting
        invariant(round > 0, "a round without a number")
        while at < items.count {
            items[at].round = round
            items[at].index = index
            at += 1
        }
        waiting = 0
        needsConfirmation = false
    }

    /// Gives the leader's reply to the reads that request `round`, or an earlier one, was sent
    /// for: an index that covers everything committed before they arrived, and the leader's clock.
    /// The first reply counts. A later one has a later clock, and perhaps not the index of the
    /// requested time entry: with it, a read could be put off again and again.
    mutating func confirm(round: UInt64, index: LogIndex, clock: Int64) {
        for at in items.indices {
            guard items[at].round > 0, items[at].round <= round else { return }
            guard items[at].index == .max else { continue }
            items[at].index = index
            items[at].clock = clock
        }
    }

    /// Makes all reads wait for a new round.
    mutating func forgetRounds() {
        unpark(upTo: .max, haveWaited: false)
        for at in items.indices {
            items[at].round = 0
            items[at].clock = nil
        }
        waiting = items.count
        needsConfirmation = waiting > 0
    }

    /// Gives this clock, which has just been read, to all reads that have none. One entry that
    /// moves the log's time up to it then serves them all.
    mutating func hold(at clock: Int64) {
        var at = items.count
        // The reads that have a clock are in front.
        while at > 0, items[at - 1].clock == nil {
            at -= 1
            items[at].clock = clock
        }
    }

    /// Loads the keys of the first reads into the CPU's caches. Returns for how many reads, at least 1.
    func prefetchKeys(_ state: inout ReplicatedState) -> Int {
        let count = min(items.count, Keyspace.expectedKeysMax)
        guard count > 1 else { return 1 }
        var start = 0
        for at in 0..<count {
            let item = items[at]
            guard item.index <= state.applied else { break }
            try? state.addNextKey(
                of: bytes.readable.extracting(start..<start + item.length), in: item.database)
            start += item.length
        }
        state.context.keyspace.prefetchExpected()
        return count
    }

    /// Executes the first read.
    func executeFirst(_ state: inout ReplicatedState) -> ReplicatedState.WaitedRead {
        guard let first = items.first else { invariantFailed("no read to execute") }
        return state.read(bytes.readable.extracting(0..<first.length))
    }

    /// The arguments of the first read.
    func copyFirst() -> [[UInt8]] {
        let arguments = bytes.readable.extracting(first: first?.length ?? 0)
        var decoder = ArgumentDecoder()
        guard (try? decoder.decode(arguments)) != nil else {
            invariantFailed("a checked read cannot be read")
        }
        return decoder.request(over: arguments).copied
    }

    mutating func removeFirst() {
        guard let item = items.popFirst() else { invariantFailed("no read to remove") }
        bytes.consume(item.length)
        waiting = min(waiting, items.count)
        if item.isOfPeer { ofPeers -= 1 }
    }

    /// Moves the first read to the end of another backlog, where it waits for a new round.
    mutating func moveFirst(to other: inout ReadBacklog) {
        guard var item = items.first else { invariantFailed("no read to move") }
        (item.round, item.clock, item.wasParked) = (0, nil, false)
        other.items.append(item)
        Self.copy(item.length, from: bytes, to: &other.bytes)
        other.waiting += 1
        if item.isOfPeer { other.ofPeers += 1 }
        removeFirst()
    }

    // MARK: Cold values

    /// Starts to load the first read's values, and returns the bytes that it would have to wait for.
    func requestValuesOfFirst(_ state: inout ReplicatedState) -> Int {
        guard let first = items.first else { invariantFailed("no read to load for") }
        return state.requestValues(ofRead: bytes.readable.extracting(0..<first.length), first)
    }

    /// Whether the previous read of the same session is parked.
    func followsParked(_ item: Item) -> Bool {
        hasParked && item.order.previous > 0
            && parkedCounts[
                Name(origin: item.origin, queue: item.queue, sequence: item.order.previous)] != nil
    }

    mutating func parkFirst(until ticket: LoadTicket) {
        guard let item = items.first else { invariantFailed("no read to park") }
        parked.append((item, ticket))
        Self.copy(item.length, from: bytes, to: &parkedBytes)
        parkedCounts[
            Name(origin: item.origin, queue: item.queue, sequence: item.sequence), default: 0] += 1
        removeFirst()
    }

    /// Returns the parked reads whose loads have ended to the front, behind those that have returned before.
    mutating func unpark(upTo ticket: LoadTicket, haveWaited: Bool = true) {
        let count = parked.firstIndex { $0.ticket > ticket } ?? parked.count
        guard count > 0 else { return }
        let place = items.firstIndex { !$0.wasParked } ?? items.count
        let offset = items[..<place].reduce(0) { $0 + $1.length }
        var length = 0
        for at in place..<place + count {
            var item = parked.removeFirst().item
            item.wasParked = haveWaited
            items.insert(item, at: at)
            if item.isOfPeer { ofPeers += 1 }
            length += item.length
            let name = Name(origin: item.origin, queue: item.queue, sequence: item.sequence)
            parkedCounts[name] = parkedCounts[name].flatMap { $0 > 1 ? $0 - 1 : nil }
        }
        // The clock of a later read was taken after the arrival of the earlier ones, too.
        for at in (0..<min(place + count, items.count - 1)).reversed() where items[at].clock == nil
        {
            items[at].clock = items[at + 1].clock
        }
        let others = bytes.take()
        bytes.append(others.readable.extracting(0..<offset))
        Self.copy(length, from: parkedBytes, to: &bytes)
        bytes.append(others.readable.extracting(offset..<others.count))
        parkedBytes.consume(length)
    }

    private static func copy(_ count: Int, from: borrowing ByteBuffer, to: inout ByteBuffer) {
        to.append(from.readable.extracting(0..<count))
    }

    /// Leadership is lost: the origins will ask again.
    mutating func removeAll() {
        unpark(upTo: .max)
        items.removeAll()
        bytes.removeAll(keepingCapacityUpTo: ReplicationLimits.idleBufferBytes)
        waiting = 0
        needsConfirmation = false
        ofPeers = 0
    }

    func checkInvariants() {
        invariant(waiting <= items.count, "more reads wait for a round than there are")
        invariant(ofPeers == items.count(where: \.isOfPeer), "the peers' reads are miscounted")
        var total = 0
        for at in items.indices {
            let item = items[at]
            total += item.length
            invariant(
                (item.round == 0) == (at >= items.count - waiting),
                "reads that wait for a round are not the last ones")
            guard at > 0, item.round > 0 else { continue }
            invariant(items[at - 1].round <= item.round, "reads are not in order of their rounds")
            invariant(
                items[at - 1].clock != nil || item.clock == nil,
                "a read has a clock, and the one before it has none")
        }
        invariant(total == bytes.count, "waiting reads miscount their arguments")
    }
}
