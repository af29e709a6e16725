import Bytes
import DataFiles
import Foundation
import Glibc
import NodeCore
import Raft
import Server
import Settings
import Synchronization
import Testing

@testable import WAL

@Suite struct LogThreadTests {
    private func parameters(_ seed: UInt64, segmentBytes: Int = 64 << 10) -> WALParameters {
        var parameters = WALParameters(saltSeed: seed)
        parameters.segmentBytes = segmentBytes
        return parameters
    }

    private func options(_ mode: AppendFsync = .always, segmentBytes: Int = 64 << 10)
        -> LogThread.Options
    {
        var options = LogThread.Options()
        options.mode = mode
        options.segmentBytes = segmentBytes
        return options
    }

    @Test func `what was synced is there after a restart, run after run`() throws {
        let base = TemporaryDirectory()
        var next: LogIndex = 1
        for run in 0..<4 {
            let directory = try DataDirectory(path: base.path)
            var log = try directory.recoverLog(parameters(UInt64(run + 1)))
            let groups = log.groups
            #expect((groups.first?.lastIndex ?? 0) == next - 1)
            var writer = log.takeWriter()
            let events = EventLog()
            let thread = try LogThread(directory, options()) { events.append($0) }
            submit(300, to: thread, &writer, payloadBytes: 400, from: next)
            next += 300
            let last = writer.lastBatch
            #expect(events.waitForSync(of: last))
            thread.stop()
            let statistics = thread.statistics()
            #expect(statistics.batches == 300)
            #expect(statistics.segmentsOpened >= 3)
            #expect(statistics.syncs >= 1 && statistics.syncs <= 300)
            #expect(statistics.syncTimes.count >= statistics.syncs && statistics.syncTimes.sum > 0)
            #expect(statistics.queuedBytes == 0)
        }
    }

    @Test func `filling the first segment neither overwrites batches nor grows it`() throws {
        let base = TemporaryDirectory()
        let bytes = 900 << 10
        let directory = try DataDirectory(path: base.path)
        var log = try directory.recoverLog(parameters(1, segmentBytes: bytes))
        var writer = log.takeWriter()
        let thread = try LogThread(directory, options(segmentBytes: bytes)) { _ in }
        // The large batch passes the filled part, and fills nothing itself.
        submit(45, to: thread, &writer, payloadBytes: 5000, from: 1)
        submit(1, to: thread, &writer, payloadBytes: 60_000, from: 46)
        submit(100, to: thread, &writer, payloadBytes: 5000, from: 47)
        thread.stop()
        #expect(thread.statistics().segmentsOpened == 1)
        #expect(contents(ofFile: base.path + "/" + segmentFileName(1))?.count == bytes)
        let recovered = try directory.recoverLog(parameters(2, segmentBytes: bytes))
        let groups = recovered.groups
        #expect(groups.first?.lastIndex == 146)
    }

    @Test func `finished segments are truncated to what they use`() throws {
        let base = TemporaryDirectory()
        for run in 0..<3 {
            let directory = try DataDirectory(path: base.path)
            var log = try directory.recoverLog(parameters(UInt64(run + 1)))
            var writer = log.takeWriter()
            let events = EventLog()
            let thread = try LogThread(directory, options()) { events.append($0) }
            submit(1, to: thread, &writer, from: LogIndex(run + 1))
            #expect(events.waitForSync(of: UInt64(run + 1)))
            thread.stop()
        }
        let directory = try DataDirectory(path: base.path)
        _ = try directory.recoverLog(parameters(9))
        let sizes = [1, 2, 3].map { contents(ofFile: base.path + "/" + segmentFileName($0))?.count }
        #expect(sizes == [1024, 1024, 1024])
    }

    /// Copies the log's files as a kill would leave them, while other threads write, rename and remove them.
    ///
    /// One pass is not atomic: it may read a mark that names a segment created after the listing. Two equal passes
    /// show a state that did exist.
    private func copyFiles(from source: String, to target: String) {
        func read() -> [String: Data?] {
            let names = TemporaryDirectory.names(in: source).filter { $0.hasPrefix("wal-") }
            return Dictionary(
                names.map { ($0, FileManager.default.contents(atPath: "\(source)/\($0)")) }
            ) { $1 }
        }
        var files = read()
        // This ends, because the caller submits nothing meanwhile.
        while case let again = read(), again != files { files = again }
        for (name, bytes) in files { write(Array(bytes!), toFile: "\(target)/\(name)") }
    }

