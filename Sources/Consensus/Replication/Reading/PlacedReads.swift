internal import Bytes
internal import Commands
internal import DequeModule
internal import PeerProtocol
internal import RESP
internal import Store

/// Reads that a client sent between its writes. They are not logged: this node's replica executes
/// each of them just before it applies the next write that this node sends to the group.
///
/// The reply is linearizable without a lease or a request to the leader. That write is logged
/// after the read arrived, so everything acknowledged before the read has a lower index. The write
/// is committed when it is applied, so nothing that the read saw is ever undone. A pipeline that
/// mixes reads and writes therefore costs as many syncs as one of writes alone.
///
/// Any write of this node will do, no matter which client sent it: the session's earlier writes are
/// before it, and its later ones are not. If no write follows, the reads are released: see
/// `Replica.takePlacedReads`.
///
/// When the session's earlier write is missing in the log, the read waits until that has been
/// applied. It holds up no other read.
///
/// Invariant: places never decrease.
struct PlacedReads: ~Copyable {
    struct Read {
        /// By which the node finds the client that waits for the reply.
        let number: UInt64
        /// The sequence number that the node's next write to the group will have.
        var place: UInt64
        /// The session's previous write to the group; 0 if it has its reply.
        var previous: UInt64
        var flags: LoggedCommand.Flags
        var database: Int
        /// The length of its arguments.
        var length: Int
    }

    private var reads = Deque<Read>()
    private var lastNumber: UInt64 = 0
    /// The arguments of all reads, one after the other.
    private var bytes = ByteBuffer()
    /// The highest write of this node that was met in the log. Reads placed up to there are due.
    private var met: UInt64 = 0

    var isEmpty: Bool { reads.isEmpty }
    var count: Int { reads.count }
    var byteCount: Int { bytes.count }
    subscript(position: Int) -> Read { reads[position] }
    var hasDue: Bool { due(at: 0) != nil }

    /// The read at a position; nil if it is not due, and so none behind it.
    func due(at position: Int) -> Read? {
        guard position < reads.count, reads[position].place <= met else { return nil }
        return reads[position]
    }

    /// Takes note of a write of this node that is about to be applied.
    mutating func meet(_ write: UInt64) { met = max(met, write) }

    mutating func append(
        _ request: Request, after previous: UInt64, before place: UInt64,
        flags: LoggedCommand.Flags, database: Int
    ) -> UInt64 {
        invariant(reads.last.map { $0.place <= place } ?? true, "a read placed before older ones")
        invariant(previous < place, "a read waits for a write that comes after its place")
        let before = bytes.count
        encodeArguments(of: request, into: &bytes)
        lastNumber += 1
        reads.append(
            Read(
                number: lastNumber, place: place, previous: previous, flags: flags,
                database: database, length: bytes.count - before))
        return lastNumber
    }

    func execute(_ position: Int, _ state: inout ReplicatedState) -> ReplicatedState.WaitedRead {
        state.read(bytes.readable.extracting(arguments(of: position)))
    }

    /// Appends a read as it would be in a run.
    func copy(_ position: Int, into bytes: inout ByteBuffer) {
        let read = reads[position]
        LoggedCommand.encodeHead(
            flags: read.flags, database: read.database, argumentBytes: read.length, into: &bytes)
        bytes.append(self.bytes.readable.extracting(arguments(of: position)))
    }

    private func arguments(of position: Int) -> Range<Int> {
        var start = 0
        for at in 0..<position { start += reads[at].length }
        return start..<start + reads[position].length
    }

    /// Removes the reads at these positions, which ascend, and returns them with their arguments.
    mutating func take(_ positions: [Int]) -> [(read: Read, arguments: [UInt8])] {
        var taken: [(read: Read, arguments: [UInt8])] = []
        if positions.last == positions.count - 1 {
            // Usually they are the first ones, which need no copy of the others.
            for _ in positions {
                let read = reads[0]
                taken.append((read, bytes.readable.extracting(0..<read.length).copied))
                removeFirst()
            }
            return taken
        }
        var kept = Deque<Read>()
        var others = ByteBuffer()
        var start = 0
        for at in reads.indices {
            let arguments = bytes.readable.extracting(start..<start + reads[at].length)
            start += reads[at].length
            if taken.count < positions.count, positions[taken.count] == at {
                taken.append((reads[at], arguments.copied))
            } else {
                kept.append(reads[at])
                others.append(arguments)
            }
        }
        invariant(taken.count == positions.count, "placed reads are taken that do not exist")
        reads = kept
        bytes = others
        return taken
    }

