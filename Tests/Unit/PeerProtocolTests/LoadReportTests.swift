import Bytes
import Cluster
import PeerProtocol
import Slots
import Testing

@Suite struct LoadReportTests {
    private func decoded(_ bytes: [UInt8]) -> LoadReport? {
        var reader = ByteReader(bytes.span)
        return try? LoadReport(from: &reader)
    }

    @Test func `has a fixed format, and refuses what no group can report`() {
        var report = LoadReport(
            group: 2, term: 3, lastSlot: HashSlot(511), blocks: [GroupLoad(bytes: 128, rate: 5)],
            scripts: 7)
        report.protected = [3]
        let bytes: [UInt8] = [2, 0, 0, 0, 3, 255, 1, 7, 1, 128, 1, 5, 1, 0]
        var buffer = ByteBuffer()
        report.encode(into: &buffer)
        let written = buffer.readable.copied
        #expect(written == bytes)
        #expect(decoded(bytes) == report)
        #expect(decoded(bytes.dropLast()) == nil)
        #expect(decoded([0, 0, 0, 0, 3, 255, 1, 0, 1, 0, 0, 0, 0]) == nil)
        #expect(decoded([2, 0, 0, 0, 3, 0, 64, 0, 1, 0, 0, 0, 0]) == nil)
        #expect(decoded([2, 0, 0, 0, 3, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0]) == nil)
        #expect(
            decoded([2, 0, 0, 0, 3, 0, 0, 0, 1, 0, 255, 255, 255, 255, 255, 255, 1, 0, 0]) == nil)

        var noticed = report
        noticed.notice = LoadReport.Notice(.splitApart, keys: "a b")
        #expect(decoded(bytes.dropLast() + [2, 3, 97, 32, 98]) == noticed)
        #expect(decoded(bytes.dropLast() + [3, 0]) == nil)
    }

    @Test func `the longest ones fit one frame`() {
        var buffer = ByteBuffer()
        var report = LoadReport(
            group: .max, term: .max, lastSlot: SlotRange.all.last,
            blocks: Array(repeating: GroupLoad(bytes: 1 << 50, rate: 1 << 50), count: 128),
            scripts: .max
        )
        report.notice = LoadReport.Notice(.keptTogether, keys: String(repeating: "k", count: 1000))
        report.encode(into: &buffer)
        let bytes = buffer.count
        #expect(bytes * LoadReport.perFrameMax <= PeerLimits.bodyBytesMax)
    }
}