    @Test func `a process killed at any moment has lost nothing that was reported`() throws {
        let base = TemporaryDirectory()
        let directory = try DataDirectory(path: base.path)
        var log = try directory.recoverLog(parameters(1))
        var writer = log.takeWriter()
        let events = EventLog()
        let thread = try LogThread(directory, options()) { events.append($0) }
        var copies: [(directory: TemporaryDirectory, synced: UInt64)] = []
        for round in 0..<12 {
            submit(
                40, to: thread, &writer, payloadBytes: 50 + round * 60,
                from: LogIndex(round * 40 + 1))
            let copy = TemporaryDirectory()
            let synced = events.synced
            copyFiles(from: base.path, to: copy.path)
            copies.append((copy, synced))
        }
        thread.stop()
        #expect(events.synced == 480)
        for copy in copies {
            let directory = try DataDirectory(path: copy.directory.path)
            let log = try directory.recoverLog(parameters(2))
            let last = log.lastBatch
            let held = log.groups.first?.lastIndex ?? 0
            #expect(last >= copy.synced)
            // One entry per batch.
            #expect(held == last)
        }
    }

    /// Submits batches of one entry each, compacts the log every `cutEvery` entries, and releases
    /// segments.
    private func run(
        _ range: ClosedRange<LogIndex>, cutEvery: LogIndex, _ thread: LogThread,
        _ writer: inout WALWriter, _ events: EventLog, payloadBytes: Int = 1000,
        each: (LogIndex) -> Void = { _ in }
    ) {
        for index in range {
            submit(1, to: thread, &writer, payloadBytes: payloadBytes, from: index)
            if index.isMultiple(of: cutEvery) {
                writer.start(group: GroupID(1), after: index - 5, term: 1, keepingRest: true)
                thread.submit(writer.seal()!)
                invariant(events.waitForSync(of: writer.lastBatch), "no progress")
            }
            writer.durable(upTo: events.synced)
            thread.release(writer.takeReleased())
            each(index)
        }
        invariant(events.waitForSync(of: writer.lastBatch), "no progress")
        writer.durable(upTo: events.synced)
        thread.release(writer.takeReleased())
    }

    @Test func `files of released segments are reused or removed`() throws {
        let base = TemporaryDirectory()
        var first: LogIndex = 1
        for seed in 1...3 as ClosedRange<UInt64> {
            let directory = try DataDirectory(path: base.path)
            var log = try directory.recoverLog(parameters(seed))
            let group = log.groups.first
            let (begins, last) = (group?.firstIndex, group?.lastIndex)
            #expect(seed == 1 || begins == first - 5)
            #expect(seed == 1 || last == first - 1)
            var writer = log.takeWriter()
            let events = EventLog()
            let thread = try LogThread(directory, options()) { events.append($0) }
            for _ in 1...5 {
                run(first...first + 199, cutEvery: 200, thread, &writer, events)
                first += 200
                // Each cut releases about four segments. Those in use remain, with the prepared one
                // and two that are kept for reuse. Without this wait, a fast writer would reuse
                // the others before they are removed.
                let filesMax = writer.liveSegmentCount + 3
                let isTidy = events.wait { _ in
                    TemporaryDirectory.names(in: base.path).compactMap(segmentNumber(ofFile:)).count
                        <= filesMax
                }
                #expect(isTidy, "\(TemporaryDirectory.names(in: base.path))")
            }
            thread.stop()
            let counts = thread.statistics()
            #expect(counts.segmentsRecycled >= 4)
            #expect(counts.segmentsRemoved >= 4)
            let (held, live) = (writer.heldBytes, writer.liveSegmentCount)
            #expect(held < 64 << 10)
            #expect(live <= 2)
        }
    }

    @Test func `a kill while files are released and reused loses nothing`() throws {
        let base = TemporaryDirectory()
        let directory = try DataDirectory(path: base.path)
        var log = try directory.recoverLog(parameters(1))
        var writer = log.takeWriter()
        let events = EventLog()
        let thread = try LogThread(directory, options()) { events.append($0) }
        var copies: [(directory: TemporaryDirectory, synced: UInt64)] = []
        run(1...1500, cutEvery: 100, thread, &writer, events) { index in
            guard index.isMultiple(of: 51) else { return }
            let synced = events.synced
            let copy = TemporaryDirectory()
            copyFiles(from: base.path, to: copy.path)
            copies.append((copy, synced))
        }
        thread.stop()
        for copy in copies {
            let directory = try DataDirectory(path: copy.directory.path)
            let log = try directory.recoverLog(parameters(2))
            let (last, held) = (log.lastBatch, log.groups.first?.lastIndex ?? 0)
            #expect(last >= copy.synced)
            // Each batch has one entry, except for the cut after every hundredth.
            #expect(held == last - last / 101)
        }
    }

