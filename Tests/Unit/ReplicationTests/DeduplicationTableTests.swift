import Bytes
import Store
import TestSupport
import Testing

@testable import Replication

@Suite struct DeduplicationTableTests {
    /// What the table must remember about one node, in plain collections.
    struct Model {
        var boot: UInt64
        var finished: Set<UInt64> = []
        /// The kept replies, in the order in which they were recorded.
        var order: [UInt64] = []
        var replies: [UInt64: [UInt8]] = [:]
        var cost: Int {
            replies.values.reduce(0) { $0 + $1.count + KeptReplies.overheadBytes }
        }

        mutating func forget(_ number: UInt64) {
            replies[number] = nil
            order.removeAll { $0 == number }
        }
    }

    private static func numbers(_ ranges: Range<UInt64>...) -> NumberSet {
        var set = NumberSet()
        for range in ranges { set.insert(range) }
        return set
    }

    private static func record(
        _ reply: [UInt8], _ number: UInt64, _ origin: Origin, in table: inout DeduplicationTable
    ) {
        var buffer = ByteBuffer()
        buffer.append("before")
        let start = buffer.count
        buffer.append(reply)
        table.record(
            number, origin: origin, reply: buffer, from: start,
            isKept: reply.count <= ReplicationLimits.keptReplyBytesMax)
    }

    private static func reply(
        of number: UInt64, _ origin: Origin, in table: DeduplicationTable
    ) -> [UInt8] {
        var buffer = ByteBuffer()
        table.appendReply(of: number, origin: origin, to: &buffer)
        return buffer.copyBytes()
    }

    private static func digest(_ table: DeduplicationTable) -> UInt64 {
        var hash = StateHash(seed: 1)
        table.feed(into: &hash)
        return hash.value
    }

    private static func image(_ table: DeduplicationTable) -> [UInt8] {
        var image = ByteBuffer()
        table.encode(into: &image)
        return image.copyBytes()
    }

    /// The table that a replica has which loads a snapshot.
    private static func loaded(_ table: DeduplicationTable) throws -> DeduplicationTable {
        let image = image(table)
        var reader = ByteReader(image.span)
        let loaded = try DeduplicationTable(decoding: &reader)
        let rest = reader.remaining
        #expect(rest == 0)
        #expect(digest(loaded) == digest(table))
        #expect(self.image(loaded) == image)
        return loaded
    }

    @Test(arguments: 0..<20)
    func `the table equals a plain set and dictionary, whatever order commands arrive in`(
        seed: UInt64
    ) throws {
        var random = SeededGenerator(seed: seed)
        var table = DeduplicationTable()
        var models: [UInt16: Model] = [:]
        let longest = ReplicationLimits.keptReplyBytesMax
        for step in 0..<1500 {
            let node = UInt16(1 + random.below(3))
            var boot = models[node]?.boot ?? 1
            switch random.below(200) {
            case 0: boot += 1
            case 1, 2: boot = max(1, boot - 1)
            default: break
            }
            let origin = Origin(node: node, boot: boot)
            var model = models[node] ?? Model(boot: boot)
            if boot > model.boot { model = Model(boot: boot) }
            // Some of the finished commands are confirmed, and sometimes one that was never sent.
            var replied = NumberSet()
            if random.below(3) == 0 {
                let share = 1 + random.below(4)
                for number in model.finished.sorted() where random.below(share) == 0 {
                    replied.insert(number..<number + 1)
                }
                let unsent = 1 + random.below(60)
                if random.below(10) == 0 { replied.insert(unsent..<unsent + 1) }
            }
            table.confirm(replied, by: origin)
            let number = 1 + random.below(UInt64(20 + step / 4))
            let arrival = table.arrival(of: number, origin: origin)
            guard boot == model.boot else {
                #expect(arrival == .forgotten)
                continue
            }
            for number in 1..<replied.last + 1 where replied.contains(number) {
                model.finished.insert(number)
                model.forget(number)
            }
            if !model.finished.contains(number) {
                #expect(arrival == .fresh, "step \(step)")
                // Sometimes a large reply, to reach the byte limit.
                let size =
                    switch random.below(8) {
                    case 0: Int(random.below(UInt64(longest * 4 / 3)))
                    case 1: longest
                    default: Int(random.below(60))
                    }
                let reply = [UInt8](repeating: UInt8(truncatingIfNeeded: step), count: size)
                Self.record(reply, number, origin, in: &table)
                model.finished.insert(number)
                if size <= longest {
                    let most = ReplicationLimits.keptBytesPerOriginMax - KeptReplies.overheadBytes
                    while model.cost + size > most { model.forget(model.order[0]) }
                    model.order.append(number)
                    model.replies[number] = reply
                }
            } else if let expected = model.replies[number] {
                #expect(arrival == .repeated, "step \(step)")
                #expect(Self.reply(of: number, origin, in: table) == expected)
            } else {
                #expect(arrival == .forgotten, "step \(step)")
            }
            #expect(table.last(of: origin) == model.finished.max())
            if step % 16 == 0 { table.checkInvariants() }
            models[node] = model
            // From here on, a replica that loaded a snapshot must behave like the others.
            if random.below(100) == 0 { table = try Self.loaded(table) }
        }
    }

