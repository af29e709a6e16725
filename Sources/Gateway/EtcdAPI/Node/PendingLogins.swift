internal import GatewayCore
internal import RPC

/// Limits a tenant's pending authentication attempts. Each holds a connection.
final class PendingLogins {
    private var counts: [IPAddress: Int] = [:]
    private let total: SharedLimit.Share

    init(within limit: SharedLimit) { total = SharedLimit.Share(of: limit) }

    func begin(from address: IPAddress) throws {
        guard counts[address, default: 0] < Limits.loginsPerAddressMax, total.hasCapacity()
        else { throw Status.overloaded }
        counts[address, default: 0] += 1
        total.used += 1
    }

    func end(from address: IPAddress) {
        counts[address] = counts[address].flatMap { $0 > 1 ? $0 - 1 : nil }
        total.used -= 1
    }
}