    @Test func `a damaged last batch is not taken for a torn tail after a kill`() throws {
        let base = TemporaryDirectory()
        let copy = TemporaryDirectory()
        let end: Int
        do {
            let directory = try DataDirectory(path: base.path)
            var log = try directory.recoverLog(parameters(1))
            var writer = log.takeWriter()
            let events = EventLog()
            let thread = try LogThread(directory, options()) { events.append($0) }
            submit(20, to: thread, &writer, from: 1)
            #expect(events.waitForSync(of: 20))
            end = writer.liveBytes
            copyFiles(from: base.path, to: copy.path)
            thread.stop()
        }
        let file = copy.path + "/" + segmentFileName(1)
        let whole = contents(ofFile: file)!
        for offset in [end - 512, end - 400, end - 300] {
            var damaged = whole
            damaged[offset] ^= 16
            write(damaged, toFile: file)
            let directory = try DataDirectory(path: copy.path)
            #expect(
                throws: LogStartError.log(
                    .damaged(WALPosition(segment: 1, offset: end - 512), .batch(20)))
            ) { _ = try directory.recoverLog(parameters(2)) }
        }
        write(whole, toFile: file)
        let directory = try DataDirectory(path: copy.path)
        let last = try directory.recoverLog(parameters(2)).lastBatch
        #expect(last == 20)
    }

    @Test func `an interrupted repair sets all its files aside under one suffix`() throws {
        let base = TemporaryDirectory()
        let directory = try DataDirectory(path: base.path)
        var log = try directory.recoverLog(parameters(1))
        var writer = log.takeWriter()
        let events = EventLog()
        let thread = try LogThread(directory, options()) { events.append($0) }
        // Without a copy of the votes, there would be no repair.
        writer.hardState(group: GroupID(1), term: 1, vote: NodeID(1))
        submit(600, to: thread, &writer, payloadBytes: 400, from: 1)
        #expect(events.waitForSync(of: writer.lastBatch))
        thread.stop()
        try directory.remove(segmentFileName(2))
        func repair() throws -> Set<String> {
            _ = try directory.recoverLog(parameters(2), mayRepair: true)
            return Set(try directory.names().filter { $0.hasPrefix("damaged-") })
        }
        let setAside = try repair()
        try #require(setAside.count > 1)
        // The newest file goes first, so this is what a crash before the last rename leaves.
        let third = segmentFileName(3)
        try #require(rename(base.path + "/damaged-" + third, base.path + "/" + third) == 0)
        #expect(try repair() == setAside)
    }

    @Test func `a file of another size is not reused`() throws {
        let base = TemporaryDirectory()
        let directory = try DataDirectory(path: base.path)
        var log = try directory.recoverLog(parameters(1, segmentBytes: 8192))
        var writer = log.takeWriter()
        let events = EventLog()
        // The host prepares larger files than the log asks for.
        let thread = try LogThread(directory, options(segmentBytes: 16 << 10)) {
            events.append($0)
        }
        run(1...100, cutEvery: 20, thread, &writer, events)
        #expect(events.wait { _ in thread.statistics().segmentsRemoved >= 3 })
        thread.stop()
    }

    @Test func `a read from a released segment fails or is known to be invalid`() throws {
        let base = TemporaryDirectory()
        let directory = try DataDirectory(path: base.path)
        var log = try directory.recoverLog(parameters(1))
        var writer = log.takeWriter()
        let events = EventLog()
        let thread = try LogThread(directory, options()) { events.append($0) }
        let replies = Mutex<[UInt64: LogFileReader.Reply]>([:])
        let reader = try LogFileReader(directory) { id, reply in
            replies.withLock { $0[id.raw] = reply }
        }
        func ask(_ id: UInt64, _ fetch: WALFetch) -> LogFileReader.Reply {
            _ = reader.submit(
                .init(id: LogReadID(id), position: fetch.read.position, count: fetch.read.count))
            while true {
                if let reply = replies.withLock({ $0.removeValue(forKey: id) }) { return reply }
                usleep(200)
            }
        }
        run(1...100, cutEvery: 1000, thread, &writer, events)
        let fetch = writer.fetch(group: GroupID(1), from: 10, upTo: 20, maxBytes: 9000)!
        // The reader has opened the file.
        guard case .bytes = ask(1, fetch) else {
            Issue.record("the read failed")
            return
        }
        let isCurrentBefore = writer.isCurrent(fetch)
        #expect(isCurrentBefore)
        writer.start(group: GroupID(1), after: 100, term: 1, keepingRest: true)
        thread.submit(writer.seal()!)
        let isCurrentAfter = writer.isCurrent(fetch)
        #expect(!isCurrentAfter)
        #expect(events.waitForSync(of: writer.lastBatch))
        run(101...300, cutEvery: 1000, thread, &writer, events)
        let cached = ask(2, fetch)
        reader.forget([fetch.read.position.segment])
        let reopened = ask(3, fetch)
        for reply in [cached, reopened] {
            guard case .bytes(let bytes) = reply else { continue }
            var records = ByteBuffer()
            var old = fetch
            #expect(throws: WALError.self) { _ = try old.take(bytes.span, into: &records) }
        }
        reader.stop()
        thread.stop()
    }

    @Test func `everysec reports at once and syncs later, but votes at once`() throws {
        let base = TemporaryDirectory()
        let directory = try DataDirectory(path: base.path)
        var log = try directory.recoverLog(parameters(1))
        var writer = log.takeWriter()
        let events = EventLog()
        let thread = try LogThread(directory, options(.everysec)) { events.append($0) }
        writer.hardState(group: GroupID(1), term: 1, vote: NodeID(1))
        thread.submit(writer.seal()!)
        #expect(events.wait { $0.contains(.progress(written: 1, synced: 1)) })
        // The first second begins with the first write, so let one pass.
        submit(1, to: thread, &writer, from: 1)
        #expect(events.waitForSync(of: 2))
        submit(5, to: thread, &writer, from: 2)
        #expect(events.wait { _ in events.written == 7 })
        #expect(events.synced < 7)
        #expect(events.waitForSync(of: 7))
        submit(1, to: thread, &writer, from: 7)
        writer.hardState(group: GroupID(1), term: 2, vote: nil)
        thread.submit(writer.seal()!)
        #expect(events.wait { $0.contains(.progress(written: 9, synced: 9)) })
        thread.stop()
    }

    @Test func `appendfsync no syncs only votes and the like, and everything at the end`() throws {
        let base = TemporaryDirectory()
        let directory = try DataDirectory(path: base.path)
        var log = try directory.recoverLog(parameters(1))
        var writer = log.takeWriter()
        let events = EventLog()
        let thread = try LogThread(directory, options(.no)) { events.append($0) }
        submit(20, to: thread, &writer, from: 1)
        #expect(events.wait { _ in events.written == 20 })
        #expect(events.synced == 0)
        thread.stop()
        #expect(events.synced == 20)
    }

    @Test func `a sync is announced before and after`() throws {
        let base = TemporaryDirectory()
        let directory = try DataDirectory(path: base.path)
        var log = try directory.recoverLog(parameters(1))
        var writer = log.takeWriter()
        let calls = Mutex<[(isStart: Bool, time: Instant)]>([])
        var options = options()
        options.syncStarted = { time in calls.withLock { $0.append((true, time)) } }
        options.syncFinished = { time in calls.withLock { $0.append((false, time)) } }
        let events = EventLog()
        let thread = try LogThread(directory, options) { events.append($0) }
        submit(3, to: thread, &writer, from: 1)
        #expect(events.waitForSync(of: 3))
        thread.stop()
        let seen = calls.withLock { $0 }
        #expect(seen.count >= 2 && seen.count.isMultiple(of: 2))
        #expect(seen.enumerated().allSatisfy { $0.element.isStart == $0.offset.isMultiple(of: 2) })
        #expect(zip(seen, seen.dropFirst()).allSatisfy { $0.time <= $1.time })
    }

    @Test func `an error is reported once and nothing after it`() throws {
        let base = TemporaryDirectory()
        let directory = try DataDirectory(path: base.path)
        var log = try directory.recoverLog(parameters(1))
        var writer = log.takeWriter()
        // The second segment cannot be created because its name belongs to a directory.
        mkdir(base.path + "/" + segmentFileName(2), 0o700)
        let events = EventLog()
        let thread = try LogThread(directory, options()) { events.append($0) }
        submit(100, to: thread, &writer, payloadBytes: 2000, from: 1)
        let isFailure: (LogThread.Event) -> Bool = { if case .failed = $0 { true } else { false } }
        #expect(events.wait { $0.contains(where: isFailure) })
        submit(1, to: thread, &writer, from: 101)
        thread.stop()
        #expect(events.all.count(where: isFailure) == 1)
        #expect(events.all.last.map(isFailure) == true)
        #expect(events.synced < 100)
        guard case .failed(let error) = events.all.last else { return }
        #expect(error.description.contains(segmentFileName(2)))
    }

    /// tmpfs immediately refuses to allocate more than it can hold.
    static let smallDisk = access("/dev/shm", W_OK) == 0

    @Test(.enabled(if: smallDisk)) func `lack of space for the next segment is reported early`()
        throws
    {
        let base = TemporaryDirectory(in: "/dev/shm")
        let directory = try DataDirectory(path: base.path)
        var log = try directory.recoverLog(parameters(1))
        var writer = log.takeWriter()
        let events = EventLog()
        let thread = try LogThread(directory, options(segmentBytes: 1 << 50)) { events.append($0) }
        submit(3, to: thread, &writer, from: 1)
        #expect(events.waitForSync(of: 3))
        #expect(
            events.wait { $0.contains { if case .low = $0 { true } else { false } } })
        // The open segment can still be written.
        submit(3, to: thread, &writer, from: 4)
        #expect(events.waitForSync(of: 6))
        thread.stop()
    }

    @Test(.enabled(if: smallDisk))
    func `a full disk is waited out, and the log can still be stopped`() throws {
        let base = TemporaryDirectory(in: "/dev/shm")
        let directory = try DataDirectory(path: base.path)
        let events = EventLog()
        let thread = try LogThread(directory, options(segmentBytes: 16 << 10)) { events.append($0) }
        thread.submit(
            WALBatch(
                number: 1, position: WALPosition(segment: 1, offset: 0),
                opens: .init(segment: 1, capacity: 1 << 50), mustSync: false,
                bytes: ByteBuffer([UInt8](repeating: 1, count: 512))))
        #expect(events.wait { $0.contains { if case .full = $0 { true } else { false } } })
        guard case .full(let error) = events.all.first else {
            Issue.record("the first event is not the full disk")
            return thread.stop()
        }
        #expect(error.isOutOfSpace)
        thread.stop()
        #expect(events.all.count == 1)
        #expect(events.written == 0)
    }

    @Test func `old entries are read back on the reader's thread`() throws {
        let base = TemporaryDirectory()
        let directory = try DataDirectory(path: base.path)
        var log = try directory.recoverLog(parameters(1))
        var writer = log.takeWriter()
        let events = EventLog()
        let thread = try LogThread(directory, options()) { events.append($0) }
        submit(200, to: thread, &writer, payloadBytes: 1000, from: 1)
        #expect(events.waitForSync(of: 200))
        thread.stop()

        let replies = Mutex<[UInt64: LogFileReader.Reply]>([:])
        let reader = try LogFileReader(directory) { id, reply in
            replies.withLock { $0[id.raw] = reply }
        }
        func ask(_ id: UInt64, _ position: WALPosition, _ count: Int) -> LogFileReader.Reply {
            _ = reader.submit(.init(id: LogReadID(id), position: position, count: count))
            while true {
                if let reply = replies.withLock({ $0.removeValue(forKey: id) }) { return reply }
                usleep(200)
            }
        }
        var next: LogIndex = 1
        while next <= 200 {
            var fetch = writer.fetch(group: GroupID(1), from: next, upTo: 200, maxBytes: 30_000)!
            var records = ByteBuffer()
            while true {
                guard case .bytes(let bytes) = ask(next, fetch.read.position, fetch.read.count)
                else {
                    Issue.record("the read failed")
                    return
                }
                if case .finished(let last) = try fetch.take(bytes.span, into: &records) {
                    next = last + 1
                    break
                }
            }
        }
        if case .bytes = ask(1000, WALPosition(segment: 99, offset: 0), 10) {
            Issue.record("a file that is not there was read")
        }
        reader.stop()
        let refused = reader.submit(
            .init(id: LogReadID(1), position: WALPosition(segment: 1, offset: 0), count: 1))
        #expect(!refused)
    }
}
