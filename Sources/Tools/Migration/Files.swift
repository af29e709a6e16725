import Cryptography
import Glibc

private func systemError(_ what: String) -> ImportTarget.Refusal {
    ImportTarget.Refusal(description: "\(what): \(String(cString: strerror(errno)))")
}

/// A file that is written from its beginning to its end.
final class OutputFile: @unchecked Sendable {
    let descriptor: Int32
    private let name: String

    /// A file without a name, which goes away with this process.
    init(temporaryIn directory: String) throws {
        var path = Array("\(directory)/skein-import-XXXXXX".utf8CString)
        descriptor = mkstemp(&path)
        name = "a file in \(directory)"
        guard descriptor >= 0 else { throw systemError("cannot create \(name)") }
        unlink(path)
    }

    init(path: String) throws {
        descriptor = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o600)
        name = path
        guard descriptor >= 0 else { throw systemError("cannot create \(path)") }
    }

    deinit { if descriptor >= 0 { close(descriptor) } }

    func append(_ bytes: Span<UInt8>) throws {
        var done = 0
        while done < bytes.count {
            let count = bytes.extracting(droppingFirst: done).withUnsafeBytes {
                write(descriptor, $0.baseAddress, $0.count)
            }
            guard count > 0 || errno == EINTR else { throw systemError("cannot write \(name)") }
            done += max(0, count)
        }
    }

    func sync() throws {
        guard fsync(descriptor) == 0 else { throw systemError("cannot sync \(name)") }
    }

    /// Bytes that were appended.
    func read(_ range: Range<Int>) throws -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: range.count)
        guard pread(descriptor, &bytes, range.count, range.lowerBound) == range.count else {
            throw systemError("cannot read \(name)")
        }
        return bytes
    }
}

/// A whole file, mapped into memory.
final class MappedFile {
    private let memory: UnsafeRawBufferPointer

    convenience init(path: String) throws {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw systemError("cannot open \(path)") }
        defer { close(descriptor) }
        try self.init(descriptor, name: path)
    }

    init(_ descriptor: Int32, name: String) throws {
        var status = stat()
        guard fstat(descriptor, &status) == 0, status.st_mode & S_IFMT == S_IFREG,
            status.st_size > 0
        else {
            throw ImportTarget.Refusal(description: "\(name) is empty, or is not a regular file")
        }
        guard let base = mmap(nil, status.st_size, PROT_READ, MAP_PRIVATE, descriptor, 0),
            base != MAP_FAILED
        else { throw systemError("cannot read \(name)") }
        madvise(base, status.st_size, MADV_SEQUENTIAL)
        memory = UnsafeRawBufferPointer(start: base, count: status.st_size)
    }

    deinit { munmap(UnsafeMutableRawPointer(mutating: memory.baseAddress), memory.count) }

    func withBytes<Result>(_ body: (Span<UInt8>) throws -> Result) rethrows -> Result {
        let typed = memory.assumingMemoryBound(to: UInt8.self)
        return try body(Span(_unsafeElements: typed))
    }

    /// The size and the last bytes, which in an RDB file are its checksum.
    var fingerprint: String { "\(memory.count)-\(Array(memory.suffix(8)).hexadecimal)" }
}
