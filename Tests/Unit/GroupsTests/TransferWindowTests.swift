import Bytes
import Testing

@testable import Groups
@testable import Snapshotting

@Suite struct TransferWindowTests {
    /// An endless transfer over a link whose queue has no limit.
    private struct Link {
        var bytesPerSecond: Int
        var roundTrip = Interval.milliseconds(100)
        var window = TransferWindow()
        var now = Instant(nanoseconds: 0)
        var busyUntil = Instant(nanoseconds: 0)
        var acknowledgements: [(offset: Int, at: Instant)] = []
        var sent = 0
        var acknowledged = 0

        /// Returns the percentage of the link that was used, and the longest queue.
        mutating func run(seconds: Int) -> (percent: Int, queue: Interval) {
            let (end, before) = (now + .seconds(Int64(seconds)), acknowledged)
            var queue = Interval.seconds(0)
            while now < end {
                let start = sent
                while sent < (acknowledged == 0 ? 1 : acknowledged + window.bytes) {
                    let piece = min(window.pieceBytes, 48 << 10)
                    sent += piece
                    busyUntil =
                        max(busyUntil, now)
                        + .microseconds(Int64(piece * 1_000_000 / bytesPerSecond))
                    acknowledgements.append((sent, busyUntil + roundTrip))
                }
                if sent > start { window.sent(acknowledged..<sent, now: now) }
                queue = max(queue, busyUntil - now)
                let next = acknowledgements.removeFirst()
                (acknowledged, now) = (next.offset, max(now, next.at))
                window.acknowledged(upTo: acknowledged, now: now)
            }
            return ((acknowledged - before) * 100 / (seconds * bytesPerSecond), queue)
        }
    }

    @Test(arguments: [1_000_000, 5_000_000, 25_000_000])
    func `the window fills the link, and not its queue`(rate: Int) {
        var link = Link(bytesPerSecond: rate)
        let (early, late) = (link.run(seconds: 5), link.run(seconds: 120))
        #expect(early.percent >= 75 && late.percent >= 95)
        #expect(max(early.queue, late.queue) < .milliseconds(150))
    }

    @Test(arguments: 3...12)
    func `the window closes when the link slows down`(after seconds: Int) {
        var link = Link(bytesPerSecond: 2_500_000)
        _ = link.run(seconds: seconds)
        link.bytesPerSecond = 125_000
        _ = link.run(seconds: 20)
        let slow = link.run(seconds: 60)
        #expect(slow.percent >= 90 && slow.queue < .milliseconds(300))
    }

    @Test func `the window opens again when the route gets longer`() {
        var link = Link(bytesPerSecond: 5_000_000, roundTrip: .milliseconds(20))
        _ = link.run(seconds: 3)
        link.roundTrip = .milliseconds(300)
        _ = link.run(seconds: 15)
        let far = link.run(seconds: 20)
        #expect(far.percent >= 90)
    }

    @Test func `the window has a limit`() {
        var link = Link(bytesPerSecond: 2_000_000_000)
        _ = link.run(seconds: 3)
        #expect(link.window.bytes == TransferWindow.bytesMax)
    }
}
