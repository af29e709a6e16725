/// A limit that tenants share, so that none can exhaust it for the others. Half of it is reserved for them in equal parts, and they
/// compete for the other half.
public final class SharedLimit {
    private let total: Int
    private var shares: [Weak] = []

    private struct Weak { weak var share: Share? }

    public init(_ total: Int) { self.total = total }

    /// What one tenant uses. Its reserve ends when it is released.
    public final class Share {
        private let limit: SharedLimit
        public var used = 0

        public init(of limit: SharedLimit) {
            self.limit = limit
            limit.shares.append(Weak(share: self))
        }

        deinit { limit.shares.removeAll { $0.share == nil } }

        /// Whether `used` may grow by so much. O(tenants) beyond the reserve, and otherwise O(1).
        ///
        /// - Parameter scale: a factor for the limit, so that some uses can be refused earlier or later than others.
        public func hasCapacity(for amount: Int = 1, scale: Double = 1) -> Bool {
            let half = Int(Double(limit.total) * scale) / 2
            let reserve = half / limit.shares.count
            guard used + amount > reserve else { return true }
            let others = limit.shares.reduce(0) {
                $0 + ($1.share === self ? 0 : max(0, ($1.share?.used ?? 0) - reserve))
            }
            return others + used + amount - reserve <= half
        }
    }
}
