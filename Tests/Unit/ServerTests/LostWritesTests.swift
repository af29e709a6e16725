import DataFiles
import Glibc
import Raft
import Server
import Settings
import Testing
import WAL

/// Lost writes of a relaxed sync mode: the disk loses them while the machine stays up.
@Suite struct LostWritesTests {
    private static let modes: [AppendFsync] = [.everysec, .no]

    /// Runs a log with one synced batch and `entries` that are reported without a sync.
    private func run(
        _ directory: DataDirectory, _ mode: AppendFsync, entries: Int, seed: UInt64
    ) throws -> Bool {
        var log = try directory.recoverLog(WALParameters(saltSeed: seed))
        let lacked = log.lacksWritten
        let first = (log.groups.first?.lastIndex ?? 0) + 1
        var last = log.lastBatch
        var writer = log.takeWriter()
        var options = LogThread.Options()
        options.mode = mode
        options.segmentBytes = 1 << 20
        let events = EventLog()
        let thread = try LogThread(directory, options) { events.append($0) }
        writer.hardState(group: GroupID(1), term: 1, vote: NodeID(1))
        thread.submit(writer.seal()!)
        last += 1
        #expect(events.waitForSync(of: last))
        for i in 0..<entries {
            submit(1, to: thread, &writer, from: first + LogIndex(i))
            last += 1
            #expect(events.wait { _ in events.written == last })
        }
        thread.stop()
        return lacked
    }

    /// Undoes the last batches, like a disk that reports a failed write and is then read again.
    private func loseLast(_ batches: Int, in directory: DataDirectory, segment: UInt64) throws {
        let path = directory.path(of: segmentFileName(segment))
        var bytes = try #require(contents(ofFile: path))
        // The rest of the preallocated segment is zeros, and slow to search.
        let end = try #require(bytes.prefix(1 << 20).lastIndex { $0 != 0 }) / 512 * 512 + 512
        for at in end - batches * 512..<end { bytes[at] = 0 }
        write(bytes, toFile: path)
        // This test assumes that they were never synced.
        unlink(directory.path(of: WALMark.fileName))
    }

    @Test(arguments: modes) func `the next start notices the loss of reported writes`(
        mode: AppendFsync
    ) throws {
        let base = TemporaryDirectory()
        let directory = try DataDirectory(path: base.path)
        #expect(try !run(directory, mode, entries: 20, seed: 1))
        #expect(try !run(directory, mode, entries: 20, seed: 2), "nothing was lost")
        try loseLast(3, in: directory, segment: 2)
        // A failed start does not clear the record of the loss.
        let inVain = try directory.recoverLog(WALParameters(saltSeed: 3)).lacksWritten
        #expect(inVain)
        #expect(try run(directory, mode, entries: 1, seed: 4))
        #expect(try !run(directory, mode, entries: 1, seed: 5), "the run before has taken it over")
    }

    @Test func `the next start notices the loss after a change to appendfsync always`() throws {
        let base = TemporaryDirectory()
        let directory = try DataDirectory(path: base.path)
        #expect(try !run(directory, .no, entries: 20, seed: 1))
        try loseLast(10, in: directory, segment: 1)
        #expect(try run(directory, .always, entries: 1, seed: 2))
        #expect(try !run(directory, .always, entries: 1, seed: 3))
        #expect(!TemporaryDirectory.names(in: base.path).contains(WALMark.writtenFileName))
    }
}
