import Bytes
import Store
import Testing
import Verification

@testable import Replication

@Suite struct ClientSessionsTests {
    private let key = SipHash(key0: 1, key1: 2)

    private func bytes(_ table: ClientSessions) -> [UInt8] {
        var image = ByteBuffer()
        table.encode(into: &image)
        return image.copyBytes()
    }

    private func digest(_ table: ClientSessions) -> UInt64 {
        var hash = StateHash()
        table.feed(into: &hash)
        return hash.value
    }

    private func decoded(_ image: [UInt8]) throws -> ClientSessions {
        var reader = ByteReader(image.span)
        let table = try ClientSessions(decoding: &reader)
        #expect(reader.remaining == 0)
        return table
    }

    private func run(
        _ table: inout ClientSessions, _ session: OnceSession, _ sequence: UInt64,
        _ reply: [UInt8]? = [1], at time: Int64 = 1000
    ) -> ClientSessions.Admission {
        let admission = table.admit(session, sequence, digest: sequence, at: time)
        if admission == .fresh {
            table.record(session, sequence, digest: sequence, reply: reply)
        }
        return admission
    }

    /// Random sessions, sequences, ages and limits. Whatever is evicted, no request is fresh twice,
    /// a repetition returns the first reply, and a table that was loaded from an image behaves like
    /// the original.
    @Test(arguments: 0..<30) func `nothing is executed twice under random use`(seed: UInt64) throws
    {
        var random = SeededGenerator(seed: seed)
        var table = ClientSessions()
        var limits = ClientSessions.Limits(
            bytes: random.integer(2000...20_000), idleMilliseconds: Int64(random.integer(50...5000))
        )
        table.apply(limits)
        var time: Int64 = 1_700_000_000_000
        var sessions: [OnceSession] = []
        var replies: [OnceSession: [UInt64: [UInt8]?]] = [:]
        var counts = (fresh: 0, repeated: 0, expired: 0, behind: 0, dropped: 0)
        for step in 0..<3000 {
            time += Int64(random.below(20))
            table.expire(at: time)
            if sessions.isEmpty || random.happens(0.03) {
                // Other groups open some of the sessions.
                let opener = UInt32(1 + random.below(3))
                if opener == 1 {
                    sessions.append(
                        table.open(window: random.pick([1, 4, 64]), group: 1, at: time))
                } else {
                    let number = UInt64(time) * 1000 + UInt64(step)
                    sessions.append(
                        OnceSession(
                            group: opener, number: number, window: 8, owner: UInt32(step % 3)))
                }
            }
            let session = random.pick(random.happens(0.7) ? sessions.suffix(4) : sessions)
            let sequence = 1 + random.below(UInt64(1 + replies[session, default: [:]].count + 8))
            let reply: [UInt8]? =
                random.happens(0.1)
                ? nil : (0..<Int(random.below(400))).map { UInt8(truncatingIfNeeded: $0 + step) }
            switch run(&table, session, sequence, reply, at: time) {
            case .fresh:
                #expect(replies[session]?[sequence] == nil, "executed twice")
                replies[session, default: [:]][sequence] = .some(reply)
                counts.fresh += 1
            case .repeated(let first):
                #expect(replies[session]?[sequence] == .some(.some(first)))
                counts.repeated += 1
            case .replyDropped:
                #expect(replies[session]?[sequence] != nil)
                counts.dropped += 1
            case .expired: counts.expired += 1
            case .behind: counts.behind += 1
            case .mismatch: Issue.record("the digest is that of the sequence")
            }
            #expect(table.byteCount <= limits.bytes + 64 * 500)
            if step % 16 == 0 { table.checkInvariants() }
            if random.happens(0.01) {
                limits.bytes = random.integer(2000...20_000)
                table.apply(limits)
                #expect(table.byteCount <= limits.bytes)
            }
            if random.happens(0.02) {
                let image = bytes(table)
                let again = try decoded(image)
                #expect(digest(again) == digest(table))
                #expect(bytes(again) == image)
                #expect(again.byteCount == table.byteCount && again.count == table.count)
                table = again
            }
        }
        #expect(counts.fresh > 200 && counts.repeated > 100 && counts.expired > 50)
        #expect(counts.behind > 10 && counts.dropped > 10)
    }

