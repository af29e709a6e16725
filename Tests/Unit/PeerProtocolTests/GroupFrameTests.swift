import Bytes
import Cluster
import PeerProtocol
import Raft
import Slots
import Testing

private protocol GroupFrame: Equatable {
    func encode(into bytes: inout ByteBuffer)
    init(from reader: inout ByteReader) throws(DecodeError)
}

extension ForwardRefusedFrame: GroupFrame {}
extension FragmentHeader: GroupFrame {}
extension ReadIndexFrame: GroupFrame {}
extension ReadIndexReplyFrame: GroupFrame {}
extension DivergedFrame: GroupFrame {}
extension SnapshotPermit: GroupFrame {}
extension OperatorRequest: GroupFrame {}

/// Frames about a group, without the group's number.
@Suite struct GroupFrameTests {
    /// Checks that `frame` encodes to `bytes` and decodes from them, and that shorter input is
    /// refused.
    private func check<Frame: GroupFrame>(_ frame: Frame, _ bytes: [UInt8]) throws {
        var written = ByteBuffer()
        frame.encode(into: &written)
        #expect(written.copyBytes() == bytes)
        #expect(try decode(bytes) == frame)
        for length in bytes.indices {
            #expect(throws: DecodeError.self) { try decode(Array(bytes[..<length])) as Frame }
        }
    }

    private func decode<Frame: GroupFrame>(_ bytes: [UInt8]) throws -> Frame {
        var reader = ByteReader(bytes.span)
        return try Frame(from: &reader)
    }

    @Test func `a frame about a group begins with it`() throws {
        var writer = FrameWriter()
        writer.open(.forwardRefused, group: GroupID(300))
        writer.bytes.append(UInt8(9))
        writer.close()
        #expect(writer.bytes.copyBytes().dropFirst(PeerLimits.headerBytes) == [0xAC, 0x02, 9])
    }

    @Test func `all frames decode as they were encoded`() throws {
        try check(ForwardRefusedFrame(term: 300, stream: 7), [0xAC, 0x02, 7])
        try check(FragmentHeader(command: 2, offset: 300), [2, 0xAC, 0x02])
        try check(
            ReadIndexFrame(term: 3, stream: 4, number: 128, wantsTime: true), [3, 4, 0x80, 1, 1])
        try check(
            ReadIndexFrame(term: 3, stream: 4, number: 5, wantsTime: false, confirmsTerm: true),
            [3, 4, 5, 2])
        try check(
            ReadIndexReplyFrame(number: 5, index: 6, clock: -2),
            [5, 6, 0xFE] + [UInt8](repeating: 0xFF, count: 7))
        try check(DivergedFrame(index: 200), [0xC8, 1])
        try check(SnapshotPermit.ask, [0])
        try check(SnapshotPermit.grant, [1])
        try check(SnapshotPermit.done, [2])
        try check(OperatorRequest.transfer(to: 0x0102), [2, 2, 1])
        try check(OperatorRequest.split(at: HashSlot(0x0102)), [3, 2, 1])
        try check(OperatorRequest.suggestSplit(group: 7, at: HashSlot(256)), [4, 7, 0, 0, 0, 0, 1])
        var change = ByteBuffer()
        NodeChange.leave(5).encode(into: &change)
        try check(OperatorRequest.changeNodes(.leave(5)), [1] + change.copyBytes())
    }

    @Test func `invalid values are refused`() {
        #expect(throws: DecodeError.invalid("read index flags")) {
            try decode([3, 4, 5, 4]) as ReadIndexFrame
        }
        #expect(throws: DecodeError.invalid("snapshot permit")) {
            try decode([3]) as SnapshotPermit
        }
        for kind in [0, 5, 255] as [UInt8] {
            #expect(throws: DecodeError.invalid("request")) {
                try decode([kind, 2, 1]) as OperatorRequest
            }
        }
    }

    @Test func `a snapshot's piece at the largest offset is refused`() {
        var written = ByteBuffer()
        SnapshotPieceFrame.encode(
            SnapshotFrameHeader(group: 1, leaderTerm: 1, index: 1, term: 1), fileBytes: .max,
            offset: .max, piece: [8, 9].span, into: &written)
        let bytes = written.copyBytes()
        #expect(throws: DecodeError.invalid("snapshot piece")) {
            var reader = ByteReader(bytes.span)
            _ = try SnapshotPieceFrame(from: &reader)
        }
    }

    @Test func `a piece of a large command comes back as it was sent`() throws {
        let header = FragmentHeader(command: 2, offset: 300)
        var written = ByteBuffer()
        FragmentFrame.encode(term: 1, header, piece: [8, 9].span, into: &written)
        let bytes = written.copyBytes()
        #expect(bytes == [1, 2, 0xAC, 0x02, 8, 9])
        var reader = ByteReader(bytes.span)
        let frame = try FragmentFrame(from: &reader)
        let (term, read, piece) = (frame.term, frame.header, [frame.piece[0], frame.piece[1]])
        #expect(term == 1 && read == header && piece == [8, 9])
        for length in 0..<4 {
            #expect(throws: DecodeError.truncated) {
                var reader = ByteReader(bytes.span.extracting(0..<length))
                _ = try FragmentFrame(from: &reader).term
            }
        }
    }
}
