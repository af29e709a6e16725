internal import Access
internal import Bytes
internal import Cluster
internal import NodeCore
public import Settings

/// This node's changes of the cluster's settings that are in progress. A change is a compare-and-set on the settings' version,
/// so the command behind it is computed again if another node's came first.
public struct SettingsChanges {
    /// How far the change of one client is.
    public enum Progress: Equatable {
        /// None is in progress: the command may compute one from the current settings.
        case mayBegin
        case pending
        /// Committed, and in force on the nodes that could be reached. With the number that was given to `change`.
        case done(Int)
        /// So many other changes came in between that its outcome cannot be told.
        case unknown
    }

    struct Pending {
        /// Nil for the first values from this node's files.
        let owner: SessionID?
        var change: ClusterSettings.Change
        /// The rest of a series that changes many users. Only its last change has an effect.
        var laterChanges: ArraySlice<ClusterSettings.Change>
        let result: Int
        var submitAt = Instant(nanoseconds: .min)
        /// Whether a leader may have received the last change.
        var wasSent = false
        var committedAt: Instant?
        /// When its owner last asked. A client that has gone stops asking.
        var askedAt: Instant

        /// Goes on to the next change of the series, if the current one has been applied.
        mutating func advance(in settings: ClusterSettings) {
            guard settings.tokens.contains(change.token), let next = laterChanges.popFirst() else {
                return
            }
            (change, submitAt) = (next, Instant(nanoseconds: .min))
        }
    }

    /// At most one of them is not committed: more would only conflict with each other.
    var pending: [Pending] = []
    /// The owners that wait to begin a change, oldest first, and when each last asked.
    var waiting: [(owner: SessionID?, askedAt: Instant)] = []
    /// The configuration as this node's files gave it.
    public var file: Configuration {
        didSet { fileUsers = (try? UserTable(file))?.encoded }
    }
    /// The users of `file`, encoded; nil if they are invalid. Parsing them at each change of the settings would take too long.
    private(set) var fileUsers: [UInt8]?
    /// `acl-reset`, until the users are replaced.
    var mustReset: Bool
    /// The version in force; nil before the first map.
    var version: UInt64?
    /// The stored directives of that version.
    var stored: [String: [UInt8]] = [:]
    /// When `version` last changed.
    var adoptedAt = Instant(nanoseconds: .min)
    /// Whether `file` may have values that the cluster lacks.
    var mayHaveFirstValues = true
    /// The directives whose value in `file` is not the cluster's.
    public internal(set) var differences: [String] = []
    /// When this node first had a link to a peer with settings no newer than its own.
    var comparedAt: Instant?
    var hasBeenCurrent = false

    init(file: Configuration) {
        self.file = file
        fileUsers = (try? UserTable(file))?.encoded
        mustReset = file.access.resets
    }

    /// Whether an owner may begin a change. Owners take turns, so that a stream of changes cannot delay a revocation.
    mutating func takeTurn(_ owner: SessionID?, isFree: Bool, now: Instant) -> Bool {
        waiting.removeAll { $0.owner != owner && $0.askedAt + .seconds(1) < now }
        let at = waiting.firstIndex { $0.owner == owner } ?? waiting.count
        let mayBegin = isFree && at == 0
        waiting.replaceSubrange(
            at..<min(at + 1, waiting.count), with: mayBegin ? [] : [(owner, now)])
        return mayBegin
    }
}
