internal import Bytes
internal import Glibc
internal import WAL

/// A memory-mapped file that holds a mark of the log: storing a mark copies a few bytes to the page
/// cache, without a system call. Owned by the `LogWorker`.
///
/// Best effort: if the file cannot be created or mapped, there are no marks, and only the batches
/// themselves can tell damage from a torn tail. If another program truncates the file, the next
/// store kills the process with a signal.
struct LogMarkFile: ~Copyable {
    private let memory: UnsafeMutableRawPointer
    private var bytes = ByteBuffer(minimumCapacity: WALMark.slotBytes)

    init?(_ name: String, in directory: DataDirectory) {
        let path = directory.path(of: name)
        let descriptor = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o640)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        // Allocated first: storing to a hole on a full disk would raise a signal instead of an
        // error.
        guard posix_fallocate(descriptor, 0, off_t(WALMark.fileBytes)) == 0 else { return nil }
        let memory = mmap(
            nil, WALMark.fileBytes, PROT_READ | PROT_WRITE, MAP_SHARED, descriptor, 0)
        guard let memory, memory != MAP_FAILED else { return nil }
        self.memory = memory
    }

    deinit { munmap(memory, WALMark.fileBytes) }

    /// Erases the marks of an earlier run.
    mutating func clear() {
        memory.initializeMemory(as: UInt8.self, repeating: 0, count: WALMark.fileBytes)
    }

    /// Stores a mark within nanoseconds. It survives if the process is killed at any moment.
    mutating func store(_ mark: WALMark) {
        bytes.removeAll()
        mark.encode(into: &bytes)
        memory.advanced(by: mark.offset).copyMemory(
            from: bytes.unsafeReadable.baseAddress!, byteCount: WALMark.slotBytes)
    }
}
