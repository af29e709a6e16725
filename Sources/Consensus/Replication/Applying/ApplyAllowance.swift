/// How much one turn may still apply, all groups of the node together. While a node applies, it
/// serves no client.
///
/// The groups take turns at going first, so that a busy one does not use up what the others need.
public struct ApplyAllowance {
    /// Fragments of large commands are copied, not executed, so this many of their bytes count as
    /// one.
    static let fragmentDivisor = 8
    /// On a follower that is catching up, this many bytes count as one. It must apply faster than it receives: once its
    /// log is complete it may become the leader, and clients would then wait for its backlog.
    static let catchUpDivisor = 3

    /// The group that applies first in this turn.
    public private(set) var first = 0
    /// Bytes of payload that may still be applied; for fragments only a fraction counts.
    private var left: Int
    private let most: Int
    private var hasApplied = false
    private var hasAppliedFetched = false
    /// Input bytes that have not increased the allowance yet.
    private var input = 0

    public init(bytesPerTurn: Int) {
        most = bytesPerTurn
        left = bytesPerTurn
    }

    /// The turn received `bytes` from clients and peers. Each `applyInputStep` of them adds another
    /// `bytesPerTurn` to the allowance. Otherwise a node that has much input to read and to refuse
    /// would hardly apply anything.
    public mutating func noteInput(_ bytes: Int) {
        input += bytes
        left += input / ReplicationLimits.applyInputStep * most
        input %= ReplicationLimits.applyInputStep
    }

    /// Takes an entry that counts as `bytes` out of the allowance. False when it must wait for the
    /// next turn. The first entry of a turn never waits.
    mutating func take(_ bytes: Int) -> Bool {
        guard bytes <= left || !hasApplied else { return false }
        left -= bytes
        hasApplied = true
        return true
    }

    /// Charges the `CommandContext.writeWork` of an entry that has been applied, so that small but slow commands end the turn, too.
    mutating func spend(_ work: Int) { left -= work }

    /// Whether a slice of the entries that were read back from disk may be applied. A turn has one, besides its bytes.
    mutating func takeFetchedSlice() -> Bool { !exchange(&hasAppliedFetched, with: true) }

    /// Begins a new turn, in a node with `groups` groups.
    public mutating func renew(groups: Int) {
        left = most
        (hasApplied, hasAppliedFetched) = (false, false)
        input = 0
        first = first + 1 < groups ? first + 1 : 0
    }
}
