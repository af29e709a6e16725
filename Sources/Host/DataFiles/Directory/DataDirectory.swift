public import Glibc
internal import UV

/// A failed system call on a file.
public struct FileError: Error, Equatable, Sendable, CustomStringConvertible {
    /// A verb: "write", "sync".
    public var operation: String
    public var path: String
    public var errno: Int32

    public var description: String { "cannot \(operation) \(path): \(errorText(errno))" }

    /// Whether the file system is full or the quota is used up: waiting can help.
    public var isOutOfSpace: Bool { errno == ENOSPC || errno == EDQUOT }

    /// Whether a later call can succeed and be trusted, because the system only lacked a resource
    /// for a moment. After other errors it may not, least of all after a sync: the kernel reports a
    /// failed writeback once and drops the pages.
    var isPassing: Bool {
        switch errno {
        case ENOSPC, EDQUOT: true
        case EMFILE, ENFILE, ENOMEM, EAGAIN, EINTR: operation != "sync"
        default: false
        }
    }
}

/// Why a data directory cannot be used.
public enum DataDirectoryError: Error, Equatable, Sendable, CustomStringConvertible {
    case notADirectory(String)
    /// Another process uses it; its process id, if that could be read.
    case inUse(String, by: Int32?)
    case failed(FileError)
    /// The directory holds no node's data.
    case noData(String)

    public var description: String {
        switch self {
        case .notADirectory(let path):
            "dir \(path) is not a directory: name a directory, or move the file away"
        case .inUse(let path, let process):
            "dir \(path) is in use by \(process.map { "process \($0)" } ?? "another process"): "
                + "stop that one, or give this node a directory of its own"
        case .noData(let path):
            "no Skein data here: \(path) holds neither a log nor a snapshot; use the directory that 'dir' names in the node's configuration"
        case .failed(let error):
            "\(error). dir must be a directory that this user can write to and that has free space"
        }
    }
}

/// The directory that holds all of a node's data, locked against other processes while it is open.
/// It is created if necessary, with its parents.
public final class DataDirectory: Sendable {
    /// The file that exists while a restore is writing to the directory.
    public static let restoreMarker = "unfinished-restore"

    public let path: String
    /// The directory itself, for syncing its entries.
    private let descriptor: Int32
    /// The file LOCK. The kernel releases the lock when the process exits or crashes.
    private let lock: Int32
    private let unlocked = Monitor<DirectoryKey?>(nil)
    /// Gets the length of each piece that `BackupFile` reads. Only tools set it, and they use a directory on one thread.
    public nonisolated(unsafe) var onSnapshotRead: ((Int) -> Void)?

    /// Opens the directory and creates it if necessary. Writing the lock file also proves that the
    /// directory is writable.
    public init(path: String) throws(DataDirectoryError) {
        self.path = path
        do throws(FileError) { try Self.makeDirectories(path, syncing: Self.sync(_:)) } catch {
            if error.errno == ENOTDIR || error.errno == EEXIST { throw .notADirectory(path) }
            throw .failed(error)
        }
        descriptor = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else {
            let error = currentError("open", path)
            throw error.errno == ENOTDIR ? .notADirectory(path) : .failed(error)
        }
        do throws(DataDirectoryError) { lock = try Self.lock(path) } catch {
            close(descriptor)
            throw error
        }
    }

    /// Opens an existing directory that belongs to no node and needs no lock.
    public init(unlocked path: String, followingLinks: Bool = true) throws(FileError) {
        self.path = path
        lock = -1
        descriptor = open(
            path, O_RDONLY | O_DIRECTORY | O_CLOEXEC | (followingLinks ? 0 : O_NOFOLLOW))
        guard descriptor >= 0 else { throw currentError("open", path) }
    }

    deinit {
        close(lock)
        close(descriptor)
    }

    /// Nil if the directory is not encrypted.
    public var key: DirectoryKey? { unlocked.withLock { $0 } }

    /// Finds the directory's key, or checks that it needs none. Call it before any data is read or written.
    public func unlock(with keys: KeyFile?) throws(NodeStartError) {
        let key = try DirectoryKey.of(self, keys)
        unlocked.withLock { $0 = key }
    }

    public func path(of name: String) -> String { "\(path)/\(name)" }

    /// Makes created, renamed and removed entries durable.
    public func sync() throws(FileError) {
        guard fsync(descriptor) == 0 else { throw currentError("sync", path) }
    }

    /// Removes a file if it exists; durable after `sync`.
    public func remove(_ name: String) throws(FileError) {
        let path = path(of: name)
        guard unlink(path) == 0 || errno == ENOENT else { throw currentError("remove", path) }
    }

    /// If this process is root, gives entries to the owner of `other`, who must still be able to use them.
    ///
    /// - Parameter entries: nil for all of them, and the directory itself.
    public func give(_ entries: [String]? = nil, toOwnerOf other: DataDirectory) throws(FileError) {
        guard geteuid() == 0 else { return }
        var owner = stat()
        guard fstat(other.descriptor, &owner) == 0 else {
            throw currentError("inspect", other.path)
        }
        guard owner.st_uid != 0 else { return }
        let chosen = if let entries { entries } else { try names() + ["."] }
        for name in chosen where name != "lost+found" {
            guard fchownat(descriptor, name, owner.st_uid, owner.st_gid, AT_SYMLINK_NOFOLLOW) == 0
            else { throw currentError("change the owner of", path(of: name)) }
        }
    }

    public func contains(_ name: String) -> Bool { access(path(of: name), F_OK) == 0 }

