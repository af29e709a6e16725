internal import Bytes
internal import Glibc
internal import WAL

/// The two files that alternately hold copies of the log's small state. One thread at a time.
struct LogStateFiles: ~Copyable {
    private let paths: [String]
    private let descriptors: [Int32]
    private let key: DirectoryKey?

    /// More than almost any copy needs, so that a full disk cannot prevent a vote.
    private static let allocatedBytes = 64 << 10

    /// Opens the files, or creates them durably.
    init(in directory: borrowing DataDirectory) throws(FileError) {
        var paths: [String] = []
        var descriptors: [Int32] = []
        do throws(FileError) {
            for slot in 0..<WALStateCopy.slots {
                let path = directory.path(of: WALStateCopy.fileName(slot))
                let descriptor = try openDescriptor(path, O_RDWR | O_CREAT)
                paths.append(path)
                descriptors.append(descriptor)
                // Best effort: without space, a later write reports the error.
                posix_fallocate(descriptor, 0, off_t(Self.allocatedBytes))
            }
            try directory.sync()
        } catch {
            for descriptor in descriptors { close(descriptor) }
            throw error
        }
        key = directory.key
        self.paths = paths
        self.descriptors = descriptors
    }

    deinit { for descriptor in descriptors { close(descriptor) } }

    /// Whether both files were deleted or moved away, so that a member would refuse to start.
    var isDeleted: Bool { zip(descriptors, paths).allSatisfy(hasLostName) }

    /// Durably and atomically replaces the file of a copy.
    static func replace(_ copy: WALStateCopy, in directory: borrowing DataDirectory)
        throws(FileError)
    {
        let path = directory.path(of: WALStateCopy.fileName(copy.slot))
        let new = path + ".new"
        let descriptor = try openDescriptor(new, O_RDWR | O_CREAT | O_TRUNC)
        defer { close(descriptor) }
        try write(copy, directory.key, to: descriptor, new)
        guard rename(new, path) == 0 else { throw currentError("rename", new) }
        try directory.sync()
    }

    /// Overwrites the copy's file and syncs it.
    func write(_ copy: WALStateCopy) throws(FileError) {
        try Self.write(copy, key, to: descriptors[copy.slot], paths[copy.slot])
    }

    private static func write(
        _ copy: WALStateCopy, _ key: DirectoryKey?, to descriptor: Int32, _ path: String
    )
        throws(FileError)
    {
        var bytes = copy.encode()
        if let key { bytes = key.sealed(bytes.readable) }
        var done = 0
        while done < bytes.count {
            let count = bytes.unsafeReadable.count - done
            let got = pwrite(
                descriptor, bytes.unsafeReadable.baseAddress! + done, count, off_t(done))
            if got < 0, errno == EINTR { continue }
            guard got > 0 else { throw currentError("write", path) }
            done += got
        }
        guard fdatasync(descriptor) == 0 else { throw currentError("sync", path) }
    }
}