    @Test func `commands from an earlier start of a process are never executed`() {
        var table = DeduplicationTable()
        let old = Origin(node: 1, boot: 1)
        let new = Origin(node: 1, boot: 2)
        table.confirm(NumberSet(), by: old)
        #expect(table.arrival(of: 1, origin: old) == .fresh)
        Self.record([1], 1, old, in: &table)
        table.confirm(NumberSet(), by: new)
        #expect(table.arrival(of: 1, origin: new) == .fresh)
        Self.record([2], 1, new, in: &table)
        table.confirm(Self.numbers(1..<9), by: old)
        #expect(table.arrival(of: 2, origin: old) == .forgotten)
        #expect(table.arrival(of: 1, origin: new) == .repeated)
        #expect(Self.reply(of: 1, new, in: table) == [2])
        #expect(table.last(of: old) == nil)
    }

    @Test func `replies have a byte limit, and the oldest are dropped first`() {
        var table = DeduplicationTable()
        let origin = Origin(node: 1, boot: 1)
        let size = ReplicationLimits.keptReplyBytesMax
        let most = UInt64(
            ReplicationLimits.keptBytesPerOriginMax / (size + KeptReplies.overheadBytes))
        table.confirm(NumberSet(), by: origin)
        // Command 1 takes long. Its reply is the newest one then, not the oldest.
        for number in [2...most + 6, 1...1].joined() {
            #expect(table.arrival(of: number, origin: origin) == .fresh)
            Self.record([UInt8](repeating: UInt8(number), count: size), number, origin, in: &table)
        }
        for number in 2...7 as ClosedRange<UInt64> {
            #expect(table.arrival(of: number, origin: origin) == .forgotten)
        }
        for number in [8...most + 6, 1...1].joined() {
            #expect(table.arrival(of: number, origin: origin) == .repeated)
            #expect(Self.reply(of: number, origin, in: table).first == UInt8(number))
        }
    }

    @Test func `a command whose reply is too large to keep is still executed once`() {
        var table = DeduplicationTable()
        let origin = Origin(node: 1, boot: 1)
        let large = [UInt8](repeating: 1, count: ReplicationLimits.keptReplyBytesMax + 1)
        table.confirm(NumberSet(), by: origin)
        Self.record([7], 1, origin, in: &table)
        Self.record(large, 2, origin, in: &table)
        Self.record([9], 3, origin, in: &table)
        #expect(table.arrival(of: 1, origin: origin) == .repeated)
        #expect(table.arrival(of: 2, origin: origin) == .forgotten)
        #expect(table.arrival(of: 3, origin: origin) == .repeated)
        #expect(Self.reply(of: 3, origin, in: table) == [9])
    }