    @Test func `an id can be parsed, and no altered id is accepted`() {
        let session = OnceSession(group: 3, number: 1_700_000_000_000_001, window: 64)
        var buffer = ByteBuffer()
        session.write(key, into: &buffer)
        let id = buffer.copyBytes()
        #expect(id.count <= OnceSession.bytesMax)
        #expect(OnceSession(id.span, key) == session)
        #expect(OnceSession(id.span, SipHash(key0: 1, key1: 3)) == nil)
        for at in id.indices {
            var other = id
            other[at] = other[at] == UInt8(ascii: "1") ? UInt8(ascii: "2") : UInt8(ascii: "1")
            if other != id { #expect(OnceSession(other.span, key) == nil) }
            #expect(OnceSession(Array(id[..<at]).span, key) == nil)
        }
        for odd in ["", "-", "---", "0-0-0-", "1-1-1-0", "01-1-1-0000000000000000", "x"] {
            let bytes = Array(odd.utf8)
            #expect(OnceSession(bytes.span, key) == nil)
        }
        let long = [UInt8](repeating: UInt8(ascii: "1"), count: 10_000)
        #expect(OnceSession(long.span, key) == nil)
    }

    @Test func `a removed session is never admitted again, nor is an older one`() {
        var table = ClientSessions()
        table.apply(ClientSessions.Limits(bytes: 1 << 20, idleMilliseconds: 100))
        let unused = table.open(window: 4, group: 1, at: 1)
        let session = table.open(window: 4, group: 1, at: 1)
        let other = OnceSession(group: 2, number: 5, window: 4)
        #expect(run(&table, session, 1, at: 10) == .fresh)
        #expect(run(&table, session, 1, at: 109) == .repeated([1]))
        // The session is due, although it is still in the table.
        #expect(run(&table, session, 2, at: 209) == .expired)
        #expect(table.count == 0 && table.byteCount == 0)
        #expect(run(&table, session, 1, at: 210) == .expired)
        #expect(run(&table, unused, 1, at: 210) == .expired)
        // Each opener has its own numbers.
        #expect(run(&table, other, 1, at: 210) == .fresh)
        let later = table.open(window: 4, group: 1, at: 1)
        #expect(later.number > session.number)
        #expect(run(&table, later, 1, at: 210) == .fresh)
    }

    @Test func `the window follows the highest sequence, and late requests within it count`() {
        var table = ClientSessions()
        let session = table.open(window: 4, group: 1, at: 1)
        #expect(run(&table, session, 5) == .fresh)
        #expect(run(&table, session, 1) == .behind)
        #expect(run(&table, session, 2) == .fresh)
        #expect(run(&table, session, 2) == .repeated([1]))
        #expect(run(&table, session, 6) == .fresh)
        #expect(run(&table, session, 2) == .behind)
        #expect(run(&table, session, 3) == .fresh)
        #expect(run(&table, session, 100) == .fresh)
        #expect(run(&table, session, 6) == .behind)
        #expect(table.byteCount == ClientSessions.sessionBytes + ClientSessions.replyBytes + 1)
    }

    @Test func `a sequence that is used for another command is refused`() {
        var table = ClientSessions()
        let session = table.open(window: 4, group: 1, at: 1)
        #expect(table.admit(session, 1, digest: 7, at: 1) == .fresh)
        table.record(session, 1, digest: 7, reply: nil)
        #expect(table.admit(session, 1, digest: 8, at: 1) == .mismatch)
        #expect(table.admit(session, 1, digest: 7, at: 1) == .replyDropped)
        #expect(table.knows(session, 1))
        #expect(!table.knows(session, 2))
    }

    @Test func `the longest idle sessions are evicted first`() {
        var table = ClientSessions()
        let size = ClientSessions.sessionBytes + ClientSessions.replyBytes + 1
        table.apply(ClientSessions.Limits(bytes: 3 * size, idleMilliseconds: 1 << 40))
        let sessions = (0..<4).map { _ in table.open(window: 4, group: 1, at: 1) }
        for session in sessions[..<3] { #expect(run(&table, session, 1) == .fresh) }
        #expect(run(&table, sessions[0], 1) == .repeated([1]))
        #expect(run(&table, sessions[3], 1) == .fresh)
        #expect(table.count == 3 && table.evicted == 1)
        #expect(run(&table, sessions[1], 1) == .expired)
        #expect(run(&table, sessions[0], 1) == .repeated([1]))
        #expect(run(&table, sessions[2], 1) == .repeated([1]))
    }

    @Test func `a session over its share of memory drops its oldest replies`() {
        var table = ClientSessions()
        table.apply(ClientSessions.Limits(bytes: 80_000, idleMilliseconds: 1 << 40))
        let session = table.open(window: 1024, group: 1, at: 1)
        let reply = [UInt8](repeating: 7, count: 3000)
        for sequence in 1...10 { #expect(run(&table, session, UInt64(sequence), reply) == .fresh) }
        #expect(run(&table, session, 10) == .repeated(reply))
        #expect(run(&table, session, 8) == .repeated(reply))
        #expect(run(&table, session, 7) == .replyDropped)
        #expect(run(&table, session, 1) == .replyDropped)
    }

    @Test func `session numbers keep rising after the log has lost its end`() {
        var table = ClientSessions()
        let first = table.open(window: 1, group: 1, at: 1000)
        #expect(table.open(window: 1, group: 1, at: 1000).number == first.number + 1)
        var older = ClientSessions()
        #expect(older.open(window: 1, group: 1, at: 1001).number > first.number + 1)
        // Even an absurdly late time does not exhaust the numbers.
        let far = older.open(window: 1, group: 1, at: .max)
        #expect(older.open(window: 1, group: 1, at: .min).number > 0)
        #expect(far.number <= UInt64(Int64.max))
    }

    @Test(arguments: 0..<200) func `a damaged image is refused or valid`(seed: UInt64) {
        var random = SeededGenerator(seed: seed)
        var table = ClientSessions()
        for step in 0..<20 {
            let session = table.open(window: 8, group: 1, at: 1)
            for sequence in 1...random.below(6) + 1 {
                _ = run(&table, session, sequence, [UInt8](repeating: 1, count: step), at: 5)
            }
        }
        var image = bytes(table)
        for _ in 0..<random.integer(1...3) {
            image[Int(random.below(UInt64(image.count)))] = UInt8(random.below(256))
        }
        if random.happens(0.3) { image.removeLast(Int(random.below(UInt64(image.count)))) }
        var reader = ByteReader(image.span)
        guard let damaged = try? ClientSessions(decoding: &reader) else { return }
        _ = digest(damaged)
    }
}

extension SeededGenerator {
    fileprivate mutating func integer(_ range: ClosedRange<Int>) -> Int {
        Int.random(in: range, using: &self)
    }

    fileprivate mutating func happens(_ chance: Double) -> Bool {
        Double.random(in: 0..<1, using: &self) < chance
    }

    fileprivate mutating func pick<Choices: Collection>(_ choices: Choices) -> Choices.Element {
        choices.randomElement(using: &self)!
    }
}
