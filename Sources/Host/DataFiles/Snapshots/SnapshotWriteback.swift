internal import Bytes
internal import CSkein
internal import Glibc

/// A snapshot file being written, with its bytes flushed to disk steadily.
///
/// By default the system gathers written pages, and the sync at the end, or the log's next sync,
/// pays for all of them at once. So writeback starts for each stretch as it comes, and the amount
/// not yet on disk is bounded. That also slows a snapshot down to the speed of the disk.
struct SnapshotWriteback {
    let descriptor: Int32
    let path: String
    /// Whether the file will be read soon: a received snapshot is loaded next. One that this node
    /// wrote is rarely read, and would only push other files out of the cache.
    let isReadSoon: Bool
    /// Free disk space that belongs to the log: a snapshot that used it would stop all writes.
    let reservedBytes: Int
    /// Released for snapshots when space is short, because they let the log free space.
    private let reserve: DiskReserve?
    private var offset = 0
    /// Writeback was started up to `started` and is complete up to `finished`.
    private var started = 0
    private var finished = 0

    /// Writeback is started in stretches of this size, long enough for efficient writes.
    private static let stretchBytes = 512 << 10
    private static let pageBytes = 4096
    /// Limit of started but incomplete writeback. A sync of the log may have to wait for all of it.
    private static let unwrittenMax = 1 << 20

    init(
        descriptor: Int32, path: String, isReadSoon: Bool, reservedBytes: Int,
        reserve: DiskReserve?
    ) {
        self.reserve = reserve
        self.descriptor = descriptor
        self.path = path
        self.isReadSoon = isReadSoon
        self.reservedBytes = reservedBytes
    }

    mutating func append(_ bytes: borrowing ByteBuffer) throws(FileError) {
        let all = unsafe bytes.unsafeReadable
        var done = 0
        while done < bytes.count {
            let written = unsafe pwrite(
                descriptor, all.baseAddress! + done, bytes.count - done, off_t(offset))
            if written < 0 {
                let error = currentError("write", path)
                if error.errno == EINTR { continue }
                if error.isOutOfSpace, reserve?.release() == true { continue }
                throw error
            }
            done += written
            offset += written
        }
        guard offset - started >= Self.stretchBytes else { return }
        guard hasCapacity() else { throw FileError(operation: "write", path: path, errno: ENOSPC) }
        // Whole pages only: a page cannot be written to during its writeback.
        let end = offset / Self.pageBytes * Self.pageBytes
        try check(skein_start_writeback(descriptor, Int64(started), Int64(end - started)))
        started = end
        guard end - finished > Self.unwrittenMax else { return }
        try finish(upTo: end - Self.unwrittenMax / 2)
    }

    /// Whether the log's space is untouched. If the file system does not say, assume that it is.
    private func hasCapacity() -> Bool {
        guard reservedBytes > 0 else { return true }
        if isSpaceFree { return true }
        return reserve?.release() == true && isSpaceFree
    }

    private var isSpaceFree: Bool {
        var status = statvfs()
        guard fstatvfs(descriptor, &status) == 0 else { return true }
        return Int(status.f_bavail) * Int(status.f_frsize) >= reservedBytes
    }

    private mutating func finish(upTo end: Int) throws(FileError) {
        let count = end - finished
        try check(skein_await_writeback(descriptor, Int64(finished), Int64(count)))
        forget(finished, count)
        finished = end
    }

    mutating func sync() throws(FileError) {
        var status: Int32
        // fdatasync also writes the new file size.
        repeat { status = fdatasync(descriptor) } while status != 0 && errno == EINTR
        guard status == 0 else { throw currentError("sync", path) }
        forget(finished, offset - finished)
        finished = offset
    }

    private func forget(_ offset: Int, _ count: Int) {
        if !isReadSoon {
            posix_fadvise(descriptor, off_t(offset), off_t(count), POSIX_FADV_DONTNEED)
        }
    }

    /// Ignores errors that mean that the file system does not support ranges. Any other error is a
    /// failed write: the kernel reports it once, so it must not be lost here.
    private func check(_ number: Int32) throws(FileError) {
        guard number != 0, number != ENOSYS, number != EINVAL, number != EOPNOTSUPP,
            number != ESPIPE
        else { return }
        throw FileError(operation: "write back", path: path, errno: number)
    }
}