    /// The names of all entries but `.` and `..`, in no order.
    public func names() throws(FileError) -> [String] { try Self.names(in: path) }

    public static func names(in path: String) throws(FileError) -> [String] {
        guard let stream = opendir(path) else { throw currentError("list", path) }
        defer { closedir(stream) }
        var names: [String] = []
        errno = 0
        while let entry = readdir(stream) {
            let name = withUnsafeBytes(of: &entry.pointee.d_name) { bytes in
                String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
            }
            if name != ".", name != ".." { names.append(name) }
            errno = 0
        }
        guard errno == 0 else { throw currentError("list", path) }
        return names
    }

    /// Creates a directory and its missing parents.
    ///
    /// - Parameter syncing: called for the parent of each created directory. Without that sync a
    ///   power failure could remove the new directory, with everything the node has promised in it.
    static func makeDirectories(
        _ path: String, syncing: (String) throws(FileError) -> Void
    ) throws(FileError) {
        if try makeDirectory(path, syncing: syncing) || errno == EEXIST {
            var status = stat()
            guard stat(path, &status) == 0 else { throw currentError("look at", path) }
            guard status.st_mode & S_IFMT == S_IFDIR else {
                throw FileError(operation: "use", path: path, errno: ENOTDIR)
            }
            return
        }
        guard errno == ENOENT, let slash = path.lastIndex(of: "/"), slash != path.startIndex else {
            throw currentError("create", path)
        }
        try makeDirectories(String(path[..<slash]), syncing: syncing)
        guard try makeDirectory(path, syncing: syncing) || errno == EEXIST else {
            throw currentError("create", path)
        }
    }

    /// Returns false if the directory was not created; `errno` has the reason.
    private static func makeDirectory(
        _ path: String, syncing: (String) throws(FileError) -> Void
    ) throws(FileError) -> Bool {
        guard mkdir(path, 0o750) == 0 else { return false }
        try syncing(parent(of: path))
        return true
    }

    /// The parent directory of `path`, which may end with slashes.
    static func parent(of path: String) -> String {
        var rest = path[...]
        while rest.count > 1, rest.last == "/" { rest.removeLast() }
        guard let slash = rest.lastIndex(of: "/") else { return "." }
        return slash == rest.startIndex ? "/" : String(rest[..<slash])
    }

    static func sync(_ path: String) throws(FileError) {
        let descriptor = try openDescriptor(path, O_RDONLY | O_DIRECTORY)
        defer { close(descriptor) }
        guard fsync(descriptor) == 0 else { throw currentError("sync", path) }
    }

    private static func lock(_ path: String) throws(DataDirectoryError) -> Int32 {
        let file = "\(path)/LOCK"
        let descriptor = open(file, O_RDWR | O_CREAT | O_CLOEXEC, 0o640)
        guard descriptor >= 0 else { throw .failed(currentError("create", file)) }
        // A child that a process has just forked holds its locks, too, until it has become another program.
        // And a node that stops holds them for up to `exitLingerTime` after it has closed its ports.
        var tries = 0
        while flock(descriptor, LOCK_EX | LOCK_NB) != 0 {
            if errno == EWOULDBLOCK, tries < 150 {
                tries += 1
                usleep(10_000)
                continue
            }
            let error = currentError("lock", file)
            let holder = processNumber(in: descriptor)
            close(descriptor)
            throw error.errno == EWOULDBLOCK ? .inUse(path, by: holder) : .failed(error)
        }
        let text = Array("\(getpid())\n".utf8)
        // Overwrites the old text and truncates afterwards: that works on a full disk, too.
        var written = pwrite(descriptor, text, text.count, 0)
        if written != text.count, errno == ENOSPC || errno == EDQUOT {
            // The lock is held, so no other process uses the reserve.
            unlink("\(path)/\(DiskReserve.fileName)")
            written = pwrite(descriptor, text, text.count, 0)
        }
        guard written == text.count, ftruncate(descriptor, off_t(text.count)) == 0 else {
            let error = currentError("write", file)
            close(descriptor)
            throw .failed(error)
        }
        return descriptor
    }

    private static func processNumber(in descriptor: Int32) -> Int32? {
        var bytes = [UInt8](repeating: 0, count: 16)
        let count = pread(descriptor, &bytes, bytes.count, 0)
        guard count > 0 else { return nil }
        let digits = bytes[..<count].prefix { $0 != UInt8(ascii: "\n") }
        return Int32(String(decoding: digits, as: UTF8.self))
    }
}

/// An error with the `errno` of the call that just failed.
public func currentError(_ operation: String, _ path: String) -> FileError {
    FileError(operation: operation, path: path, errno: errno)
}

/// The system's description of an error number.
func errorText(_ number: Int32) -> String {
    // Safe on any thread since glibc 2.32; never nil there.
    strerror(number).map { String(cString: $0) } ?? "error \(number)"
}

/// Opens a file that child processes do not inherit.
public func openDescriptor(_ path: String, _ flags: Int32, mode: mode_t = 0o640) throws(FileError)
    -> Int32
{
    let descriptor = open(path, flags | O_CLOEXEC, mode)
    guard descriptor < 0 else { return descriptor }
    throw currentError(flags & O_CREAT == 0 ? "open" : "create", path)
}

/// Opens a file for reading and writing; nil if there is none.
func openIfPresent(_ path: String) throws(FileError) -> Int32? {
    let descriptor = open(path, O_RDWR | O_CLOEXEC)
    guard descriptor >= 0 || errno == ENOENT else { throw currentError("open", path) }
    return descriptor >= 0 ? descriptor : nil
}
