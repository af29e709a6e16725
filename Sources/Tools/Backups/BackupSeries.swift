import Administration

/// The backups in a directory, each compared with those before it.
///
/// A backup that is taken after a FLUSHALL, or of a cluster that has lost its directories, is intact but worthless. So one that
/// is drastically smaller than the *baseline* is suspect. The baseline is the newest earlier backup that is not suspect itself,
/// so that repeating the backup does not clear the suspicion. Only an operator does (`BackupManifest.acceptsShrinkage`).
/// Without a baseline an empty backup is suspect, unless it is named by itself.
public struct BackupSeries {
    public struct Entry {
        public let path: String
        public let manifest: Result<BackupManifest, BackupProblem>
        /// Set if the backup is suspect: a sentence that compares it with its baseline.
        public fileprivate(set) var shrinkage: String?

        fileprivate init(_ path: String) {
            self.path = path
            do { manifest = .success(try BackupCheck.readManifest(path)) } catch {
                manifest = .failure(error)
            }
        }

        /// Larger for a backup that was taken later, even if the clock went backwards.
        var order: Int64 { (try? manifest.get())?.order ?? BackupFolder.time(of: path) ?? 0 }

        /// Whether it may replace older backups.
        var isTrusted: Bool { shrinkage == nil && (try? manifest.get()) != nil }

        /// What an operator should know before relying on it.
        public var warning: String? {
            shrinkage ?? ((try? manifest.get())?.keys == 0 ? "\(path) has no keys" : nil)
        }
    }

    /// Newest first.
    public private(set) var entries: [Entry] = []

    /// - Parameter path: a directory of backups, or one backup.
    public init(_ path: String) throws(BackupProblem) {
        entries = try BackupFolder.backups(in: path).map(Entry.init).sorted {
            ($0.order, $0.path) > ($1.order, $1.path)
        }
        var baseline: (path: String, manifest: BackupManifest)?
        for (at, entry) in entries.enumerated().reversed() {
            guard let manifest = try? entry.manifest.get() else { continue }
            if let old = baseline, let sizes = manifest.shrinkage(from: old.manifest) {
                entries[at].shrinkage =
                    "\(entry.path) has \(sizes.new), but \(old.path) has \(sizes.old)"
            } else if baseline == nil, manifest.keys == 0, !manifest.acceptsShrinkage,
                entry.path != path
            {
                entries[at].shrinkage = "\(entry.path) has no keys"
            } else {
                baseline = (entry.path, manifest)
            }
        }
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
            return (plural(keys, "key"), "\(old.keys)")
        }
        guard fileBytes < old.fileBytes / 10, old.fileBytes - fileBytes >= Self.lostBytesMin else {
            return nil
        }
        return ("\(fileBytes) bytes", "\(old.fileBytes)")
    }
}
