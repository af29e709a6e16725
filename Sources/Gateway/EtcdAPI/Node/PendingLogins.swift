internal import GatewayCore
internal import RPC

/// Limits the logins that the node has not yet decided. Each holds a connection.
final class PendingLogins {
    private var counts: [IPAddress: Int] = [:]
    private var total = 0

    func begin(from address: IPAddress) throws {
        guard counts[address, default: 0] < Limits.loginsPerAddressMax, total < Limits.loginsMax
        else { throw Status.overloaded }
        counts[address, default: 0] += 1
        total += 1
    }

    func end(from address: IPAddress) {
        counts[address] = counts[address].flatMap { $0 > 1 ? $0 - 1 : nil }
        total -= 1
    }
}
