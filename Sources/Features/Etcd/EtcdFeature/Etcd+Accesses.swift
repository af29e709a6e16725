public import Commands
public import RESP
public import Tenants

extension Etcd {
    /// A permission that a command needs.
    public struct Access: Equatable, Sendable {
        /// Nil if any key of the tenant will do. With neither `reads` nor `writes`, so will either right.
        public let range: KeyRange?
        public var reads = false
        public var writes = false
    }

    /// What a command of a tenant needs, whichever branches it takes. It is never empty. Nil if the command is
    /// malformed, and so will fail.
    public static func accesses(of request: Request, _ spec: CommandSpec) -> [Access]? {
        guard let parsed = try? EtcdRequest(request) else { return nil }
        var writingScope: [Access] { parsed.scope.map { Access(range: $0, writes: true) } }
        var needed: [Access] = []
        switch parsed.action {
        case .query(.read(let transaction, _)), .change(.write(let transaction)):
            var namesLease = false
            transaction.forEach {
                needed.append(Access(range: $0.range, reads: true))
            } operation: {
                switch $0 {
                case .read(let read): needed.append(Access(range: read.range, reads: true))
                case .delete(let range, let wantsPrevious):
                    needed.append(Access(range: range, reads: wantsPrevious, writes: true))
                case .put(let put):
                    needed.append(
                        Access(
                            range: KeyRange(key: put.key), reads: put.wantsPrevious, writes: true))
                    if put.lease ?? 0 != 0 { namesLease = true }
                case .nested: break
                }
            }
            if namesLease { needed += writingScope }
        case .query(.events), .query(.timeToLive(_, withKeys: true)):
            needed = parsed.scope.map { Access(range: $0, reads: true) }
        case .change(.renew), .change(.revoke): needed = writingScope
        case .query(.status), .query(.timeToLive), .change(.grant): break
        case .query(.leases), .query(.hash): needed = [Access(range: .all, reads: true)]
        case .change: needed = [Access(range: .all, writes: true)]
        }
        return needed.isEmpty ? [Access(range: nil, writes: spec.isWrite)] : needed
    }
}
