internal import HeapModule

/// Future events, ordered by time and, at equal times, by when they were scheduled.
///
/// The second key makes the order total, so that two runs of one seed handle events in the same order. Events are never
/// removed early; their receivers recognise stale ones.
public struct EventQueue<Event> {
    private struct Item: Comparable {
        var time: Moment
        var sequence: UInt64
        var event: Event

        static func == (left: Item, right: Item) -> Bool { left.sequence == right.sequence }

        static func < (left: Item, right: Item) -> Bool {
            left.time != right.time ? left.time < right.time : left.sequence < right.sequence
        }
    }

    private var heap = Heap<Item>()
    private var scheduled: UInt64 = 0

    public init() {}

    /// When the next event happens; nil if there is none.
    public var nextTime: Moment? { heap.min?.time }

    /// Adds an event. O(log n).
    public mutating func schedule(_ event: Event, at time: Moment) {
        heap.insert(Item(time: time, sequence: scheduled, event: event))
        scheduled += 1
    }

    /// Removes and returns the earliest event. O(log n).
    public mutating func next() -> (time: Moment, event: Event)? {
        heap.popMin().map { ($0.time, $0.event) }
    }
}
