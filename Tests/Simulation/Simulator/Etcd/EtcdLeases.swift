internal import Bytes

/// What the replies prove about a tenant's leases, and so when each may have ended.
struct EtcdLeases {
    /// How far the cluster's clock can be trusted in a run.
    struct Clock {
        /// How much too early a lease may end in true time, besides the 5 % by which simulated clocks may be fast.
        var tolerance = Interval(nanoseconds: 0)
        /// When the clock was restarted from wall clocks, which may be wrong by any amount.
        var starts: [Moment] = []
    }

    private struct Lease {
        let seconds: Int64
        /// When the last successful renewal or the grant was sent.
        var renewed: Moment
        /// When the last call that found it was sent, and the highest revision at which one did.
        var found: Moment
        var foundRevision: Int64
        /// When the first revocation was sent that may have been executed.
        var revoked = Moment.never
    }

    private var leases: [Int64: Lease] = [:]
    private let clock: Clock

    init(clock: Clock) { self.clock = clock }

    func seconds(of id: Int64) -> Int64? { leases[id]?.seconds }

    mutating func granted(_ id: Int64, seconds: Int64, by call: EtcdCall) {
        leases[id] = Lease(
            seconds: seconds, renewed: call.invoked, found: call.invoked, foundRevision: 0)
    }

    /// Notes that a lease existed. Calls must be passed in the order of their invocation.
    mutating func found(_ id: Int64, by call: EtcdCall, at revision: Int64, renewing: Bool = false)
        throws(EtcdAnomaly)
    {
        guard var lease = leases[id] else {
            throw EtcdAnomaly(.lease, "lease \(id) was never granted", call)
        }
        lease.found = call.invoked
        lease.foundRevision = max(lease.foundRevision, revision)
        if renewing { lease.renewed = call.invoked }
        leases[id] = lease
    }

    mutating func mayBeRevoked(_ id: Int64, by call: EtcdCall) {
        if leases[id]?.revoked == .never { leases[id]?.revoked = call.invoked }
    }

    /// Whether a lease may have ended by a moment, while the tenant was at a revision or an earlier one.
    func mayHaveEnded(_ id: Int64, by moment: Moment, at revision: Int64) -> Bool {
        guard let lease = leases[id] else { return true }
        guard lease.found <= moment, lease.foundRevision <= revision else { return false }
        return lease.revoked <= moment
            || lease.renewed + .milliseconds(950 * lease.seconds) <= moment + clock.tolerance
            || clock.starts.contains { lease.renewed <= $0 && $0 <= moment }
    }

    func isRevoked(_ id: Int64, by moment: Moment) -> Bool {
        leases[id]?.revoked ?? .never <= moment
    }
}
