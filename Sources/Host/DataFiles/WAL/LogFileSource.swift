public import Bytes
public import Cryptography
internal import Glibc
internal import Snapshot
public import WAL

/// The segment files of a data directory, for recovery.
public final class LogFileSource: WALSource {
    private let directory: DataDirectory
    public let segments: [UInt64]
    public let mark: WALMark?
    public let writtenMark: WALMark?
    public let stateCopies: WALStateCopies
    public let cipher: RecordCipher?
    /// The last file read stays open: recovery reads the segments in order.
    private var open: (segment: UInt64, descriptor: Int32)?

    /// Called with the position in `segments` and their count, whenever the batches of another segment are read.
    fileprivate var onProgress: (Int, Int) -> Void = { _, _ in }

    /// Lists the segments and syncs whatever the last run left unsynced (R1 of the format).
    public init(_ directory: DataDirectory) throws(FileError) {
        self.directory = directory
        cipher = directory.key?.cipher
        segments = try directory.names().compactMap(segmentNumber(ofFile:)).sorted()
        for segment in segments {
            let path = directory.path(of: segmentFileName(segment))
            let descriptor = try openDescriptor(path, O_RDWR)
            defer { close(descriptor) }
            guard fsync(descriptor) == 0 else { throw currentError("sync", path) }
            // If the last run died of a failed sync, the cache may hold data that is not on disk.
            // Only the newest files can be affected: older ones were synced when the log moved on.
            if segments.suffix(3).contains(segment) {
                posix_fadvise(descriptor, 0, 0, POSIX_FADV_DONTNEED)
            }
        }
        mark = try Self.readSynced(WALMark.fileName, in: directory).flatMap {
            WALMark(decoding: $0.span)
        }
        writtenMark = try Self.readSynced(WALMark.writtenFileName, in: directory).flatMap {
            WALMark(decoding: $0.span)
        }
        stateCopies = try Self.readStateCopies(in: directory)
        try directory.sync()
    }

    fileprivate static func readStateCopies(in directory: DataDirectory) throws(FileError)
        -> WALStateCopies
    {
        var copies: [[UInt8]?] = []
        for slot in 0..<WALStateCopy.slots {
            let file = try readSynced(WALStateCopy.fileName(slot), in: directory)
            copies.append(file.map { directory.key?.opened($0) ?? $0 })
        }
        return WALStateCopies { copies[$0].map { ByteBuffer(copying: $0.span) } }
    }

    /// Reads and syncs a small file beside the log: recovery acts on its contents, so they must be
    /// durable. Nil if the file does not exist.
    private static func readSynced(_ name: String, in directory: DataDirectory) throws(FileError)
        -> [UInt8]?
    {
        let path = directory.path(of: name)
        guard let descriptor = try openIfPresent(path) else { return nil }
        defer { close(descriptor) }
        guard fsync(descriptor) == 0 else { throw currentError("sync", path) }
        var status = stat()
        guard fstat(descriptor, &status) == 0 else { throw currentError("look at", path) }
        var bytes = ByteBuffer()
        guard readFully(descriptor, at: 0, count: Int(status.st_size), into: &bytes) else {
            throw currentError("read", path)
        }
        return bytes.copyBytes()
    }

    deinit { if let open { close(open.descriptor) } }

    public func size(of segment: UInt64) throws(WALError) -> Int {
        var status = stat()
        let descriptor = try descriptor(of: segment)
        guard fstat(descriptor, &status) == 0 else {
            throw .unreadable(WALPosition(segment: segment, offset: 0), errno: errno)
        }
        return Int(status.st_size)
    }

    public func read(_ position: WALPosition, count: Int, into bytes: inout ByteBuffer)
        throws(WALError)
    {
        if open?.segment != position.segment, position.offset > 0,
            let at = segments.firstIndex(of: position.segment)
        {
            onProgress(at, segments.count)
        }
        let descriptor = try descriptor(of: position.segment)
        guard readFully(descriptor, at: position.offset, count: count, into: &bytes) else {
            throw .unreadable(position, errno: errno)
        }
    }

    private func descriptor(of segment: UInt64) throws(WALError) -> Int32 {
        if let open, open.segment == segment { return open.descriptor }
        if let open { close(open.descriptor) }
        open = nil
        let path = directory.path(of: segmentFileName(segment))
        let descriptor = Glibc.open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else {
            throw .unreadable(WALPosition(segment: segment, offset: 0), errno: errno)
        }
        posix_fadvise(descriptor, 0, 0, POSIX_FADV_SEQUENTIAL)
        open = (segment, descriptor)
        return descriptor
    }
}

/// Appends `count` bytes of a file, fewer at its end. Returns false on an error, which is in
/// `errno`.
public func readFully(_ descriptor: Int32, at offset: Int, count: Int, into bytes: inout ByteBuffer)
    -> Bool
{
    var done = 0
    while done < count {
        var failed = false
        let got = unsafe bytes.withUnsafeTail(minimum: count - done) { free in
            let got = unsafe pread(
                descriptor, free.baseAddress!, count - done, off_t(offset + done))
            failed = got < 0
            return max(got, 0)
        }
        if failed {
            if errno == EINTR { continue }
            return false
        }
        if got == 0 { return true }
        done += got
    }
    return true
}

/// Why a node cannot start with its log.
public enum LogStartError: Error, Equatable, Sendable, CustomStringConvertible {
    case file(FileError)
    case log(WALError)

