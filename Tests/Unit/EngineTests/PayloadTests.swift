import Bytes
import PeerProtocol
import RESP
import Testing

@_spi(Admin) @testable import Engine
@testable import NodeCore
@testable import Replication

@Suite struct PayloadTests {
    private func header(
        _ origin: Origin = Origin(node: 1, boot: 1), floor: UInt64, _ replied: Range<UInt64>...,
        first: UInt64, count: Int
    ) -> RunHeader {
        var numbers = NumberSet()
        numbers.insert(0..<floor)
        for range in replied { numbers.insert(range) }
        return RunHeader(origin: origin, replied: numbers, first: first, count: count)
    }

    private func run(_ header: RunHeader, commands: Int) -> [UInt8] {
        var bytes = ByteBuffer()
        header.encode(into: &bytes)
        for _ in 0..<commands {
            LoggedCommand.encodeHead(
                .transaction, flags: .resp3, database: 5, after: 300, argumentBytes: 3, into: &bytes
            )
            bytes.append("abc")
        }
        return bytes.copyBytes()
    }

    /// Decodes a whole run, as `apply` and the leader's check do.
    private func read(_ bytes: [UInt8]) throws(DecodeError) -> Int {
        var reader = ByteReader(bytes.span)
        var commands = 0
        while reader.remaining > 0 {
            let header = try RunHeader(from: &reader)
            for offset in 0..<header.count {
                _ = try LoggedCommand(from: &reader)
                // `apply` computes this, so it must not overflow.
                _ = header.first + UInt64(offset)
                commands += 1
            }
        }
        return commands
    }

    @Test func `a run is decoded as it was encoded`() throws {
        let header = header(
            Origin(node: .max, boot: 1 << 60), floor: 5, 6..<7, 1000..<2000, first: 1 << 50,
            count: 2)
        let bytes = run(header, commands: 2)
        var reader = ByteReader(bytes.span)
        let decoded = try RunHeader(from: &reader)
        #expect(decoded == header)
        let command = try LoggedCommand(from: &reader)
        let (flags, database, text) = (command.flags, command.database, command.arguments.text)
        let (kind, after) = (command.kind, command.after)
        #expect(kind == .transaction)
        #expect(after == 300)
        #expect(flags == .resp3)
        #expect(database == 5)
        #expect(text == "abc")
    }

    @Test func `a run with impossible values is refused`() {
        func refuses(_ header: RunHeader, commands: Int = 1) -> Bool {
            do throws(DecodeError) {
                _ = try read(run(header, commands: commands))
                return false
            } catch {
                return true
            }
        }
        #expect(!refuses(header(floor: 1, first: 1, count: 1)))
        #expect(refuses(header(floor: 2, first: 1, count: 1)))
        #expect(refuses(header(floor: 1, first: 0, count: 1)))
        #expect(refuses(header(floor: 1, first: 1, count: 0)))
        #expect(refuses(header(floor: 1, first: 1, count: 1 << 40)))
        #expect(refuses(header(floor: 1, first: 1, count: 3), commands: 2))
        // Sequences that would overflow.
        #expect(refuses(header(floor: 1, first: .max, count: 2), commands: 2))
        #expect(refuses(header(floor: 1 << 63, first: 1 << 63, count: 1)))
    }

    @Test func `a command of an unknown kind is refused`() {
        var bytes = run(header(floor: 1, first: 1, count: 1), commands: 1)
        let kind = bytes.count - 10
        #expect(bytes[kind] == CommandKind.transaction.rawValue)
        bytes[kind] = 99
        #expect(throws: DecodeError.invalid("command kind")) { try read(bytes) }
    }

    @Test(arguments: 0..<50) func `damaged runs do not crash the decoder`(seed: UInt64) {
        var random = SeededGenerator(seed: seed)
        let whole = run(
            header(
                Origin(node: 3, boot: 300), floor: 200, 210..<220, 290..<301, first: 300, count: 4),
            commands: 4)
        for _ in 0..<300 {
            var bytes = whole
            for _ in 0...random.below(3) {
                let at = Int(random.below(UInt64(bytes.count)))
                switch random.below(4) {
                case 0: bytes[at] = UInt8(truncatingIfNeeded: random.next())
                case 1: bytes.remove(at: at)
                case 2: bytes.insert(UInt8(truncatingIfNeeded: random.next()), at: at)
                default: bytes.removeSubrange(at...)
                }
                if bytes.isEmpty { bytes = [0xFF] }
            }
            _ = try? read(bytes)
            _ = try? FragmentPayload(decoding: bytes.span).offset
            _ = try? TimePayload(decoding: bytes.span)
            _ = try? ExpirePayload(decoding: bytes.span)
            _ = try? LargeReference(decoding: bytes.span)
            _ = try? NodeRecord(decoding: bytes.span)
        }
    }

    @Test func `fragments, times and expiries are decoded as they were encoded`() throws {
        var bytes = ByteBuffer()
        let origin = Origin(node: 2, boot: 9)
        FragmentPayload.encode(
            time: LogTime(time: -5, ahead: 7), origin: origin, command: 3, offset: 1 << 40,
            piece: [1, 2, 3].span,
            into: &bytes)
        let fragment = try FragmentPayload(decoding: bytes.readable)
        let (time, from, command) = (fragment.time, fragment.origin, fragment.command)
        let (offset, piece) = (fragment.offset, ByteBuffer(copying: fragment.bytes).copyBytes())
        #expect(time == LogTime(time: -5, ahead: 7))
        #expect(from == origin)
        #expect(command == 3)
        #expect(offset == 1 << 40)
        #expect(piece == [1, 2, 3])
        var expiryBytes = ByteBuffer()
        ExpirePayload(time: LogTime(time: 77, ahead: -1), atMost: 200).encode(into: &expiryBytes)
        let expiry = try ExpirePayload(decoding: expiryBytes.copyBytes().span)
        #expect(expiry.time == LogTime(time: 77, ahead: -1) && expiry.atMost == 200)
        var timeBytes = ByteBuffer()
        TimePayload(time: LogTime(time: .max)).encode(into: &timeBytes)
        var timeCopy = timeBytes.copyBytes()
        #expect(try TimePayload(decoding: timeCopy.span).time.time == .max)
        timeCopy[0] = 1
        #expect(throws: DecodeError.self) { try TimePayload(decoding: timeCopy.span) }
    }

    @Test(arguments: [
        NodeRecord.identity(name: "n1", storeID: .init(7)),
        .boot(
            .max, syncMode: 2, machine: .max, mayLackEntries: true,
            processes: (1...64).map { $0 << 32 }),
        .boot(1, syncMode: 0, machine: 0, mayLackEntries: false, processes: [7]),
        .boot(1 << 24, syncMode: 1, machine: 3, mayLackEntries: false, processes: []),
        .stopped(2, processes: [9, 8]),
        .bootstrap([
            .init(node: 1, storeID: .init(2)), .init(node: 9, storeID: .init(.max)),
        ]),
        .bound([1, 2, 3]),
    ]) func `node records are decoded as they were encoded`(record: NodeRecord) throws {
        let bytes = record.encode()
        let decoded = try NodeRecord(decoding: bytes.readable)
        #expect(decoded == record)
    }
}
