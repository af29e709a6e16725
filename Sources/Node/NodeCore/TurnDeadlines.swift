public import Bytes

/// When the next turn is due.
///
/// Most turns skip most parts of a node, and must not ask those for their timers. So their earliest deadline is stored: it is
/// lowered when a part becomes idle, and reset by the next full turn. A deadline that is no longer needed costs one turn.
public struct TurnDeadlines {
    private var stored = Instant.distantFuture
    private var ofThisTurn = Instant.distantFuture

    public init() {}

    public var earliest: Instant { min(stored, ofThisTurn) }

    /// Forgets the deadlines of the parts that the new turn looks at.
    public mutating func beginTurn(isFull: Bool) {
        ofThisTurn = .distantFuture
        if isFull { stored = .distantFuture }
    }

    /// - Parameter isStored: whether turns may skip its part from now on. Otherwise the next turn adds the deadline again.
    public mutating func add(_ deadline: Instant, isStored: Bool = false) {
        if isStored {
            stored = min(stored, deadline)
        } else {
            ofThisTurn = min(ofThisTurn, deadline)
        }
    }
}
