internal import Glibc

/// Text files, for the configuration.
public enum TextFile {
    /// No configuration is longer; a longer file is the wrong one.
    private static let bytesMax = 16 << 20

    public static func read(_ path: String) throws(FileError) -> String {
        String(decoding: try bytes(path), as: UTF8.self)
    }

    /// The contents, which need not be UTF-8.
    public static func bytes(_ path: String) throws(FileError) -> [UInt8] {
        let descriptor = try openDescriptor(path, O_RDONLY)
        defer { close(descriptor) }
        return try readAll(descriptor, name: path)
    }

    /// Reads to the end of an open file or pipe.
    public static func readAll(_ descriptor: Int32, name: String) throws(FileError) -> [UInt8] {
        var text: [UInt8] = []
        var piece = [UInt8](repeating: 0, count: 64 * 1024)
        while true {
            let count = Glibc.read(descriptor, &piece, piece.count)
            if count < 0, errno == EINTR { continue }
            guard count >= 0 else { throw currentError("read", name) }
            guard count > 0 else { return text }
            text += piece[..<count]
            guard text.count <= bytesMax else {
                throw FileError(operation: "read", path: name, errno: EFBIG)
            }
        }
    }

    /// Adds a few lines to an existing file; durable on return.
    public static func append(_ text: String, to path: String) throws(FileError) {
        // A pipe without a reader must not block the caller.
        let descriptor = try openDescriptor(path, O_WRONLY | O_APPEND | O_NONBLOCK)
        defer { close(descriptor) }
        let end = lseek(descriptor, 0, SEEK_END)
        guard end >= 0 else { throw currentError("seek", path) }
        errno = ENOSPC
        guard write(descriptor, text, text.utf8.count) == text.utf8.count, fsync(descriptor) == 0
        else {
            let error = currentError("write", path)
            // Half a line would keep the node from starting.
            _ = ftruncate(descriptor, end)
            throw error
        }
    }

    /// Replaces or creates a file atomically; durable on return. It keeps its owner and mode; a new one gets mode 600.
    public static func replace(_ name: String, with bytes: [UInt8]) throws(FileError) {
        let path = absolute(name)
        let new = "\(path).new"
        unlink(new)
        let descriptor = try openDescriptor(new, O_WRONLY | O_CREAT | O_EXCL, mode: 0o600)
        defer { close(descriptor) }
        var old = stat()
        if stat(path, &old) == 0 {
            // Only root can give a file away; anybody else owns it already, or was allowed to replace it.
            _ = fchown(descriptor, old.st_uid, old.st_gid)
            fchmod(descriptor, old.st_mode & 0o777)
        }
        errno = ENOSPC
        guard write(descriptor, bytes, bytes.count) == bytes.count, fsync(descriptor) == 0,
            rename(new, path) == 0
        else {
            let error = currentError("write", path)
            unlink(new)
            throw error
        }
        try DataDirectory.sync(DataDirectory.parent(of: path))
    }

    /// The absolute path, with symbolic links resolved; `path` itself if it does not exist.
    public static func absolute(_ path: String) -> String {
        guard let resolved = realpath(path, nil) else { return path }
        defer { free(resolved) }
        return String(cString: resolved)
    }
}

/// Whether a text is a URL, scp's `HOST:/PATH` or rclone's `REMOTE:BUCKET/PATH`. The file system would take `s3://bucket` for a folder named `s3:`.
public func isRemoteLocation(_ text: String) -> Bool {
    let first = text.utf8.prefix { $0 != UInt8(ascii: "/") }
    return first.contains(UInt8(ascii: ":")) && first.count < text.utf8.count
}
