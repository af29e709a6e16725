internal import Bytes
public import DataFiles
internal import Glibc

/// A directory of backups, one folder for each, named after its start time:
///
///     2026-12-18T01-00-00Z/    manifest  g0-...snap  g1-...snap
///     unfinished-.../          in progress or interrupted; the next backup removes it
///
/// A folder is renamed to its final name only after its contents are on disk. So every folder with
/// a backup's name is complete.
public final class BackupFolder {
    private static let unfinished = "unfinished-"

    public let path: String
    private let directory: DataDirectory

    /// Creates the directory if necessary, locks it against other backups, and removes what an
    /// interrupted backup left.
    public init(_ path: String) throws(BackupProblem) {
        self.path = path
        guard access("\(path)/\(DiskReserve.fileName)", F_OK) != 0 else {
            throw .failed("\(path) holds a node's data: choose another directory")
        }
        do throws(DataDirectoryError) { directory = try DataDirectory(path: path) } catch {
            if case .inUse(_, let process) = error {
                let holder = process.map { " (process \($0))" } ?? ""
                throw .failed("another backup to \(path) is in progress\(holder)")
            }
            throw .failed("\(path) cannot be used: \(error)")
        }
        do throws(FileError) { try directory.give(["LOCK"], toOwnerOf: directory) } catch {
            throw BackupProblem(error)
        }
        // What cannot be removed must not prevent a backup. `prune` reports it.
        try? removeUnfinished()
    }

    private func removeUnfinished() throws(FileError) {
        for name in try directory.names() where name.hasPrefix(Self.unfinished) {
            try Self.remove(directory.path(of: name))
        }
    }

    /// A new directory whose name begins with that of a file.
    public convenience init(temporaryBeside file: String) throws(BackupProblem) {
        var name = Array("\(file).backup-XXXXXX".utf8CString)
        guard mkdtemp(&name) != nil else {
            throw BackupProblem(currentError("create a folder beside", file))
        }
        try self.init(String(decoding: name.dropLast().map(UInt8.init(bitPattern:)), as: UTF8.self))
    }

    /// Removes a temporary directory with its backups, as far as possible.
    public func removeAll() {
        for backup in (try? Self.backups(in: path)) ?? [] { try? Self.remove(backup) }
        try? Self.remove(path)
    }

    /// - Parameter keys: nil for a backup that is not encrypted.
    public func begin(keys: KeyFile? = nil) throws(BackupProblem) -> BackupWriter {
        var began = SystemClock.wallMilliseconds() / 1000
        // A second backup within the same second waits for a name of its own.
        while directory.contains(Self.name(began)) {
            SystemClock.sleep(.milliseconds(200))
            began = SystemClock.wallMilliseconds() / 1000
        }
        let latest = try BackupSeries(path).entries.first?.order ?? 0
        let folder = directory.path(of: Self.unfinished + Self.name(began))
        guard mkdir(folder, 0o750) == 0 else { throw BackupProblem(currentError("create", folder)) }
        do {
            let backup = try DataDirectory(unlocked: folder, followingLinks: false)
            try backup.give(toOwnerOf: directory)
            try backup.unlock(with: keys)
            let writer = BackupWriter(backup, began: began)
            if latest >= began { writer.order = latest + 1 }
            return writer
        } catch { throw .failed("\(error)") }
    }

    /// Gives a finished backup its final name and returns its path.
    public func publish(_ writer: BackupWriter) throws(BackupProblem) -> String {
        let path = directory.path(of: Self.name(writer.began))
        do throws(FileError) {
            try writer.directory.give(toOwnerOf: directory)
            guard rename(writer.path, path) == 0 else { throw currentError("rename", writer.path) }
            try directory.sync()
        } catch { throw BackupProblem(error) }
        return path
    }

    /// Deletes an unfinished backup.
    public func discard(_ writer: BackupWriter) { try? Self.remove(writer.path) }

    /// Removes all but the newest `count` backups and returns the paths of the removed ones. A suspect backup never
    /// replaces one that is not (`BackupSeries`).
    public func prune(_ series: BackupSeries, keeping count: Int) throws(BackupProblem) -> [String]
    {
        let older = series.surplus(keeping: count)
        do throws(FileError) {
            for backup in older {
                // Rename first, so that a crash leaves no half-deleted folder with a backup's name.
                let doomed = directory.path(of: Self.unfinished + Self.lastPart(of: backup))
                guard rename(backup, doomed) == 0 else { throw currentError("rename", backup) }
                try directory.sync()
                try Self.remove(doomed)
            }
            try removeUnfinished()
        } catch { throw BackupProblem(error) }
        return older
    }

    /// The backups at `path`, by descending name: `path` is a backup itself or a directory of backups.
    public static func backups(in path: String) throws(BackupProblem) -> [String] {
        if access("\(path)/\(BackupManifest.fileName)", F_OK) == 0 { return [path] }
        do throws(FileError) {
            return try DataDirectory.names(in: path).filter(isName).sorted(by: >).map {
                "\(path)/\($0)"
            }
        } catch { throw .failed("\(error)") }
    }

    private static func name(_ seconds: Int64) -> String {
        UTCTime.format(seconds, "%Y-%m-%dT%H-%M-%SZ")
    }

    /// The time in a backup's name, in seconds since 1970.
    static func time(of path: String) -> Int64? {
        let name = lastPart(of: path)
        let text = name.prefix(11) + name.dropFirst(11).map { $0 == "-" ? ":" : $0 }
        return isName(name) ? UTCTime.milliseconds(String(text)).map { $0 / 1000 } : nil
    }

    private static func isName(_ name: String) -> Bool {
        let pattern = "0000-00-00T00-00-00Z"
        return name.utf8.count == pattern.utf8.count
            && zip(name.utf8, pattern.utf8).allSatisfy { character, wanted in
                wanted == UInt8(ascii: "0")
                    ? (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(character)
                    : character == wanted
            }
    }

    private static func lastPart(of path: String) -> String {
        path.split(separator: "/").last.map(String.init) ?? path
    }

    /// Removes a folder that holds only files.
    private static func remove(_ folder: String) throws(FileError) {
        guard let stream = opendir(folder) else { throw currentError("list", folder) }
        defer { closedir(stream) }
        while let entry = readdir(stream) {
            let name = withUnsafeBytes(of: &entry.pointee.d_name) { bytes in
                String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
            }
            guard name != ".", name != ".." else { continue }
            let file = "\(folder)/\(name)"
            guard unlink(file) == 0 || errno == ENOENT else { throw currentError("remove", file) }
        }
        guard rmdir(folder) == 0 else { throw currentError("remove", folder) }
    }
}
