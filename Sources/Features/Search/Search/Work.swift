/// Counts work against a budget. A unit is about a nanosecond, but the count is an estimate: no clock is read.
public struct Work {
    public static let millisecond = 1_000_000
    /// The longest that anything may block the loop.
    public static let overrunMax = 250 * millisecond

    public private(set) var spent = 0
    private let budget: Int
    private let overrun: Int

    /// - Parameter overrun: how far work that cannot pause may exceed the budget.
    public init(budget: Int, overrun: Int = Work.overrunMax) {
        self.budget = budget
        self.overrun = overrun
    }

    /// Whether the work should pause at the next opportunity.
    public var isExhausted: Bool { spent >= budget }

    public mutating func spend(_ units: Int) { spent += units }

    /// Spends units on work that cannot pause. Throws once the work has used up the overrun.
    public mutating func charge(_ units: Int) throws(SearchError) {
        spent += units
        guard spent - budget < overrun else { throw .tooMuchWork }
    }
}
