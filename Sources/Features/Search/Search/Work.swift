/// Counts work against a budget. A unit is about a nanosecond, but the count is an estimate: no clock is read.
public struct Work {
    public static let millisecond = 1_000_000

    public private(set) var spent = 0
    private let budget: Int

    public init(budget: Int) { self.budget = budget }

    /// Whether the work should pause at the next opportunity.
    public var isExhausted: Bool { spent >= budget }

    public mutating func spend(_ units: Int) { spent += units }

    /// The same for work that cannot pause. Throws once it has blocked the loop for about a quarter of a second.
    public mutating func charge(_ units: Int) throws(SearchError) {
        spent += units
        guard spent - budget < 250 * Self.millisecond else { throw .tooMuchWork }
    }
}
