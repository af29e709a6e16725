/// The backups in a directory, each compared with those before it.
///
/// A backup that is taken after a FLUSHALL, or of a cluster that has lost its directories, is intact but worthless. So one that
/// is drastically smaller than the *baseline* is suspect. The baseline is the newest earlier backup that is not suspect itself,
/// so that repeating the backup does not clear the suspicion. Only an operator does (`BackupManifest.acceptsShrinkage`).
public struct BackupSeries {
    public struct Entry {
        public let path: String
        public let manifest: Result<BackupManifest, BackupProblem>
        /// Set if the backup is suspect: a sentence that compares it with its baseline.
        public let shrinkage: String?

        /// Whether it may replace older backups.
        var isTrusted: Bool { shrinkage == nil && (try? manifest.get()) != nil }

        /// What an operator should know before relying on it.
        public var warning: String? {
            shrinkage ?? ((try? manifest.get())?.keys == 0 ? "\(path) has no keys" : nil)
        }
    }

    /// Newest first.
    public private(set) var entries: [Entry] = []

    /// - Parameters:
    ///   - path: a directory of backups, or one backup.
    ///   - newest: the backup that was just taken. It counts as the newest even if the clock went backwards.
    public init(_ path: String, newest: String? = nil) throws(BackupProblem) {
        let paths = try BackupFolder.backups(in: path)
        var baseline: (path: String, manifest: BackupManifest)?
        for path in (paths.filter { $0 == newest } + paths.filter { $0 != newest }).reversed() {
            let manifest: BackupManifest
            do { manifest = try BackupCheck.readManifest(path) } catch {
                entries.append(Entry(path: path, manifest: .failure(error), shrinkage: nil))
                continue
            }
            let shrinkage = baseline.flatMap { old in
                manifest.shrinkage(from: old.manifest).map {
                    "\(path) has \($0.new), but \(old.path) has \($0.old)"
                }
            }
            if shrinkage == nil { baseline = (path, manifest) }
            entries.append(Entry(path: path, manifest: .success(manifest), shrinkage: shrinkage))
        }
        entries.reverse()
    }

    /// The backups that are neither among the newest `count`, nor among the newest `count` that are trusted.
    func surplus(keeping count: Int) -> [String] {
        let kept = Set(entries.filter(\.isTrusted).prefix(count).map(\.path))
        return entries.dropFirst(count).map(\.path).filter { !kept.contains($0) }
    }
}

extension BackupManifest {
    /// Smaller losses are the everyday changes of a nearly empty store.
    private static let lostKeysMin = 10, lostBytesMin = 1 << 20

    /// Both sizes, if this backup has no keys, less than half of the other's keys, or less than a tenth of its bytes.
    fileprivate func shrinkage(from old: BackupManifest) -> (new: String, old: String)? {
        guard !acceptsShrinkage else { return nil }
        if keys == 0 && old.keys > 0 || keys < old.keys / 2 && old.keys - keys >= Self.lostKeysMin {
            return ("\(keys) keys", "\(old.keys)")
        }
        guard fileBytes < old.fileBytes / 10, old.fileBytes - fileBytes >= Self.lostBytesMin else {
            return nil
        }
        return ("\(fileBytes) bytes", "\(old.fileBytes)")
    }
}
