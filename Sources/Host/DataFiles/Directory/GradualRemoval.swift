internal import Glibc
internal import UV

/// Deletes large files in steps, on the thread that owns it.
///
/// Freeing gigabytes at once delays the WAL's syncs by seconds, above all on a file system that discards freed blocks. So a
/// file is renamed, and then truncated step by step. It is deleted at once if the disk is getting full, or if truncating it
/// would affect a hard link or a reader.
public final class GradualRemoval {
    private let directory: DataDirectory
    private let prefix: String
    /// Oldest first. `deadline` bounds the backlog if files arrive faster than they are deleted.
    private var files: [(name: String, bytes: Int, deadline: UInt64)] = []
    private var nextStepAt: UInt64 = 0
    /// Until a rename is durable, a power failure could bring a truncated file back under its old name.
    private var areRenamesDurable = true

    /// The names of files that are being deleted begin with this.
    public static let namePrefix = "deleted-"
    private static let stepBytes = 16 << 20
    private static let freeBytesMin = 1 << 30
    private static let pauseNanosecondsMin: UInt64 = 20_000_000
    private static let delayNanosecondsMax: UInt64 = 120_000_000_000

    /// Deletes what an earlier process has left.
    ///
    /// - Parameter kind: tells the files of this instance from those of others in the directory.
    public init(_ directory: DataDirectory, kind: String) {
        self.directory = directory
        prefix = Self.namePrefix + kind + "-"
        for name in (try? directory.names()) ?? [] where name.hasPrefix(prefix) {
            try? directory.remove(name)
        }
    }

    deinit { for file in files { try? directory.remove(file.name) } }

    /// When to call `step`, in nanoseconds of CLOCK_MONOTONIC; nil if nothing is left to delete.
    public var dueAt: UInt64? { files.isEmpty ? nil : nextStepAt }

    /// The name is gone when this returns, as after `DataDirectory.remove`.
    public func remove(_ name: String) throws(FileError) {
        let now = monotonicNanoseconds()
        let (path, newName) = (directory.path(of: name), "\(prefix)\(now)")
        var status = stat()
        guard lstat(path, &status) == 0, status.st_size > Self.stepBytes,
            canSpare(Int(status.st_size)),
            rename(path, directory.path(of: newName)) == 0
        else { return try directory.remove(name) }
        areRenamesDurable = false
        files.append((newName, Int(status.st_size), now + Self.delayNanosecondsMax))
    }

    /// Frees some space, if that is due. The steps normally take a quarter of the time at most.
    public func step() {
        let start = monotonicNanoseconds()
        guard let file = files.first, start >= nextStepAt else { return }
        let (rest, isUrgent) = (file.bytes - Self.stepBytes, !canSpare(0))
        if !areRenamesDurable { areRenamesDurable = (try? directory.sync()) != nil }
        if rest > 0, !isUrgent, areRenamesDurable, truncateIfUnshared(file.name, to: rest) {
            files[0].bytes = rest
        } else {
            // After an error, the next start tries again.
            try? directory.remove(files.removeFirst().name)
        }
        let end = monotonicNanoseconds()
        let pause = min(max(3 * (end - start), Self.pauseNanosecondsMin), 1_000_000_000)
        // Even in a hurry, the thread gets to its other work between the steps.
        nextStepAt = end + (isUrgent || end >= file.deadline ? 1_000_000 : pause)
    }

    private func truncateIfUnshared(_ name: String, to bytes: Int) -> Bool {
        // F_SETSIG and F_SETLEASE of Linux, which Swift does not import.
        let (setSignal, setLease): (Int32, Int32) = (10, 1024)
        let descriptor = open(directory.path(of: name), O_WRONLY | O_NOFOLLOW | O_CLOEXEC)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        var status = stat()
        // Only a file's sole user gets a write lease. Its break would raise SIGIO, which is fatal; SIGWINCH is ignored.
        return fstat(descriptor, &status) == 0 && status.st_nlink == 1
            && fcntl(descriptor, setSignal, SIGWINCH) == 0
            && fcntl(descriptor, setLease, F_WRLCK) == 0
            && fcntl(descriptor, setLease, F_UNLCK) == 0 && ftruncate(descriptor, off_t(bytes)) == 0
    }

    /// Whether the free space is ample while the waiting files, and `bytes` more, keep theirs.
    private func canSpare(_ bytes: Int) -> Bool {
        directory.freeBytes ?? 0 > files.reduce(Self.freeBytesMin + bytes) { $0 + $1.bytes }
    }
}
