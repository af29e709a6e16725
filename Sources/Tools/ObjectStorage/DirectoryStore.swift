internal import Glibc
internal import Synchronization

/// Objects as the files below a directory, which several machines may share.
///
/// A file is written and synced in `.incoming`, and then gets its name: by a rename, or by a hard link, which fails if the name
/// is taken, also on NFS.
///
/// Only a store's first write creates the root and `.incoming`. So if the volume is unmounted later, writes fail instead of
/// going to the disk below it.
final class DirectoryStore: ObjectStore {
    /// After so long, a file in `.incoming` counts as left by a killed writer. If that is wrong, its write merely fails.
    private static let abandonedSeconds = 3600

    private let root: String
    private let isPrepared = Atomic(false)

    init(root: String) { self.root = root }

    var url: String { "file://" + root }
    private var incoming: String { root + "/.incoming" }

    // MARK: Reading

    func get(_ name: String) throws(ObjectStoreError) -> [UInt8]? {
        let path = "\(root)/\(name)"
        let file = open(path, O_RDONLY | O_CLOEXEC)
        if file < 0, errno == ENOENT { return nil }
        guard file >= 0 else { throw ObjectStoreError(errno, "open", path) }
        defer { close(file) }
        var status = stat()
        guard fstat(file, &status) == 0 else { throw ObjectStoreError(errno, "examine", path) }
        guard status.st_size <= ObjectStores.objectBytesMax else {
            throw ObjectStoreError(EFBIG, "read", path)
        }
        return try Descriptor(number: file, name: path).read(count: status.st_size)
    }

    func list(_ prefix: String, after: String?) throws(ObjectStoreError) -> [ObjectInfo] {
        let after = after ?? ""
        var objects: [ObjectInfo] = []
        var folders = [prefix.lastIndex(of: "/").map { String(prefix[...$0]) } ?? ""]
        while let folder = folders.popLast() {
            for entry in try entries(of: "\(root)/\(folder)") {
                let name = folder + entry
                // The names in a folder sort below its own name and "0", the character after the slash.
                guard name + "0" > after, name.hasPrefix(prefix), ObjectName.isValid(name),
                    let status = try status(of: "\(root)/\(name)")
                else { continue }
                if status.st_mode & S_IFMT == S_IFDIR { folders.append(name + "/") }
                guard status.st_mode & S_IFMT == S_IFREG, name > after else { continue }
                guard objects.count < ObjectStores.listedObjectsMax else {
                    throw ObjectStoreError("\(url) has too many objects to list")
                }
                let time = status.st_mtim.tv_sec &* 1000 &+ status.st_mtim.tv_nsec / 1_000_000
                objects.append(
                    ObjectInfo(name: name, size: status.st_size, modifiedMilliseconds: Int64(time)))
            }
        }
        return objects.sorted { $0.name < $1.name }
    }

    /// Without hidden entries. A missing directory is empty.
    private func entries(of path: String) throws(ObjectStoreError) -> [String] {
        guard let directory = opendir(path) else {
            if errno == ENOENT { return [] }
            throw ObjectStoreError(errno, "list", path)
        }
        defer { closedir(directory) }
        var names: [String] = []
        while true {
            errno = 0
            guard let entry = readdir(directory) else { break }
            let text = UnsafeRawPointer(entry) + MemoryLayout<dirent>.offset(of: \.d_name)!
            names.append(String(cString: text.assumingMemoryBound(to: CChar.self)))
        }
        guard errno == 0 else { throw ObjectStoreError(errno, "list", path) }
        return names.filter { !$0.hasPrefix(".") }
    }

    private func status(of path: String) throws(ObjectStoreError) -> stat? {
        var status = stat()
        if stat(path, &status) == 0 { return status }
        guard errno == ENOENT else { throw ObjectStoreError(errno, "examine", path) }
        return nil
    }

    // MARK: Writing