    public var description: String {
        switch self {
        case .file(let error): error.description
        case .log(let error): error.description
        }
    }
}

extension DataDirectory {
    /// Why a node must not start although its log can be read: files beside the log were removed, or the whole log was. Nil if it may.
    public func missingFiles(isLogEmpty: Bool, hasPeers: Bool) throws(FileError) -> String? {
        let advice = "if they were moved away. Otherwise empty the directory"
        // The node might found a new cluster, without the data or the passwords.
        if isLogEmpty, try names().contains(where: { SnapshotID(fileName: $0) != nil }) {
            return "the directory has snapshots but no log. Put the wal-* files back \(advice): "
                + "a node with peers then gets the data from them, and a node alone needs a backup"
        }
        // Only these files reveal that an intact log is from before a repair.
        guard hasPeers, try !LogFileSource.readStateCopies(in: self).isAnyWhole else { return nil }
        return
            "the files wal-state-* are missing or damaged, so the node cannot tell whether its log is complete. "
            + "Put them back \(advice), or run 'skein recover' if a majority of the nodes is affected"
    }

    /// Syncs and recovers the log of this directory. Then removes files that are no longer needed,
    /// and truncates finished segments to what is used.
    ///
    /// - Parameter mayRepair: whether a damaged log may be cut because other nodes have what it
    ///   held. What follows the damage is then set aside (`removeSetAside`).
    /// - Parameter progress: gets the number of segments that have been read, and their total.
    public func recoverLog(
        _ parameters: WALParameters, mayRepair: Bool = false,
        progress: @escaping (Int, Int) -> Void = { _, _ in }
    )
        throws(LogStartError) -> RecoveredLog
    {
        let source: LogFileSource
        do throws(FileError) { source = try LogFileSource(self) } catch { throw .file(error) }
        source.onProgress = progress
        let log: RecoveredLog
        do throws(WALError) {
            log = try readLog(source, parameters, mayRepair: mayRepair)
        } catch {
            throw .log(error)
        }
        do throws(FileError) {
            if let repair = log.repair { try carryOut(repair) }
            try tidy(after: log)
        } catch { throw .file(error) }
        return log
    }

    /// Reads the log without changing anything; a `repair` in the result is still to be carried
    /// out.
    public func readLog(
        _ source: borrowing LogFileSource, _ parameters: WALParameters, mayRepair: Bool
    ) throws(WALError) -> RecoveredLog {
        try WALRecovery.open(source, parameters, mayRepair: mayRepair, snapshots: wholeSnapshots)
    }

    /// If the directory cannot be listed there are no snapshots to help, and the damage stays.
    private func wholeSnapshots() -> [WALSnapshot] {
        var executor = SnapshotExecutor(SnapshotDirectory(self))
        let summaries = (try? executor.newestWhole()) ?? []
        return summaries.map {
            WALSnapshot(group: $0.id.group, index: $0.id.index, term: $0.id.term)
        }
    }

    /// Each step is durable before the next begins, so that a crash between them loses nothing.
    public func carryOut(_ repair: WALRepair) throws(FileError) {
        let isResumed = try LogFileSource.readStateCopies(in: self).holdUnloggedVotes
        try LogStateFiles.replace(repair.intent, in: self)
        try remove(WALMark.fileName)
        try remove(WALMark.writtenFileName)
        try sync()
        let number = try number(of: repair, isResumed: isResumed)
        for segment in repair.setAside {
            let from = path(of: segmentFileName(segment))
            let to = path(of: Self.setAsideName(segment, repair: number))
            guard rename(from, to) == 0 else { throw currentError("rename", from) }
            try sync()
        }
    }

    private static let setAsidePrefix = "damaged-"

    private static func setAsideName(_ segment: UInt64, repair number: Int) -> String {
        setAsidePrefix + segmentFileName(segment) + (number > 1 ? ".\(number)" : "")
    }

    /// Repairs are numbered from 1, because the files of an earlier one may be the last copy of their entries. An interrupted repair
    /// keeps its number, so that an operator can tell which files belong together.
    private func number(of repair: WALRepair, isResumed: Bool) throws(FileError) -> Int {
        let earlier = try names().filter { $0.hasPrefix(Self.setAsidePrefix + "wal-") }
        let numbers = earlier.map { $0.split(separator: ".").last.flatMap { UInt32($0) } ?? 1 }
        guard let latest = numbers.max().map(Int.init) else { return 1 }
        let isTaken = repair.setAside.contains {
            earlier.contains(Self.setAsideName($0, repair: latest))
        }
        return isResumed && !isTaken ? latest : latest + 1
    }

    /// Removes the files that repairs have set aside, once nobody needs to examine them.
    public func removeSetAside() throws(FileError) {
        for name in try names() where name.hasPrefix(Self.setAsidePrefix + "wal-") {
            try remove(name)
        }
    }

    private func tidy(after log: borrowing RecoveredLog) throws(FileError) {
        for trim in log.trims {
            let path = path(of: segmentFileName(trim.segment))
            guard truncate(path, off_t(trim.bytes)) == 0 else { throw currentError("cut", path) }
        }
        for segment in log.obsoleteSegments {
            try remove(segmentFileName(segment))
        }
        if !log.obsoleteSegments.isEmpty { try sync() }
    }
}
