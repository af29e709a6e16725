public import Foundation

/// A small file system mounted on a directory, which can be filled up or stalled. It is removed with
/// the last reference.
public final class SmallDisk {
    public enum Kind: String, CaseIterable, Sendable {
        case tmpfs
        /// Has a journal and is stored in a file.
        case ext4
    }

    private let path: String
    private let image: String
    private var foreign: String { path + "/foreign-file" }

    /// Throws if this process may not mount it.
    public init(_ kind: Kind = .ext4, megabytes: Int, at folder: URL) throws {
        path = folder.path
        image = path + ".image"
        switch kind {
        case .tmpfs: try mustRun("mount -t tmpfs -o size=\(megabytes)m skein-test \(path)")
        case .ext4:
            try mustRun(
                "truncate -s \(megabytes)M \(image) && mkfs.ext4 -q -F -m 0 \(image)"
                    + " && mount -o loop \(image) \(path) && rmdir \(path)/lost+found")
        }
    }

    deinit {
        thaw()
        _ = try? shell("umount -l \(path); rm -f \(image)")
    }

    /// Fills the remaining space with an unrelated file.
    public func fill() throws {
        let descriptor = open(foreign, O_WRONLY | O_CREAT | O_APPEND, 0o600)
        guard descriptor >= 0 else {
            throw CommandFailed(command: "create \(foreign)", output: "errno \(errno)")
        }
        defer { close(descriptor) }
        for size in [1 << 20, 1 << 16, 1 << 12, 1 << 9, 1] {
            let bytes = [UInt8](repeating: 7, count: size)
            while write(descriptor, bytes, size) == size {}
        }
        fsync(descriptor)
    }

    public func free() { unlink(foreign) }

    /// From now on every write and sync hangs, as on a disk that does not respond. Only for ext4.
    public func freeze() throws { try mustRun("fsfreeze -f \(path)") }

    /// Ends `freeze`. Harmless if nothing hangs.
    public func thaw() { _ = try? shell("fsfreeze -u \(path)") }

    public var freeBytes: Int {
        var status = statvfs()
        statvfs(path, &status)
        return Int(status.f_bavail) * Int(status.f_frsize)
    }
}