    @Test func `a command is skipped until the one before it is finished`() {
        var table = DeduplicationTable()
        let origin = Origin(node: 1, boot: 1)
        table.confirm(NumberSet(), by: origin)
        #expect(table.arrival(of: 3, after: 2, origin: origin) == .early)
        #expect(table.arrival(of: 2, after: 0, origin: origin) == .fresh)
        Self.record([2], 2, origin, in: &table)
        #expect(table.arrival(of: 3, after: 2, origin: origin) == .fresh)
        #expect(table.skipped == 1)
        // What the origin needs no reply to is finished, too.
        #expect(table.arrival(of: 9, after: 8, origin: origin) == .early)
        table.confirm(Self.numbers(8..<9), by: origin)
        #expect(table.arrival(of: 9, after: 8, origin: origin) == .fresh)
        #expect(table.isFinished(0, of: Origin(node: 7, boot: 1)))
    }

    @Test func `equal histories give equal digests and different ones do not`() {
        func digest(_ replies: [[UInt8]], _ numbers: [UInt64] = [1, 2]) -> UInt64 {
            var table = DeduplicationTable()
            let origin = Origin(node: 1, boot: 1)
            table.confirm(NumberSet(), by: origin)
            for (reply, number) in zip(replies, numbers) {
                Self.record(reply, number, origin, in: &table)
            }
            return Self.digest(table)
        }
        #expect(digest([[1], [2, 3]]) == digest([[1], [2, 3]]))
        #expect(digest([[1], [2, 3]]) != digest([[1, 2], [3]]))
        // The order decides which reply is dropped first.
        #expect(digest([[1], [2]], [1, 2]) != digest([[2], [1]], [2, 1]))
    }

    @Test func `a command that stays open for ten million others costs no memory`() throws {
        var table = DeduplicationTable()
        let origin = Origin(node: 1, boot: 1)
        var replied = NumberSet()
        table.confirm(replied, by: origin)
        // Command 1 has no reply. Each run has a hundred commands, of which two take effect here.
        for first in stride(from: UInt64(2), to: 10_000_000, by: 100) {
            table.confirm(replied, by: origin)
            for number in first..<first + 2 {
                guard table.arrival(of: number, origin: origin) == .fresh else {
                    Issue.record("command \(number) is not new")
                    return
                }
                Self.record([43, 79, 75, 13, 10], number, origin, in: &table)
            }
            replied.insert(first..<first + 100)
        }
        #expect(Self.image(table).count < 100)
        #expect(table.arrival(of: 5_000_002, origin: origin) == .forgotten)
        table = try Self.loaded(table)
        #expect(table.arrival(of: 1, origin: origin) == .fresh)
        Self.record([1], 1, origin, in: &table)
        #expect(table.arrival(of: 1, origin: origin) == .repeated)
    }

    @Test func `the memory of confirmed replies is freed although an older one stays`() {
        var replies = KeptReplies()
        replies.append([1, 2, 3].span, to: 1)
        let reply = [UInt8](repeating: 7, count: 1000)
        for number in 2...20_000 as ClosedRange<UInt64> {
            replies.append(reply.span, to: number)
            replies.remove(number..<number + 1)
        }
        #expect(replies.count == 1)
        #expect(replies.heldBytes < 200_000)
        var buffer = ByteBuffer()
        replies.copy(1, to: &buffer)
        #expect(buffer.copyBytes() == [1, 2, 3])
    }

    @Test func `a repetition of many commands is answered in one pass`() {
        var table = DeduplicationTable()
        let origin = Origin(node: 1, boot: 1)
        table.confirm(NumberSet(), by: origin)
        for number in 1...20_000 as ClosedRange<UInt64> {
            Self.record([43, 79, 75], number, origin, in: &table)
        }
        var buffer = ByteBuffer()
        let elapsed = processorTime {
            for number in 1...20_000 as ClosedRange<UInt64> {
                guard table.arrival(of: number, origin: origin) == .repeated else { return }
                table.appendReply(of: number, origin: origin, to: &buffer)
            }
        }
        let count = buffer.count
        #expect(count == 60_000)
        #expect(elapsed < .seconds(10))
    }

