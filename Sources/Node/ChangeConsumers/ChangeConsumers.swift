public import Bytes
internal import Commands
public import NodeCore
public import PubSub
internal import RDB
public import Routing

/// The consumers on this node that must learn which keys have changed: tracking clients, blocked watchers and Redis
/// replicas. They share one `ChangeFollower`, which runs only while there are any.
public struct ChangeConsumers {
    public var tracker: Tracker
    public var watchers = BlockedWatchers()
    /// They need no `ChangeFollower`.
    public var deferredReads = DeferredReads()
    public private(set) var exports: [Export] = []
    private var follower = ChangeFollower()

    /// - Parameter order: a secret key, because clients choose the names of keys.
    public init(order: SipHash) { tracker = Tracker(order: order) }

    /// Whether `endTurn` has anything to do.
    public var isActive: Bool {
        follower.isActive || tracker.isActive || !exports.isEmpty || !watchers.isEmpty
    }

    /// When the next turn is due.
    public var deadline: Instant {
        exports.reduce(min(follower.deadline, tracker.deadline, deferredReads.deadline)) {
            min($0, $1.deadline)
        }
    }

    /// Starts reading for a consumer that is about to begin. Returns whether it would begin without a gap.
    public mutating func prepare(now: Instant) -> Bool {
        follower.want(now: now)
        return follower.isEstablished
    }

    /// SYNC, or PSYNC if `isPartial`. Returns the error, if any.
    public mutating func beginExport(
        to session: SessionID, at address: String, _ options: Export.Options, isPartial: Bool,
        _ context: inout NodeContext
    ) -> String? {
        // Such a client would save the empty file, and never notice.
        guard options.takesMark || isPartial && !options.wantsFileOnly else {
            return "ERR Skein streams its RDB file, which needs REPLCONF capa eof"
        }
        guard exports.count < EngineLimits.exportsMax else {
            return "ERR Too many replicas follow this node"
        }
        let export = Export(to: session, at: address, options, isPartial: isPartial, &context)
        export.freshAt = follower.establishedAt
        exports.append(export)
        context.log(.notice, "export-started addr=\(address) dialect=\(options.dialect.rawValue)")
        return nil
    }

    /// Call when the export's connection is closing or gone.
    public mutating func end(_ export: Export) { exports.removeAll { $0 === export } }

    /// Passes the turn's changes to all consumers, and queues the invalidations. Returns the watchers to wake, in no
    /// repeatable order. Call this when no reply is provisional any more, and then `Export.advance`.
    ///
    /// - Parameter connection: nil for a session that is gone.
    public mutating func endTurn(
        _ pushes: inout Pushes, _ router: inout Router, _ replicas: borrowing LocalReplicas,
        _ context: borrowing NodeContext, connection: (SessionID) -> TrackedConnection?
    ) -> [SessionID] {
        if tracker.isActive || !watchers.isEmpty || exports.contains(where: \.followsChanges) {
            follower.want(now: context.now.boot)
        }
        var changes = ChangeFollower.Changes()
        if follower.isActive { changes = follower.advance(&router, replicas, context) }
        for records in changes.records {
            do throws(DecodeError) {
                try DirtyKeyJournal.forEach(in: records.span) { key, database, writer in
                    if tracker.isActive { tracker.changed(key, by: writer) }
                    if !watchers.isEmpty { watchers.changed(key) }
                    for export in exports { export.changed(key, in: database) }
                }
            } catch { changes.hasGap = true }
        }
        tracker.endTurn(
            hasGap: changes.hasGap, freshAt: follower.freshAt, &pushes, context, connection)
        for export in exports {
            export.hasGap = changes.hasGap
            export.freshAt = follower.establishedAt
        }
        return watchers.endTurn(hasGap: changes.hasGap, now: context.now.boot)
    }
}
