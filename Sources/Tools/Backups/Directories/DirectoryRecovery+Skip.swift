public import DataFiles
internal import Recovery
internal import Snapshot
internal import WAL

extension DirectoryRecovery {
    /// Reads a stopped node's directory, to take one command out of its history (`CommandSkip`). An interrupted
    /// `carryOut` can be repeated.
    ///
    /// - Parameter command: `GROUP:INDEX:N`.
    /// - Throws: `DataDirectoryError` or `FileError` if the directory does not exist, is in use, or cannot be read.
    public convenience init(_ path: String, skipping command: String, keys: KeyFile? = nil) throws {
        let directory = try DataDirectory(existing: path, keys)
        var lines: [String] = []
        do {
            let skip = try CommandSkip(
                command, in: try Self.read(directory, mayRepair: false, &lines))
            guard !skip.isDone else {
                self.init(lines, .needless("nothing to do: this node already skips \(command)"))
                return
            }
            self.init(lines + skip.account, .ready(command)) {
                for snapshot in skip.staleSnapshots { try directory.remove(snapshot.fileName) }
                try directory.sync()
                try directory.appendToLog(skip.batch())
            }
        } catch let error as ClusterRecoveryError {
            self.init(lines, .unusable(error.description))
        } catch let error as WALError {
            self.init(lines, .unusable("\(error) Run 'skein check --repair' first"))
        }
    }
}