    func put(_ name: String, _ bytes: [UInt8]) throws(ObjectStoreError) {
        _ = try publish(name, bytes, replaces: true)
    }

    func create(_ name: String, _ bytes: [UInt8]) throws(ObjectStoreError) -> Bool {
        try publish(name, bytes, replaces: false)
    }

    func delete(_ name: String) throws(ObjectStoreError) {
        let path = "\(root)/\(name)"
        guard unlink(path) == 0 || errno == ENOENT else {
            throw ObjectStoreError(errno, "delete", path)
        }
        // Empty folders must not pile up. Those at the top are few, and always in use.
        for folder in folders(to: name, from: root).dropFirst(2).reversed() { rmdir(folder) }
    }

    private func publish(_ name: String, _ bytes: [UInt8], replaces: Bool) throws(ObjectStoreError)
        -> Bool
    {
        try prepare()
        let temporary = "\(incoming)/\(ObjectName.random())"
        defer { unlink(temporary) }
        try write(bytes, to: temporary)

        let path = "\(root)/\(name)"
        let folders = folders(to: name, from: root)
        func assignName() -> Int32 {
            (replaces ? rename(temporary, path) : link(temporary, path)) == 0 ? 0 : errno
        }
        var code = assignName()
        // A deletion may remove the new folder while it is still empty.
        for _ in 0..<3 where code == ENOENT {
            try make(folders)
            code = assignName()
        }
        if code == EEXIST, !replaces {
            // NFS also reports this when it has repeated a request that succeeded.
            guard try status(of: temporary)?.st_nlink == 2 else { return false }
        } else if code != 0 {
            throw ObjectStoreError(code, "create", path)
        }
        try sync(folders[folders.count - 1])
        return true
    }

    private func prepare() throws(ObjectStoreError) {
        guard !isPrepared.load(ordering: .acquiring) else { return }
        try make(folders(to: incoming + "/_", from: "/"))
        for name in try entries(of: incoming) {
            let path = "\(incoming)/\(name)"
            guard let status = try status(of: path) else { continue }
            if status.st_mtim.tv_sec < time(nil) - Self.abandonedSeconds { unlink(path) }
        }
        isPrepared.store(true, ordering: .releasing)
    }

    private func write(_ bytes: [UInt8], to path: String) throws(ObjectStoreError) {
        let file = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        // Messages leave out the random name, so that a lasting fault always reads the same.
        guard file >= 0 else { throw ObjectStoreError(errno, "write to", incoming) }
        defer { close(file) }
        // After a command under sudo, the directory's owner must still be able to read everything.
        if geteuid() == 0, let owner = try status(of: incoming), owner.st_uid != 0 {
            fchown(file, owner.st_uid, owner.st_gid)
        }
        try Descriptor(number: file, name: incoming).write(bytes)
        guard fsync(file) == 0 else { throw ObjectStoreError(errno, "sync a file in", incoming) }
    }

    /// The paths from `top` down to the folder that holds `name`.
    private func folders(to name: String, from top: String) -> [String] {
        name.split(separator: "/").dropLast().reduce(into: [top]) { paths, segment in
            let parent = paths[paths.count - 1]
            paths.append(parent.hasSuffix("/") ? "\(parent)\(segment)" : "\(parent)/\(segment)")
        }
    }

    /// Creates the missing folders of a chain, except for its first.
    private func make(_ folders: [String]) throws(ObjectStoreError) {
        for (parent, folder) in zip(folders, folders.dropFirst()) {
            guard try status(of: folder) == nil else { continue }
            guard mkdir(folder, 0o700) == 0 || errno == EEXIST else {
                throw ObjectStoreError(errno, "create", folder)
            }
            try sync(parent)
        }
    }

    private func sync(_ folder: String) throws(ObjectStoreError) {
        let file = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard file >= 0 else { throw ObjectStoreError(errno, "open", folder) }
        defer { close(file) }
        guard fsync(file) == 0 else { throw ObjectStoreError(errno, "sync", folder) }
    }
}
