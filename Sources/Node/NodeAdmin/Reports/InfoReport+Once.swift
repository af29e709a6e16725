@_spi(Admin) internal import Engine
internal import Groups
internal import NodeCore
internal import Replication
internal import Settings

/// INFO once: the client sessions of SKEIN.ONCE, summed over this node's replicas. Each replica
/// counts what it has applied since the process started.
extension InfoReport {
    static func once(_ engine: borrowing Engine) -> [String] {
        var (sessions, bytes) = (0, 0)
        var (evicted, expired, repeated, refused): (Int64, Int64, Int64, Int64) = (0, 0, 0, 0)
        for group in engine.groups.replicas.ids {
            sessions += engine.groups.replicas[group].state.sessions.count
            bytes += engine.groups.replicas[group].state.sessions.byteCount
            evicted += engine.groups.replicas[group].state.sessions.evicted
            expired += engine.groups.replicas[group].state.sessions.expired
            repeated += engine.groups.replicas[group].state.sessions.repeated
            refused += engine.groups.replicas[group].state.sessions.refused
        }
        return [
            "once_sessions:\(sessions)", "once_bytes:\(bytes)",
            "once_max_size:\(engine.context.configuration.onceMaxSize)",
            "once_evicted_sessions:\(evicted)", "once_expired_sessions:\(expired)",
            "once_repeated_requests:\(repeated)", "once_refused_requests:\(refused)",
        ]
    }
}
