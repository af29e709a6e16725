internal import Bytes
internal import Glibc
internal import WAL

/// A segment file that is open for writing. Owned by one thread at a time.
final class LogFile: Sendable {
    let segment: UInt64
    private let path: String
    private let descriptor: Int32
    /// Whether this run created the file: all bytes are zero until the log writes to it.
    let isNew: Bool

    private init(segment: UInt64, path: String, descriptor: Int32) throws(FileError) {
        self.segment = segment
        self.path = path
        self.descriptor = descriptor
        var status = stat()
        let known = fstat(descriptor, &status) == 0
        isNew = known && status.st_size == 0
        guard known else { throw currentError("look at", path) }
    }

    deinit { close(descriptor) }

    /// Opens or creates the file of a segment with `capacity` bytes allocated. So a later write
    /// neither runs out of space (where the file system keeps that promise) nor changes the file's
    /// size.
    ///
    /// The file and its directory entry are durable on return. A file prepared by an earlier run is
    /// used as it is; the format's salts distinguish old contents from new.
    static func prepare(_ segment: UInt64, capacity: Int, in directory: DataDirectory)
        throws(FileError) -> LogFile
    {
        let path = directory.path(of: segmentFileName(segment))
        let descriptor = try openDescriptor(path, O_RDWR | O_CREAT)
        let file = try LogFile(segment: segment, path: path, descriptor: descriptor)
        try file.allocate(capacity)
        guard fsync(descriptor) == 0 else { throw currentError("sync", path) }
        try directory.sync()
        return file
    }

    /// Reuses the file of the released segment `old` for `segment`. Its blocks were written before,
    /// which makes it faster than a new file (see LogFilePreparer). Returns nil if the file does
    /// not exist or cannot be reused; then it is removed.
    ///
    /// The old header is erased durably before the file gets its new name (W9 of the format). So
    /// after a power failure the file is either an old segment without a header, which nobody
    /// needs, or a prepared one. The new name is durable on return.
    static func recycle(
        _ old: UInt64, as segment: UInt64, capacity: Int, in directory: DataDirectory
    ) throws(FileError) -> LogFile? {
        let oldPath = directory.path(of: segmentFileName(old))
        guard let descriptor = try openIfPresent(oldPath) else { return nil }
        let path = directory.path(of: segmentFileName(segment))
        let file = try LogFile(segment: segment, path: path, descriptor: descriptor)
        var status = stat()
        // Reuse only files of exactly this size: a file of an earlier run may be truncated, and one
        // that was made for a large batch would keep its size forever.
        guard fstat(descriptor, &status) == 0, status.st_size == off_t(capacity) else {
            try directory.remove(segmentFileName(old))
            return nil
        }
        try file.write(
            ByteBuffer([UInt8](repeating: 0, count: WALLimits.sectorBytes)), at: 0)
        try file.sync()
        guard rename(oldPath, path) == 0 else { throw currentError("rename", oldPath) }
        try directory.sync()
        return file
    }

    /// Opens the same file again, to sync it on another thread. The kernel reports a failed
    /// writeback once to each open file, so two threads that shared one could hide the error from
    /// each other. Returns nil if the segment was released and its file is gone.
    func openAgain() throws(FileError) -> LogFile? {
        guard let descriptor = try openIfPresent(path) else { return nil }
        return try LogFile(segment: segment, path: path, descriptor: descriptor)
    }

    /// Extends the allocation to `capacity` if it is smaller; the caller syncs.
    private func allocate(_ capacity: Int) throws(FileError) {
        // posix_fallocate returns its error instead of setting errno. On file systems without
        // support for it, it writes a byte into every block.
        var status: Int32
        repeat { status = posix_fallocate(descriptor, 0, off_t(capacity)) } while status == EINTR
        guard status == 0 else {
            // Free the part that may be allocated, and the name, so that a released file can take it.
            if isNew { unlink(path) }
            throw FileError(operation: "allocate space for", path: path, errno: status)
        }
    }

    /// Writes all of `bytes`. After an error an unknown part is written; the same write may be
    /// repeated as long as there was no sync in between.
    func write(_ bytes: borrowing ByteBuffer, at offset: Int) throws(FileError) {
        let all = unsafe bytes.unsafeReadable
        var done = 0
        while done < bytes.count {
            let written = unsafe pwrite(
                descriptor, all.baseAddress! + done, bytes.count - done, off_t(offset + done))
            if written < 0 {
                if errno == EINTR { continue }
                throw currentError("write", path)
            }
            done += written
        }
    }

    /// Overwrites a range of the file with zeros.
    ///
    /// In small writes: Linux sizes the folios of the page cache by the write that creates them, and each later write and
    /// sync visits all blocks of its folio.
    func writeZeros(_ range: Range<Int>) throws(FileError) {
        var zeros = ByteBuffer()
        zeros.append(repeating: 0, count: 64 << 10)
        for offset in stride(from: range.lowerBound, to: range.upperBound, by: zeros.count) {
            zeros.truncate(to: min(zeros.count, range.upperBound - offset))
            try write(zeros, at: offset)
        }
    }

    /// Whether the file was deleted or moved away. Writes and syncs still succeed then, but no start will find them.
    var isDeleted: Bool { hasLostName(descriptor, path) }

    /// Makes all earlier writes durable. Do not retry after an error: the kernel may have dropped
    /// the pages, and a second sync would succeed without writing them (Rebello et al., ATC 2020).
    func sync() throws(FileError) {
        var status: Int32
        repeat { status = fdatasync(descriptor) } while status != 0 && errno == EINTR
        guard status == 0 else { throw currentError("sync", path) }
    }
}

/// Whether an open file was deleted, replaced, or moved away from `path`.
func hasLostName(_ descriptor: Int32, _ path: String) -> Bool {
    var status = stat()
    return fstat(descriptor, &status) == 0 && status.st_nlink == 0 || isAbsent(path)
}

/// Whether there is certainly no file at `path`. False if the system cannot tell.
func isAbsent(_ path: String) -> Bool { access(path, F_OK) != 0 && errno == ENOENT }
