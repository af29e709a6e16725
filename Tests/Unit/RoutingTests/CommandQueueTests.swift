import Bytes
import RESP
import TestSupport
import Testing

@testable import NodeCore
@testable import Replication
@testable import Routing

@Suite struct CommandQueueTests {
    static let origin = Origin(node: 2, boot: 7)
    static let start = Instant(nanoseconds: 1000)

    static func session(_ number: Int) -> SessionID {
        SessionID(index: UInt32(number), generation: 0)
    }

    /// A plain list that must behave like the queue.
    struct Model {
        struct Item {
            var sequence: UInt64
            var key: String
            var session: SessionID
            /// The session's previous command, if that may still take effect.
            var previous: UInt64
            var isAbandoned = false
            var wasEverSent = false
            var hasReply = false
        }

        var items: [Item] = []
        var next: UInt64 = 1
        var sent = 0
        /// The last command that each session gave up after it was sent.
        var givenUp: [SessionID: UInt64] = [:]

        func isOpen(_ sequence: UInt64) -> Bool {
            items.contains { $0.sequence == sequence && !$0.hasReply }
        }

        /// The session's last command that it waits for; 0 if there is none.
        func awaited(by session: SessionID) -> UInt64 {
            items.last { $0.session == session }?.sequence ?? 0
        }
    }

    @Test(arguments: 0..<30) func `a queue under random use equals a plain list`(seed: UInt64) {
        var random = SeededGenerator(seed: seed)
        var queue = CommandQueue()
        var model = Model()
        var now = Self.start
        for step in 0..<600 {
            now = now + .milliseconds(1)
            switch random.below(12) {
            case 0..<5:
                let key = String(repeating: "k", count: Int(random.below(40))) + "\(step)"
                let session = Self.session(step % 7)
                let awaited = model.awaited(by: session)
                let previous = awaited > 0 ? awaited : model.givenUp[session] ?? 0
                let sequence = append(["SET", key, "v"], to: &queue, session, after: awaited, now)
                #expect(sequence == model.next)
                model.items.append(
                    .init(
                        sequence: sequence, key: key, session: session,
                        previous: model.isOpen(previous) ? previous : 0))
                model.next += 1
            case 5, 6:
                takeRun(&queue, &model, limit: 1 + Int(random.below(300)))
            case 7, 8:
                respond(at: 0, &queue, &model, now)
            case 9:
                // Skip the oldest.
                let at = Int(random.below(max(1, UInt64(model.items.count))))
                respond(at: at, &queue, &model, now)
                #expect(queue.respond(queue.head - 1, now: now) == nil)
            case 10:
                queue.restart(now: now)
                model.sent = 0
            default:
                giveUp(&queue, &model)
            }
            check(queue, model)
        }
    }

    private func append(
        _ words: [String], to queue: inout CommandQueue, _ session: SessionID,
        after previous: UInt64 = 0, _ now: Instant
    ) -> UInt64 {
        var bytes = ByteBuffer()
        var ranges: [ArgumentRange] = []
        for word in words {
            ranges.append(ArgumentRange(offset: bytes.count, count: word.utf8.count))
            bytes.append(word)
        }
        return queue.append(
            Request(bytes: bytes.readable, ranges: ranges.span), flags: [], database: 3,
            session: session, ticket: 0, after: previous, now: now)
    }

    private func takeRun(_ queue: inout CommandQueue, _ model: inout Model, limit: Int) {
        var output = ByteBuffer()
        let taken = queue.takeRun(origin: Self.origin, limit: limit, into: &output)
        #expect(taken == (model.sent < model.items.count))
        guard taken else { return }
        var reader = ByteReader(output.readable)
        do throws(DecodeError) {
            let header = try RunHeader(from: &reader)
            #expect(header.origin == Self.origin)
            #expect(header.replied.floor == model.items[0].sequence)
            if header.replied.ranges.count < RunHeader.rangesMax {
                for sequence in 1..<model.next {
                    #expect(header.replied.contains(sequence) != model.isOpen(sequence))
                }
            }
            #expect(header.first == model.items[model.sent].sequence)
            for offset in 0..<header.count {
                let command = try LoggedCommand(from: &reader)
                var decoder = ArgumentDecoder()
                _ = try decoder.decode(command.arguments)
                let request = decoder.request(over: command.arguments)
                let key = request[1].text
                let (flags, database) = (command.flags, command.database)
                let previous =
                    command.after == 0 ? 0 : header.first + UInt64(offset) - command.after
                #expect(previous == model.items[model.sent].previous)
                #expect(key == model.items[model.sent].key)
                #expect(database == 3)
                #expect(flags.contains(.abandoned) == model.items[model.sent].isAbandoned)
                model.items[model.sent].wasEverSent = true
                model.sent += 1
            }
            let rest = reader.remaining
            #expect(rest == 0)
        } catch {
            Issue.record("a run does not decode: \(error)")
        }
    }

