internal import Bytes
internal import Store

/// What a standby lacks: the keys that a replay has changed, in all groups and through splits and merges.
///
/// Unlike the records of a `DirtyKeyJournal`, it names each key once, and forgets nothing until it is told to.
public final class ChangedKeys {
    /// The changes of one database.
    public enum Changes: Equatable {
        case keys(Set<[UInt8]>)
        /// Some group has flushed it, so most old keys are gone or about to go.
        case flushed
        /// Any key may have changed.
        case unknown
    }

    private struct Database {
        var keys: Set<[UInt8]> = []
        var bytes = 0
        /// While it is set, no keys are collected.
        var whole: Changes?
    }

    /// The memory that a name takes besides its bytes.
    private static let overheadBytes = 64

    private let bytesMax: Int
    private var databases = [Database](repeating: Database(), count: Keyspace.databaseCount)

    /// - Parameter bytesMax: the memory for the names of one database. Beyond it, the changes are `unknown`.
    public init(bytesMax: Int = 512 << 20) { self.bytesMax = bytesMax }

    public subscript(database: Int) -> Changes {
        databases[database].whole ?? .keys(databases[database].keys)
    }

    /// Forgets the changes of a database, once they are copied.
    public func clear(_ database: Int) { databases[database] = Database() }

    /// Notes a change that may concern any key of a database, or of all databases for nil.
    public func addAll(in database: Int?, isFlush: Bool = false) {
        for number in databases.indices where number == database ?? number {
            databases[number] = Database(whole: isFlush ? .flushed : .unknown)
        }
    }

    func add(_ key: Span<UInt8>, in database: Int) {
        guard case .none = databases[database].whole,
            databases[database].keys.insert(key.copied).inserted
        else { return }
        databases[database].bytes += key.count + Self.overheadBytes
        if databases[database].bytes > bytesMax { addAll(in: database) }
    }
}