    private mutating func removeFirst() {
        guard let read = reads.popFirst() else { invariantFailed("no read to remove") }
        bytes.consume(read.length)
        if bytes.isEmpty {
            bytes.removeAll(keepingCapacityUpTo: ReplicationLimits.idleBufferBytes)
        }
    }

    mutating func remove(at position: Int) {
        guard position > 0 else { return removeFirst() }
        let arguments = arguments(of: position)
        var others = ByteBuffer(copying: bytes.readable.extracting(0..<arguments.lowerBound))
        others.append(bytes.readable.extracting(arguments.upperBound..<bytes.count))
        swap(&others, &bytes)
        reads.remove(at: position)
    }

    func checkInvariants() {
        var number: UInt64 = 0
        var place: UInt64 = 0
        var total = 0
        for at in reads.indices {
            invariant(reads[at].number > number, "placed reads are not in order of their numbers")
            invariant(reads[at].place >= place, "placed reads are not in order of their places")
            number = reads[at].number
            place = reads[at].place
            total += reads[at].length
        }
        invariant(number <= lastNumber, "a placed read's number will be given twice")
        invariant(total == bytes.count, "placed reads miscount their arguments")
    }
}

extension ReplicatedState {
    /// Executes the reads that are due, except those whose client's previous write is missing.
    ///
    /// - Parameter seed: for commands that choose at random.
    mutating func executePlacedReads(seed: UInt64, _ delivery: inout Delivery) {
        guard delivery.placed.hasDue else { return }
        var seed = seed
        var position = 0
        while let read = delivery.placed.due(at: position) {
            guard deduplication.isFinished(read.previous, of: delivery.here) else {
                position += 1
                continue
            }
            let start = context.reply.bytes.count
            context.mode = .read
            context.prepare(read.flags, database: read.database)
            // A key that has expired by the log's time is gone for everybody, and no other key is.
            context.clock = context.keyspace.logTime
            seed &+= 1
            context.random = SeededGenerator(seed: seed)
            // Unlike other reads, these cannot wait until the replies before them are delivered.
            context.reply.limitReply(
                to: delivery.budget.limit(after: start, isPipelined: true, isLocal: true))
            if returned.contains(read.previous, of: delivery.here) {
                delivery.placed.copy(position, into: &context.reply.bytes)
                servePlaced(position, .returned, from: start, &delivery)
                continue
            }
            switch delivery.placed.execute(position, &self) {
            case .needsLog, .divided:
                // It was placed while there was one group. Later it would see the write behind it.
                context.reply.error(
                    "TRYAGAIN The group was split meanwhile, the command was not executed")
                servePlaced(position, .complete, from: start, &delivery)
            case .pastDue: invariantFailed("a key past due by a time that is in the log")
            case .moved:
                // The node has no copy of the command, and must send it to another group.
                delivery.placed.copy(position, into: &context.reply.bytes)
                servePlaced(position, .moved, from: start, &delivery)
            case .done:
                let isCut = context.reply.isCut
                if isCut { context.reply.bytes.truncate(to: start) }
                servePlaced(position, isCut ? .tooLong : .complete, from: start, &delivery)
            }
        }
    }

    /// Refuses the reads whose place was among the entries that a loaded snapshot skipped. They can
    /// no longer be served.
    mutating func refuseSkippedReads(_ delivery: inout Delivery) {
        guard let last = deduplication.last(of: delivery.here) else { return }
        delivery.placed.meet(last)
        while delivery.placed.hasDue {
            let start = context.reply.bytes.count
            context.reply.error(Self.skippedError)
            servePlaced(0, .complete, from: start, &delivery)
        }
    }

    private static let skippedError: StaticString =
        "TRYAGAIN The node's data was replaced meanwhile, the command was not executed"

    private mutating func servePlaced(
        _ position: Int, _ status: ReplyStatus, from start: Int, _ delivery: inout Delivery
    ) {
        guard let number = delivery.placed.due(at: position)?.number else {
            invariantFailed("a reply to no placed read")
        }
        delivery.placed.remove(at: position)
        delivery.replies.append(
            CommandReply(
                origin: delivery.here, sequence: number, status: status, queue: .placedReads,
                start: start,
                count: context.reply.bytes.count - start))
    }
}