    private func respond(
        at position: Int, _ queue: inout CommandQueue, _ model: inout Model, _ now: Instant
    ) {
        // Only a sent command can be answered, and only once.
        guard model.items.indices.contains(position), model.items[position].wasEverSent else {
            return
        }
        let (sequence, isLate) = (model.items[position].sequence, model.items[position].hasReply)
        let item = queue.respond(sequence, now: now)
        #expect(item?.session == (isLate ? nil : model.items[position].session))
        model.items[position].hasReply = true
        model.items[position].session = .none
        while model.items.first?.hasReply == true {
            model.items.removeFirst()
            model.sent = max(0, model.sent - 1)
        }
    }

    private func giveUp(_ queue: inout CommandQueue, _ model: inout Model) {
        let expected = model.items.firstIndex { $0.session != .none }
        let found = queue.oldestAwaited
        #expect(found?.session == expected.map { model.items[$0].session })
        guard let at = expected else { return }
        let (item, neverSent) = queue.giveUp()
        #expect(item.session == model.items[at].session)
        #expect(neverSent == !model.items[at].wasEverSent)
        if at == 0, neverSent {
            model.items.removeFirst()
        } else {
            if !neverSent { model.givenUp[item.session] = model.items[at].sequence }
            model.items[at].session = .none
            model.items[at].isAbandoned = true
        }
    }

    private func check(_ queue: borrowing CommandQueue, _ model: Model) {
        queue.checkInvariants()
        let (count, sent, head) = (queue.count, queue.sent, queue.head)
        #expect(count == model.items.count)
        #expect(sent == model.sent)
        #expect(head == model.items.first?.sequence ?? model.next)
        let awaited = queue.oldestAwaited?.session
        #expect(awaited == model.items.first { $0.session != .none }?.session)
    }

    @Test func `a read unanswered for a minute delays no other command and retains no memory`() {
        var queue = CommandQueue()
        var output = ByteBuffer()
        var now = Self.start
        let slow = append(["GET", "slow"], to: &queue, Self.session(1), now)
        _ = queue.takeRun(origin: Self.origin, limit: .max, into: &output)
        for number in 2..<60_000 {
            now = now + .milliseconds(1)
            let sequence = append(["GET", "k"], to: &queue, Self.session(number), now)
            output.removeAll()
            _ = queue.takeRun(origin: Self.origin, limit: .max, into: &output)
            let item = queue.respond(sequence, now: now)
            #expect(item?.session == Self.session(number))
            let bytes = queue.byteCount
            #expect(bytes < 100_000)
        }
        let oldest = queue.oldestAwaited?.session
        #expect(oldest == Self.session(1))
        // A new leader gets this read again, and nothing else.
        queue.restart(now: now)
        output.removeAll()
        let isSent = queue.takeRun(origin: Self.origin, limit: .max, into: &output)
        var reader = ByteReader(output.readable)
        let header = try? RunHeader(from: &reader)
        #expect(isSent && header?.first == slow && header?.count == 1)
        // The group learns that all other replies have arrived.
        #expect(header?.replied.floor == slow)
        #expect(header?.replied.ranges == [2..<60_000])
        let item = queue.respond(slow, now: now)
        #expect(item?.session == Self.session(1))
        let isEmpty = queue.isEmpty
        #expect(isEmpty)
    }

