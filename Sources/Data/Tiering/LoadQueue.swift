internal import Bytes
internal import DequeModule

/// A position in the sequence of requested loads. Whoever has requested values waits for the latest ticket.
public typealias LoadTicket = UInt64

/// Loads that are requested or in flight, and the values that have arrived and are not used yet.
///
/// Arrivals are dropped oldest first beyond a limit. Nobody relies on them: a value that is needed and missing is loaded
/// again.
struct LoadQueue {
    /// Per class of loads. At least one value.
    private static let inFlightBytesMax = 4 << 20
    private static let inFlightCommandsMax = 32
    /// Of a command. Few in the foreground, so that the threads share a burst.
    private static let foregroundValuesMax = 8
    private static let backgroundValuesMax = 128
    private static let arrivalsMax = 1 << 16

    private struct Lane {
        var waiting = Deque<StoredValue>()
        var bytesInFlight = 0
        var commandsInFlight = 0

        mutating func take(atMost count: Int) -> [StoredValue]? {
            guard !waiting.isEmpty, commandsInFlight < inFlightCommandsMax else { return nil }
            var values: [StoredValue] = []
            while values.count < count, bytesInFlight < inFlightBytesMax,
                let value = waiting.popFirst()
            {
                values.append(value)
                bytesInFlight += value.length
            }
            guard !values.isEmpty else { return nil }
            commandsInFlight += 1
            return values
        }

        mutating func finish(_ values: [StoredValue]) {
            commandsInFlight -= 1
            for value in values { bytesInFlight -= value.length }
        }
    }

    private var (foreground, background) = (Lane(), Lane())
    /// The ids that are still wanted, and whether a command waits for them.
    private var wanted: [ValueID: Bool] = [:]
    private(set) var lastTicket: LoadTicket = 0
    /// The first tickets of the foreground commands in flight, ascending.
    private var ticketsInFlight: [LoadTicket] = []

    private var arrived: [ValueID: SharedBytes] = [:]
    /// In the order of arrival; includes some that are gone.
    private var arrivalOrder = Deque<ValueID>()
    private(set) var arrivedBytes = 0

    /// All loads up to this ticket have ended.
    var completedTicket: LoadTicket {
        ticketsInFlight.isEmpty
            ? lastTicket - LoadTicket(foreground.waiting.count) : ticketsInFlight[0] - 1
    }

    func isWanted(_ id: ValueID) -> Bool { wanted[id] != nil }
    func hasArrived(_ id: ValueID) -> Bool { arrived[id] != nil }

    mutating func request(_ value: StoredValue, inBackground: Bool) {
        if let isAwaited = wanted[value.id], isAwaited || inBackground { return }
        wanted[value.id] = !inBackground
        guard !inBackground else { return background.waiting.append(value) }
        foreground.waiting.append(value)
        lastTicket += 1
    }

    /// Cancels any load of a value, and returns its bytes if they have arrived.
    @discardableResult
    mutating func remove(_ id: ValueID) -> SharedBytes? {
        if !wanted.isEmpty { wanted[id] = nil }
        guard !arrived.isEmpty, let bytes = arrived.removeValue(forKey: id) else { return nil }
        arrivedBytes -= bytes.count
        return bytes
    }

    mutating func takeCommands(into commands: inout [StoreCommand], now: Instant) {
        while let values = foreground.take(atMost: Self.foregroundValuesMax) {
            let first = lastTicket - LoadTicket(foreground.waiting.count + values.count) + 1
            ticketsInFlight.append(first)
            commands.append(.get(.init(values: values, firstTicket: first, issuedAt: now)))
        }
        while let values = background.take(atMost: Self.backgroundValuesMax) {
            commands.append(.get(.init(values: values, firstTicket: nil, issuedAt: now)))
        }
    }

    /// Returns the error of a value that is still wanted. Others may have been deleted since they were requested.
    mutating func finish(
        _ loads: StoreCommand.Loads, _ results: [Result<SharedBytes, ValueStoreError>],
        keeping bytesMax: Int
    ) -> ValueStoreError? {
        if let ticket = loads.firstTicket {
            foreground.finish(loads.values)
            ticketsInFlight.removeAll { $0 == ticket }
        } else {
            background.finish(loads.values)
        }
        // Before the new ones are added, so that each gets its chance to be used.
        while let oldest = arrivalOrder.first,
            arrivedBytes > bytesMax || arrivalOrder.count > Self.arrivalsMax || !hasArrived(oldest)
        {
            arrivalOrder.removeFirst()
            arrivedBytes -= arrived.removeValue(forKey: oldest)?.count ?? 0
        }
        for (value, result) in zip(loads.values, results) where isWanted(value.id) {
            switch result {
            case .failure(let error): return error
            case .success(let bytes):
                wanted[value.id] = nil
                arrived[value.id] = bytes
                arrivalOrder.append(value.id)
                arrivedBytes += bytes.count
            }
        }
        return nil
    }
}
