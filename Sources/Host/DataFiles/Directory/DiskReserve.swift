internal import CSkein
internal import Glibc
internal import UV

/// Disk space reserved for when the disk is full: a file of allocated blocks that nobody reads.
///
/// A node needs space to free space: a start writes to a new log segment, and a snapshot must be on
/// disk before the log it covers can go. When either finds the disk full, the file is removed and
/// they use its space. The file is created again when there is space for it and for one more
/// segment. Until then the node refuses commands that add data, because they would use up that
/// space.
///
/// Any thread. A power failure may lose the file: its space is free then, which does no harm.
///
/// A threshold such as 95 % would not do: other programs can fill the file system, but cannot take blocks that are allocated.
public final class DiskReserve: Sendable {
    public static let fileName = "reserve"

    private enum Holding {
        case released
        case held
        /// The file system cannot allocate blocks in advance, so nothing can be reserved.
        case unsupported
    }

    private struct State {
        var holding = Holding.released
        var onRelease: (@Sendable () -> Void)?
    }

    private let directory: DataDirectory
    /// The size of the complete reserve.
    public let bytes: Int
    private let monitor = Monitor(State())

    /// Adopts the file of an earlier run. Creates nothing: `restore` does.
    ///
    /// - Parameter bytes: how much to reserve; 0 turns the reserve off.
    public init(_ directory: DataDirectory, bytes: Int) {
        self.directory = directory
        self.bytes = bytes
        var status = stat()
        let isThere = stat(directory.path(of: Self.fileName), &status) == 0
        let allocated = isThere ? Int(status.st_blocks) * 512 : 0
        if bytes == 0 {
            try? directory.remove(Self.fileName)
            monitor.withLock { $0.holding = .unsupported }
        } else if allocated >= bytes {
            monitor.withLock { $0.holding = .held }
        }
    }

    /// Whether the complete reserve is held, or none can be.
    public var isWhole: Bool { monitor.withLock { $0.holding != .released } }

    /// Bytes currently held.
    public var heldBytes: Int { monitor.withLock { $0.holding == .held ? bytes : 0 } }

    /// Sets a function to call on the releasing thread after each release; it must only pass the
    /// news on.
    func onRelease(_ body: @escaping @Sendable () -> Void) {
        monitor.withLock { $0.onRelease = body }
    }

    /// Frees the held space for the caller. Returns false if there was none.
    func release() -> Bool {
        let told: (isReleased: Bool, tell: (@Sendable () -> Void)?) = monitor.withLock { state in
            guard state.holding == .held else { return (false, nil) }
            guard unlink(directory.path(of: Self.fileName)) == 0 || errno == ENOENT else {
                return (false, nil)
            }
            state.holding = .released
            return (true, state.onRelease)
        }
        // Journalling file systems reuse freed blocks only after the removal is committed.
        if told.isReleased { try? directory.sync() }
        told.tell?()
        return told.isReleased
    }

    /// Holds the space again if there is enough.
    ///
    /// - Parameter leaving: bytes that must stay free besides the reserve.
    /// - Throws: an error with `isOutOfSpace` if there is not enough.
    func restore(leaving: Int) throws(FileError) {
        let path = directory.path(of: Self.fileName)
        let error: FileError? = monitor.withLock { state in
            guard state.holding == .released else { return nil }
            if let free = directory.freeBytes, free < bytes + leaving {
                return FileError(
                    operation: "reserve \(bytes) bytes in", path: path, errno: ENOSPC)
            }
            let descriptor = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o640)
            guard descriptor >= 0 else { return currentError("create", path) }
            defer { close(descriptor) }
            switch skein_allocate(descriptor, Int64(bytes)) {
            case 0: state.holding = .held
            case EOPNOTSUPP, ENOSYS:
                state.holding = .unsupported
                unlink(path)
            case let number:
                // Some blocks may be allocated already.
                unlink(path)
                return FileError(
                    operation: "reserve \(bytes) bytes in", path: path, errno: number)
            }
            return nil
        }
        if let error { throw error }
    }
}

extension DataDirectory {
    /// Bytes that this user can still allocate; nil if the file system does not say.
    public var freeBytes: Int? { diskSpace(at: path)?.free }

    /// The size of the file system in bytes; nil if it does not say.
    public var totalBytes: Int? { diskSpace(at: path)?.total }
}

/// The bytes that this user can still allocate on a path's file system, and its size unless it does not say. Nil, with
/// `errno` set, if the path cannot be examined.
func diskSpace(at path: String) -> (free: Int, total: Int?)? {
    var status = statvfs()
    guard statvfs(path, &status) == 0 else { return nil }
    let blockBytes = Int(status.f_frsize)
    return (
        Int(status.f_bavail) * blockBytes,
        status.f_blocks > 0 ? Int(status.f_blocks) * blockBytes : nil
    )
}
