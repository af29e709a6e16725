internal import Bytes

/// The changes within one key's value since a reader opened the log. With it an export copies a large value in pieces while
/// the value changes, and afterwards sends only what has changed.
///
/// Logs are no replicated state. One may be closed at any time, and its reader must then start over: when the key is removed or
/// gets another value, when the logs take too much memory, and when nobody reads it.
///
/// Invariant: while a log is open, it has every change of the value that is not speculative. So each function that changes a
/// value in place calls `record` or closes the logs.
///
/// Rejected: a frozen copy of the value, which would double its memory if it were rewritten meanwhile. The cost is that a new
/// leader sends each large value again.
public final class EditLog {
    fileprivate let id: UInt64
    let keepsOldValues: Bool
    /// The edits that the reader has not acknowledged.
    public fileprivate(set) var edits: [ValueEdit] = []
    fileprivate var sizes: [Int] = []
    /// The number of edits that it has acknowledged.
    fileprivate var acknowledged = 0
    fileprivate var bytes = 0
    /// How many of `edits` it has been given. It acknowledges them only with its next request, however late that comes.
    fileprivate var seen = 0
    fileprivate var isUnread = false

    fileprivate init(id: UInt64, keepsOldValues: Bool) {
        self.id = id
        self.keepsOldValues = keepsOldValues
    }
}

/// The open logs of a keyspace. An empty log takes a small fraction of its value's memory, so only edits count for the limit.
final class EditLogs {
    /// The keyed hash stands for the name.
    fileprivate struct Key: Hashable {
        let database: Int
        let hash: UInt64

        init(_ site: Keyspace.Site) {
            database = site.database
            hash = site.hash
        }
    }

    static let bytesMax = 16 << 20
    /// A reader that has gone leaves its empty logs behind; later ones displace them.
    fileprivate static let logsPerKeyMax = 8
    /// Edits that nobody has looked at for between one and two such periods of log time close their log.
    fileprivate static let sweepMilliseconds: Int64 = 30_000
    private static let editOverheadBytes = 128
    /// The longest range of a string in one edit, so that readers can go in steps.
    fileprivate static let rangeBytesMax = 128 << 10

    fileprivate var logs: [Key: [EditLog]] = [:]
    fileprivate var bytes = 0
    fileprivate var sweptAt: Int64 = 0

    /// - Parameters:
    ///   - size: the bytes that the edit would copy.
    ///   - edit: called once for each log of the key.
    func record(at site: Keyspace.Site, size: (EditLog) -> Int, _ edit: (EditLog) -> ValueEdit) {
        guard let open = logs[Key(site)] else { return }
        for log in open {
            let size = size(log) + Self.editOverheadBytes
            guard size <= Self.bytesMax else {
                close(Key(site)) { $0 === log }
                continue
            }
            log.edits.append(edit(log))
            log.sizes.append(size)
            log.bytes += size
            bytes += size
        }
        guard bytes > Self.bytesMax else { return }
        for log in logs.values.joined() where !log.keepsOldValues { discard(log.seen, of: log) }
        guard bytes > Self.bytesMax / 2 else { return }
        let largest = logs.values.joined().reduce(0) { max($0, $1.bytes) }
        closeAll { $0.bytes > largest / 2 }
    }

    /// Removes a log's first edits.
    fileprivate func discard(_ count: Int, of log: EditLog) {
        guard count > 0 else { return }
        let freed = log.sizes.prefix(count).reduce(0, +)
        (log.edits, log.sizes) = (Array(log.edits[count...]), Array(log.sizes[count...]))
        log.acknowledged += count
        log.seen = max(0, log.seen - count)
        log.bytes -= freed
        bytes -= freed
    }

    func has(_ site: Keyspace.Site) -> Bool { logs[Key(site)] != nil }

    fileprivate func close(_ key: Key, where isClosed: (EditLog) -> Bool) {
        guard var open = logs[key] else { return }
        open.removeAll {
            guard isClosed($0) else { return false }
            bytes -= $0.bytes
            return true
        }
        logs[key] = open.isEmpty ? nil : open
    }

    fileprivate func closeAll(where isClosed: (EditLog) -> Bool) {
        for key in Array(logs.keys) { close(key, where: isClosed) }
    }
}

extension KeyspaceCore {
    /// The logs, if there are any and a change made now will last.
    @inline(__always)
    var editLogs: EditLogs? {
        guard state.editLogs != nil, !state.speculation.isActive else { return nil }
        return state.editLogs
    }

