import Bytes
import NodeCore
import Testing

@testable import Groups
@testable import Snapshotting

@Suite struct LargeDataTests {
    private func growth(gigabytes: Int, disk: Int?, percentage: Int = 100) -> Int {
        let bytes = gigabytes * 1_000_000_000
        return LogGrowth(
            percentage: percentage, baseBytes: 1 << 30, keyBytes: bytes, snapshotBytes: bytes,
            diskBytes: disk.map { $0 * 1_000_000_000 }
        ).bytes
    }

    @Test func `the log grows with the data`() {
        #expect(growth(gigabytes: 10, disk: 100) == 10_000_000_000)
        #expect(growth(gigabytes: 10, disk: nil, percentage: 50) == 5_000_000_000)
        #expect(growth(gigabytes: 10, disk: 100, percentage: 0) == 0)
        #expect(growth(gigabytes: 1, disk: 100, percentage: 30) == 0)
    }

    @Test func `the log grows only into space that snapshots do not need`() {
        #expect(growth(gigabytes: 10, disk: 30) == 0)
        for disk in 36...60 {
            let bytes = growth(gigabytes: 10, disk: disk)
            #expect(bytes > 0 && 2 * (bytes + 1 << 30) < (disk - 30) * 1_000_000_000)
        }
    }

    @Test func `a follower takes a backlog only if its next snapshot fits beside it`() {
        var growth = LogGrowth(percentage: 100, baseBytes: 10, keyBytes: 1000, snapshotBytes: 1000)
        growth.diskBytes = 5600
        #expect(growth.backlogBytesMax >= 2 * growth.bytes + 2 * growth.baseBytes)
        growth.diskBytes = 3200
        #expect(growth.backlogBytesMax < 1200)
    }

    @Test func `free space is divided if other nodes may share the disk`() {
        var host = HostFacts()
        (host.diskTotalBytes, host.diskOtherBytes, host.diskFreeBytes) = (600, 20, 480)
        #expect(host.diskShare(peerCount: 2) == 580)
        host.diskFreeBytes = 300
        #expect(host.diskShare(peerCount: 2) == 580)
        host.diskOtherBytes = 200
        #expect([0, 2, 60].map(host.diskShare) == [400, 200, 200])
    }

    @Test func `a brief peak of the disk's estimated size is not announced`() {
        var size = AnnouncedDiskSize()
        let samples: [(second: Int64, estimate: Int)] = [
            (0, 200), (1, 160), (2, 500), (30, 170), (31, 500), (90, 500), (91, 500),
        ]
        let announced = samples.map {
            _ = size.update(
                estimate: $0.estimate, now: Instant(nanoseconds: 0) + .seconds($0.second))
            return size.bytes
        }
        #expect(announced == [200, 160, 160, 160, 160, 160, 500])
    }

    /// - Parameter flushed: the size right after a flush, whose garbage may not be freed yet.
    @Test(arguments: [0, 800])
    func `defragmentation waits while new keys fill the holes`(flushed: Int) {
        var defragmenter = Defragmenter()
        let sizes = [1000, flushed, 50, 100, 150, 200, 250, 250, 250, 250]
        let freed = sizes.enumerated().map { second, bytes in
            let now = Instant(nanoseconds: 0) + .seconds(Int64(second))
            return defragmenter.takeDue(keyBytes: bytes, atLeast: 1, now: now)
        }
        #expect(freed == Array(repeating: nil, count: 9) + [750])
    }

    @Test func `defragmentation gives way to new keys, and is repeated later`() {
        var (defragmenter, now) = (Defragmenter(), Instant(nanoseconds: 0))
        func freed(_ sizes: [Int]) -> [Int] {
            sizes.compactMap {
                now = now + .seconds(3)
                return defragmenter.takeDue(keyBytes: $0, atLeast: 1, now: now)
            }
        }
        #expect(freed([1000, 200, 200]) == [800])
        let isAbandoned = [250, 251].map { defragmenter.abandons(keyBytes: $0) }
        #expect(isAbandoned == [false, true])
        #expect(freed([300, 300, 300]) == [700])
    }

    @Test func `after a split, the disk must hold both halves beside the old snapshot`() {
        var forecast = DiskForecast(compression: 1)
        forecast.add(fileBytes: 800, dataBytes: 400)
        forecast.add(fileBytes: 0, dataBytes: 400)
        #expect(
            [2400, 2399, 2000, 1999, 1599].map(forecast.pressure) == [
                .none, .urgent, .urgent, .critical, .exhausted,
            ])
    }

    /// Each turn writes 512 KB of a snapshot of 1 GB, and offers the group 1 MB of commands.
    private func admitted(isMemoryShort: Bool, slowMilliseconds: Int64) -> (
        turns: Int, longestPause: Int
    ) {
        var pace = SnapshotPace(dataBytes: 1 << 30)
        pace.isMemoryShort = isMemoryShort
        var (turns, pause, longest) = (0, 0, 0)
        for _ in 0..<2048 {
            if pace.holdsWrites { pause += 1 } else { (turns, pause) = (turns + 1, 0) }
            longest = max(longest, pause)
            _ = pace.charge(
                loggedBytes: turns << 20, oldValueBytes: 0,
                slowTime: .milliseconds(Int64(turns) * slowMilliseconds))
            pace.pay(512 << 10)
        }
        return (turns, longest)
    }

    @Test func `writes slow down evenly, and only if memory is short or they are slow`() {
        #expect(admitted(isMemoryShort: false, slowMilliseconds: 1) == (2048, 0))
        let short = admitted(isMemoryShort: true, slowMilliseconds: 0)
        #expect(120...130 ~= short.turns && short.longestPause < 20)
        let slow = admitted(isMemoryShort: false, slowMilliseconds: 100)
        #expect(200...240 ~= slow.turns && slow.longestPause < 20)
    }

    @Test func `a small command that retains a large value delays the next ones`() {
        var pace = SnapshotPace(dataBytes: 1 << 30)
        pace.isMemoryShort = true
        _ = pace.charge(loggedBytes: 100, oldValueBytes: 1 << 20, slowTime: .seconds(0))
        #expect(pace.holdsWrites)
        pace.pay(8 << 20)
        _ = pace.charge(loggedBytes: 200, oldValueBytes: 1 << 20, slowTime: .seconds(0))
        #expect(!pace.holdsWrites)
    }

    @Test func `a load's time left follows its net progress`() {
        let start = ClockReading(boot: Instant(nanoseconds: 0), wall: 5000)
        var progress = LoadProgress(remainingBytes: 1000, now: start)
        #expect(progress.secondsLeft == nil)
        _ = progress.update(remainingBytes: 900, now: start.boot + .seconds(1))
        #expect(progress.share == 1000 && progress.secondsLeft == 10)
        _ = progress.update(remainingBytes: 1900, now: start.boot + .seconds(2))
        #expect(progress.totalBytes == 2000 && progress.secondsLeft == nil)
        _ = progress.update(remainingBytes: 101, now: start.boot + .seconds(3))
        _ = progress.update(remainingBytes: 100, now: start.boot + .seconds(4))
        #expect(progress.secondsLeft == 101)
    }
}
