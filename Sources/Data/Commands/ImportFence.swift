internal import RESP
internal import Store

/// Keeps an importer from writing once its import has ended, however long it was paused or partitioned.
///
/// Each import has an id, a fencing token. The current one is among the cluster's settings, and only grows: when an import
/// begins, and when it ends. Each group logs it (`EncodingLimits.importID`). An importer's commands carry their id into the
/// log, and replicas execute them only if it is the group's. So the view of the importer's node does not matter.
///
/// An importer takes a new id whenever it abandons a connection, because a frozen node executes what is in its socket when it
/// resumes. Rejected: a WATCH for every write, which would turn the whole import into cross-group transactions.
public enum ImportFence {
    public static let idMax: UInt32 = 1 << 30 - 1
    public static let endedError: StaticString =
        "NOIMPORT This import has ended, or another one has taken over"

    /// The error for an importer with this id; nil if it is the current one.
    public static func refusal(of id: UInt32, current: UInt32) -> String? {
        id == current
            ? nil : id < current ? "\(endedError)" : "TRYAGAIN This import is not known here yet"
    }
}

extension CommandContext {
    /// Whether the command comes from an importer that may not write here. If so, this writes the error reply.
    public mutating func refusesImporter() -> Bool {
        guard importID != 0,
            let error = ImportFence.refusal(of: importID, current: keyspace.limits.importID)
        else { return false }
        reply.error(text: error)
        return true
    }
}
