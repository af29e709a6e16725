import Bytes
import NodeCore
import Testing

@Suite struct ArchiveLagTests {
    private func at(_ second: Int64) -> Instant { Instant(nanoseconds: 0) + .seconds(second) }

    private func progress(_ positions: [UInt32: UInt64], url: String = "a") -> ArchiveProgress {
        var progress = ArchiveProgress(url: url)
        progress.positions = positions
        return progress
    }

    @Test func `the lag is the age of the oldest write that is not archived`() {
        var meter = ArchiveLag(url: "a", now: at(0))
        for second in 1...100 as ClosedRange<Int64> {
            meter.sample([1: UInt64(second)], now: at(second))
        }
        #expect(meter.lag(at: [1: 100], now: at(100)) == .seconds(100))
        meter.receive(progress([1: 10]), now: at(100))
        #expect(meter.lag(at: [1: 100], now: at(100)) == .seconds(90))
        meter.receive(progress([1: 100]), now: at(100))
        meter.sample([1: 100], now: at(500))
        #expect(meter.lag(at: [1: 100], now: at(501)) == .seconds(0))
        #expect(meter.lag(at: [1: 101], now: at(501)) == .seconds(1))
    }

    @Test func `a merge during a stall does not hide the writes of its parents`() {
        var meter = ArchiveLag(url: "a", now: at(0))
        meter.sample([1: 9, 2: 5], now: at(1))
        meter.sample([3: 10], now: at(30))
        meter.receive(progress([1: 5, 2: 5]), now: at(30))
        #expect(meter.lag(at: [3: 10], now: at(30)) == .seconds(30))
        meter.receive(progress([3: 10]), now: at(30))
        #expect(meter.lag(at: [1: 9, 3: 10], now: at(30)) == .seconds(0))
    }

    @Test func `neither another archive nor an archiver that knows nothing changes the progress`() {
        var meter = ArchiveLag(url: "a", now: at(0))
        for report in [progress([1: 5]), progress([1: 9], url: "b"), progress([:])] {
            meter.receive(report, now: at(1))
        }
        #expect(meter.progress == progress([1: 5]))
    }

    @Test func `a report cannot forge a line of INFO, and a truncated one is refused`() throws {
        var report = progress([0: 3, 7: .max])
        report.error = "\"a\"\r\nb:1"
        report.baseTime = 5
        let bytes = report.encoded
        let decoded = try ArchiveProgress(decoding: bytes.span)
        report.error = "'a'  b:1"
        #expect(decoded == report)
        for count in bytes.indices {
            let truncated = try? ArchiveProgress(decoding: bytes.span.extracting(0..<count))
            #expect(truncated == nil)
        }
    }
}
