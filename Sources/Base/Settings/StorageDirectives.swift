/// `storage-engine`: where values go that do not fit into memory.
public enum StorageEngine: String, CaseIterable, Sendable {
    /// Nowhere: all data is in memory.
    case memory
    case rocksdb, sqlite
}

/// The directives of tiering.
public struct StorageDirectives: Equatable, Sendable {
    public var engine = StorageEngine.memory
    /// `storage-max-size`: bytes of cold values beyond which no more are spilled; 0 for no limit.
    public var maxBytes = 0
    /// `debug-spill-everything`: for tests, spill every value that a command has used right after it.
    public var spillsEverything = false
}