    /// For a change that no `ValueEdit` describes.
    @inline(__always)
    func closeEditLogs(at site: Keyspace.Site) {
        editLogs?.close(EditLogs.Key(site)) { _ in true }
    }

    func closeEditLogs() { if editLogs != nil { state.editLogs = nil } }
}

extension CollectionPlace {
    /// Whether changes must be recorded. A value that was created by the current command has no log.
    @inline(__always)
    public var hasEditLog: Bool {
        guard let home, let logs = home.core.editLogs else { return false }
        return logs.has(home.site)
    }

    /// Call this only if `hasEditLog`.
    @inline(never)
    func record(size: Int = 0, _ edit: () -> ValueEdit) {
        guard let home else { return }
        home.core.editLogs?.record(at: home.site, size: { _ in size }, { _ in edit() })
    }

    /// Records the state of a member before it changes. Call this only if `hasEditLog`.
    @inline(never)
    func record(member: Span<UInt8>, oldBytes: Int = 0, old: () -> MemberState?) {
        guard let home else { return }
        home.core.editLogs?.record(
            at: home.site, size: { member.count + ($0.keepsOldValues ? oldBytes : 0) },
            { .member(member.copied, old: $0.keepsOldValues ? old() : nil) })
    }

    /// For a change that no `ValueEdit` describes.
    public func closeEditLogs() { if let home { home.core.closeEditLogs(at: home.site) } }
}

extension Keyspace {
    /// Opens a log of a key's changes.
    ///
    /// - Parameter id: a random number, so that the reader can tell the log from any other on any replica.
    public func openEditLog(_ id: UInt64, of handle: KeyHandle, keepingOldValues: Bool = false) {
        invariant(!isSpeculating, "an edit log begins at a state that will be rolled back")
        let all = core.state.editLogs ?? EditLogs()
        let key = EditLogs.Key(handle.site)
        core.state.editLogs = all
        let open = all.logs[key] ?? []
        let displaced = open.count < EditLogs.logsPerKeyMax ? id : open[0].id
        all.close(key) { $0.id == id || $0.id == displaced }
        all.logs[key, default: []].append(EditLog(id: id, keepsOldValues: keepingOldValues))
    }

    /// A log, without its first `acknowledged` edits since it was opened. Nil if it is closed.
    public func editLog(_ id: UInt64, of handle: KeyHandle, acknowledged: Int) -> EditLog? {
        guard let all = core.state.editLogs,
            let log = all.logs[EditLogs.Key(handle.site)]?.first(where: { $0.id == id }),
            (log.acknowledged...log.acknowledged + log.edits.count).contains(acknowledged)
        else { return nil }
        all.discard(acknowledged - log.acknowledged, of: log)
        log.seen = log.edits.count
        log.isUnread = false
        return log
    }

    /// Closes a log, if it is open.
    public func closeEditLog(_ id: UInt64, of handle: KeyHandle) {
        core.state.editLogs?.close(EditLogs.Key(handle.site)) { $0.id == id }
    }

    /// Closes the logs of all keys.
    public func closeEditLogs() { core.closeEditLogs() }

    /// Closes the logs whose readers have gone. Call this as log time passes.
    @inline(__always)
    public func sweepEditLogs() { if let all = core.editLogs { sweep(all) } }

    private func sweep(_ all: EditLogs) {
        guard logTime - all.sweptAt >= EditLogs.sweepMilliseconds else { return }
        all.sweptAt = logTime
        if all.bytes > 0 {
            all.closeAll { exchange(&$0.isUnread, with: $0.edits.count > $0.seen) }
        }
        if all.logs.isEmpty { core.state.editLogs = nil }
    }

    /// Call this before a string's bytes are written, or it is extended with zeros up to the end of `range`.
    @inline(never)
    func record(writing range: Range<Int>, of handle: KeyHandle) {
        guard let all = core.editLogs, all.has(handle.site) else { return }
        for start in stride(
            from: range.lowerBound, to: range.upperBound, by: EditLogs.rangeBytesMax)
        {
            let part = start..<min(range.upperBound, start + EditLogs.rangeBytesMax)
            all.record(at: handle.site, size: { $0.keepsOldValues ? part.count : 0 }) { log in
                guard log.keepsOldValues else { return .bytes(part, old: []) }
                let old = withBytes(of: handle) {
                    $0.extracting(part.clamped(to: $0.indices)).copied
                }
                return .bytes(part, old: old)
            }
        }
    }
}