    @Test(arguments: [7, 1000, 1 << 20])
    func `overflowing replies survive an image, which is cut anywhere`(sliceBytes: Int) throws {
        var table = DeduplicationTable()
        let origins = [Origin(node: 1, boot: 1), Origin(node: 2, boot: 1).ofWaiters]
        let long = (0..<70_000).map { UInt8(truncatingIfNeeded: $0 % 251) }
        for origin in origins {
            table.confirm(NumberSet(), by: origin)
            for number in [3, 1, 2] as [UInt64] {
                let reply = ByteBuffer(copying: long.span.extracting(droppingFirst: Int(number)))
                table.record(
                    number, origin: origin, reply: reply, from: 0, overflowBytesMax: 1 << 20)
            }
        }
        let (head, digest) = (Self.image(table), Self.digest(table))
        let write = table.makeBodyWriter() ?? { _, _ in true }
        // The image shows the table as it was.
        for origin in origins { table.confirm(Self.numbers(1..<4), by: origin) }
        #expect(table.overflowBytes == 0)

        var reader = ByteReader(head.span)
        var loaded = try DeduplicationTable(decoding: &reader)
        var isComplete = false
        while !isComplete {
            var slice = ByteBuffer()
            isComplete = write(&slice, sliceBytes)
            let unused = slice.count - loaded.loadBody(slice.readable)
            if unused > 0 || loaded.isLoading == isComplete { Issue.record("the body is misread") }
        }
        loaded.checkInvariants()
        #expect(Self.digest(loaded) == digest)
        for origin in origins {
            #expect(Self.reply(of: 2, origin, in: loaded) == Array(long.dropFirst(2)))
        }
    }

    // MARK: Damaged snapshots

    @Test(arguments: 0..<20) func `a damaged table is refused or makes sense`(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        var table = DeduplicationTable()
        for node in 1...3 as ClosedRange<UInt16> {
            let origin = Origin(node: node, boot: 300)
            table.confirm(Self.numbers(1..<200, 210..<220), by: origin)
            for number in [205, 201, 230] as [UInt64] {
                Self.record([1, 2, 3, 4], number, origin, in: &table)
            }
        }
        let whole = Self.image(table)
        for _ in 0..<300 {
            var bytes = whole
            for _ in 0...random.below(3) {
                let at = Int(random.below(UInt64(bytes.count)))
                switch random.below(3) {
                case 0: bytes[at] = UInt8(truncatingIfNeeded: random.next())
                case 1: bytes.insert(UInt8(truncatingIfNeeded: random.next()), at: at)
                default: bytes.removeSubrange(at...)
                }
                if bytes.isEmpty { bytes = [0xFF] }
            }
            var reader = ByteReader(bytes.span)
            guard let damaged = try? DeduplicationTable(decoding: &reader) else { continue }
            _ = try Self.loaded(damaged)
        }
    }

    @Test func `ranges and replies that contradict each other are refused`() {
        // Each is one origin, node 1 of boot 1: floor 3, one range, and a reply.
        func refuses(_ finished: [UInt8], _ replies: [UInt8]) -> Bool {
            let bytes = [1, 1, 1] + finished + replies
            var reader = ByteReader(bytes.span)
            return (try? DeduplicationTable(decoding: &reader)) == nil
        }
        #expect(!refuses([3, 1, 1, 2], [1, 4, 1, 9]))
        #expect(refuses([0, 0], [0]))
        #expect(refuses([3, 1, 0, 2], [0]))
        #expect(refuses([3, 1, 1, 0], [0]))
        #expect(
            refuses([3, 1, 1, 2], [1, 3, 1, 9]), "an answer to a command that is not finished")
        #expect(refuses([3, 1, 1, 2], [1, 0, 1, 9]))
        #expect(refuses([3, 1, 1, 2], [2, 4, 1, 9, 4, 1, 9]), "two answers to one command")
        let far: [UInt8] = [0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x40]
        #expect(refuses([3, 1] + far + [1], [0]))
        #expect(refuses([3, 1, 1] + far, [0]))
    }
}