    @Test func `a command that was overtaken and given up is sent again without effect`() throws {
        var queue = CommandQueue()
        var output = ByteBuffer()
        let slow = append(["INCR", "slow"], to: &queue, Self.session(1), Self.start)
        _ = queue.takeRun(origin: Self.origin, limit: .max, into: &output)
        let value = String(repeating: "v", count: 1000)
        for number in 2..<100 {
            let sequence = append(
                ["SET", "k", value], to: &queue, Self.session(number), Self.start)
            _ = queue.takeRun(origin: Self.origin, limit: .max, into: &output)
            _ = queue.respond(sequence, now: Self.start)
        }
        let (item, neverSent) = queue.giveUp()
        #expect(item.session == Self.session(1) && !neverSent)
        let (head, awaited) = (queue.head, queue.oldestAwaited?.session)
        #expect(head > slow && awaited == nil)
        // It may still take effect, so the session's next command must come after it.
        let next = append(["GET", "slow"], to: &queue, Self.session(1), Self.start)
        queue.restart(now: Self.start)
        for (sequence, isAbandoned, after) in [(slow, true, 0), (next, false, next - slow)] {
            output.removeAll()
            _ = queue.takeRun(origin: Self.origin, limit: .max, into: &output)
            var reader = ByteReader(output.readable)
            let header = try RunHeader(from: &reader)
            let command = try LoggedCommand(from: &reader)
            #expect(header.first == sequence && header.count == 1)
            #expect(header.replied.floor == slow)
            let (flags, distance) = (command.flags, command.after)
            #expect(flags.contains(.abandoned) == isAbandoned)
            #expect(distance == after)
        }
        let areSent = queue.isInFlight(slow) && queue.isInFlight(next)
        #expect(areSent)
        let sessions = [slow, next].map { queue.respond($0, now: Self.start)?.session }
        #expect(sessions == [SessionID.none, Self.session(1)])
        let (isEmpty, outstanding) = (queue.isEmpty, queue.outstanding(0, of: Self.session(1)))
        #expect(isEmpty && outstanding == 0)
    }

    @Test func `answers between many open commands are confirmed in turn`() throws {
        var queue = CommandQueue()
        var output = ByteBuffer()
        for number in 1...100 {
            _ = append(["SET", "k", "v"], to: &queue, Self.session(number), Self.start)
        }
        _ = queue.takeRun(origin: Self.origin, limit: .max, into: &output)
        for sequence in stride(from: UInt64(2), through: 100, by: 2) {
            _ = queue.respond(sequence, now: Self.start)
        }
        var confirmed = NumberSet()
        for number in 1...4 {
            _ = append(["SET", "k", "v"], to: &queue, Self.session(number), Self.start)
            output.removeAll()
            _ = queue.takeRun(origin: Self.origin, limit: .max, into: &output)
            var reader = ByteReader(output.readable)
            confirmed.formUnion(try RunHeader(from: &reader).replied)
        }
        #expect(confirmed.ranges.count == 50)
        #expect(confirmed.floor == 1 && confirmed.last == 100)
    }

    @Test func `the outcome of a command stays uncertain once it was sent`() {
        var queue = CommandQueue()
        var output = ByteBuffer()
        _ = append(["INCR", "a"], to: &queue, Self.session(1), Self.start)
        _ = append(["INCR", "b"], to: &queue, Self.session(2), Self.start)
        _ = queue.takeRun(origin: Self.origin, limit: 1, into: &output)
        queue.restart(now: Self.start)
        let first = queue.giveUp()
        let second = queue.giveUp()
        #expect(!first.neverSent)
        #expect(second.neverSent)
        let count = queue.count
        // Both stay in the queue: the second one's sequence must also be settled.
        #expect(count == 2)
    }

    @Test func `a flag marks references to large commands`() throws {
        var queue = CommandQueue()
        var output = ByteBuffer()
        let reference = LargeReference(command: 9, length: 1 << 33)
        _ = queue.append(
            reference, flags: .resp3, database: 0, session: Self.session(1), ticket: 0,
            now: Self.start)
        _ = queue.takeRun(origin: Self.origin, limit: 100, into: &output)
        var reader = ByteReader(output.readable)
        _ = try RunHeader(from: &reader)
        let command = try LoggedCommand(from: &reader)
        let flags = command.flags
        #expect(flags == [.resp3, .large])
        let decoded = try LargeReference(decoding: command.arguments)
        #expect(decoded == reference)
    }

    @Test func `many commands are abandoned in one pass`() {
        var queue = CommandQueue()
        var output = ByteBuffer()
        for number in 0..<20_000 {
            _ = append(["SET", "k", "v"], to: &queue, Self.session(number), Self.start)
        }
        _ = queue.takeRun(origin: Self.origin, limit: .max, into: &output)
        var given = 0
        let elapsed = processorTime {
            while queue.oldestAwaited != nil {
                _ = queue.giveUp()
                given += 1
            }
        }
        #expect(given == 20_000)
        // Quadratic work would take a minute.
        #expect(elapsed < .seconds(10))
    }
}
