internal import Archiver
internal import Glibc
internal import Synchronization
internal import ToolSupport
internal import UV

/// Tells the node every second that its follower works, however long a replay takes. Without that, the node replaces it, on
/// another machine if there is one.
final class FollowerHeartbeat: Sendable {
    let storage = StorageWatch()
    /// When the follower gives up on this machine, in milliseconds of the monotonic clock.
    private let deadline = Mutex(Int64.max)

    /// Throws if it cannot start its thread.
    init(_ member: Member) throws {
        try Thread(name: "pulse") { [self] in
            var node: NodeConnection?
            while true {
                if !storage.isHung, SystemRuntime().now < deadline.withLock({ $0 }) {
                    node = node ?? (try? member.connect())
                    if (try? node?.call(["SKEIN.STANDBY", "ALIVE"])) == nil { node = nil }
                }
                sleep(1)
            }
        }.detach()
    }

    /// The archive cannot be read from here. A follower that has replayed it waits five minutes for the storage to return.
    func noteFailure(hasReplayed: Bool) {
        deadline.withLock { $0 = min($0, SystemRuntime().now + (hasReplayed ? 300_000 : 0)) }
    }

    func noteSuccess() { deadline.withLock { $0 = .max } }
}
