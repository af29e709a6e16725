internal import Bytes
internal import DequeModule
internal import Raft
internal import Snapshot
internal import WAL

/// The snapshot directory of a node: files by name, which outlive the processes that open them, and
/// what a power cut would leave.
final class VirtualSnapshots: SnapshotFiles {
    final class File {
        var bytes: [UInt8] = []
        fileprivate var syncedBytes = 0
    }

    var files: [String: File] = [:]
    /// The files that have a name after a power cut.
    private(set) var durableFiles: [String: File] = [:]
    /// The files that the running process has open.
    private(set) var handles: [Int32: File] = [:]
    private var lastHandle: Int32 = 0

    /// Bytes that fit into all files together.
    var capacity = Int.max
    /// How many more changes succeed before the disk is gone.
    var changesLeft = Int.max
    /// Snapshots that the system currently refuses to read. Their bytes are intact.
    var refused: Set<SnapshotID> = []
    /// Groups whose snapshots fail when they are to get their names.
    var unwritableGroups: Set<UInt32> = []

    /// The executor of a new process, which has no open files.
    func newExecutor() -> SnapshotExecutor<VirtualSnapshots> {
        handles = [:]
        return SnapshotExecutor(self)
    }

    /// The existing snapshots, newest first.
    var ids: [SnapshotID] { files.keys.compactMap { SnapshotID(fileName: $0) }.sorted(by: >) }

    subscript(id: SnapshotID) -> [UInt8] { files[id.fileName]?.bytes ?? [] }

    var usedBytes: Int { files.values.reduce(0) { $0 + $1.bytes.count } }

    /// Whether there is an unfinished snapshot, written by this
    /// node (`hasPart`) or received from a peer (`hasIncoming`).
    var hasPart: Bool { files.keys.contains { $0.hasSuffix(".part") } }
    var hasIncoming: Bool { files.keys.contains { $0.hasSuffix(".incoming") } }

    /// The power fails.
    ///
    /// - Parameters:
    ///   - keepsNames: the names given since `syncNames` survive. Otherwise the file that durably
    ///     had the name before is back.
    ///   - keeping: what survives of a file's bytes that were not synced.
    /// - Returns: how many files lost something.
    @discardableResult
    func powerCut(
        keepsNames: Bool = false, keeping: (ArraySlice<UInt8>) -> [UInt8] = { _ in [] }
    ) -> Int {
        if keepsNames { durableFiles = files }
        var lost = files.keys.count { durableFiles[$0] !== files[$0] }
        files = durableFiles
        for name in files.keys.sorted() {
            guard let file = files[name], file.bytes.count > file.syncedBytes else { continue }
            file.bytes.replaceSubrange(
                file.syncedBytes..., with: keeping(file.bytes[file.syncedBytes...]))
            file.syncedBytes = file.bytes.count
            lost += 1
        }
        return lost
    }

    /// Flips one bit of a snapshot, durably.
    func flipBit(of id: SnapshotID, offset: Int, bit: Int) {
        files[id.fileName]?.bytes[offset] ^= 1 << UInt8(bit)
    }

    // What a process does

    func names() -> [String] { files.keys.sorted() }

    func create(_ name: String, isReadSoon: Bool) throws(SnapshotFileError) -> SnapshotFileHandle {
        try change()
        let file = File()
        files[name] = file
        return hold(file)
    }

    func open(_ name: String) throws(SnapshotFileError) -> SnapshotFileHandle {
        guard let file = files[name] else {
            throw SnapshotFileError("cannot open \(name): no such file")
        }
        return hold(file)
    }

    func close(_ file: SnapshotFileHandle) { handles[file.raw] = nil }

    func size(_ file: SnapshotFileHandle) -> Int { held(file).bytes.count }

    func append(_ bytes: borrowing ByteBuffer, to file: SnapshotFileHandle)
        throws(SnapshotFileError)
    {
        try change()
        let headroom = max(0, capacity - usedBytes)
        held(file).bytes += bytes.copyBytes().prefix(headroom)
        guard bytes.count <= headroom else { throw SnapshotFileError("no space left on device") }
    }

    func read(
        _ file: SnapshotFileHandle, at offset: Int, count: Int, into bytes: inout ByteBuffer
    ) throws(SnapshotFileError) {
        let file = held(file)
        guard !refused.contains(where: { files[$0.fileName] === file }) else {
            throw SnapshotFileError("Input/output error")
        }
        guard offset < file.bytes.count else { return }
        bytes.append(Array(file.bytes[offset...].prefix(count)))
    }

    func sync(_ file: SnapshotFileHandle) throws(SnapshotFileError) {
        try change()
        held(file).syncedBytes = held(file).bytes.count
    }

    func rename(_ name: String, to other: String) throws(SnapshotFileError) {
        try change()
        if let id = SnapshotID(fileName: other), unwritableGroups.contains(id.group.raw) {
            throw SnapshotFileError("Input/output error")
        }
        guard let file = files.removeValue(forKey: name) else {
            throw SnapshotFileError("cannot rename \(name): no such file")
        }
        files[other] = file
    }

    func remove(_ name: String) throws(SnapshotFileError) {
        try change()
        files[name] = nil
    }

    func syncNames() throws(SnapshotFileError) {
        try change()
        durableFiles = files
    }

    private func change() throws(SnapshotFileError) {
        guard changesLeft > 0 else { throw SnapshotFileError("the disk is gone") }
        changesLeft -= 1
    }

    private func hold(_ file: File) -> SnapshotFileHandle {
        lastHandle += 1
        handles[lastHandle] = file
        return SnapshotFileHandle(lastHandle)
    }

    private func held(_ file: SnapshotFileHandle) -> File {
        guard let file = handles[file.raw] else { invariantFailed("a handle of no file") }
        return file
    }
}

/// The snapshot thread of one process: executes commands in order, each after the disk's latency.
struct SnapshotThread: ~Copyable {
    private var executor: SnapshotExecutor<VirtualSnapshots>
    private var queue: Deque<SnapshotCommand> = []
    private(set) var isWorking = false

    init(on directory: VirtualSnapshots) {
        executor = directory.newExecutor()
    }

    /// The snapshots that a start finds.
    mutating func list() throws -> SnapshotListing { try executor.list() }

    /// The newest complete snapshots, which recovery of a damaged log needs.
    mutating func newestWhole() -> [WALSnapshot] {
        let summaries = (try? executor.newestWhole()) ?? []
        return summaries.map {
            WALSnapshot(group: $0.id.group, index: $0.id.index, term: $0.id.term)
        }
    }

    mutating func add(_ commands: [SnapshotCommand]) { queue.append(contentsOf: commands) }

    /// Starts the next command. Returns false if there is none or one is still running.
    mutating func begin() -> Bool {
        guard !isWorking, !queue.isEmpty else { return false }
        isWorking = true
        return true
    }

    /// Executes the command once its latency has passed.
    /// `isReceived`: it was part of a peer's snapshot.
    mutating func finish() -> (events: [SnapshotEvent], isReceived: Bool) {
        isWorking = false
        guard let command = queue.popFirst() else { invariantFailed("no command was in progress") }
        var events: [SnapshotEvent] = []
        executor.execute(command) { events.append($0) }
        if case .receive = command { return (events, true) }
        return (events, false)
    }
}
