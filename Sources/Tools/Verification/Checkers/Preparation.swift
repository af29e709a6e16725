/// Uses what other calls saw to resolve calls of unknown outcome, which keeps the search small.
/// Each step is exact: it neither hides nor invents a violation.
///
/// Written values are unique, so a read that returns a value proves that its write took effect
/// before the read's reply; the write gets the time of that reply. A write whose value was never
/// seen, although the object was read after everything else had ended, is left out: it never took
/// effect, or so late that it changes nothing.
public enum Preparation {
    /// For registers. A read shows only the latest value, so a write that no read has seen can
    /// always be placed last. Two kinds of unseen writes must stay: those with a time to live,
    /// because a reader may have seen them expire, and all unseen writes on objects with deletes,
    /// because the count that a delete returns shows whether a value was there.
    public static func register(
        _ history: [HistoryEntry<RegisterModel.Call, RegisterModel.Result>]
    ) -> [HistoryEntry<RegisterModel.Call, RegisterModel.Result>] {
        var firstSeen: [UInt64: Moment] = [:]
        let hasDeletes = history.contains { $0.call == .delete }
        for entry in history {
            if case .value(let seen?) = entry.result {
                firstSeen[seen] = min(firstSeen[seen] ?? .never, entry.returned)
            }
        }
        return history.compactMap { entry in
            guard entry.result == nil else { return entry }
            switch entry.call {
            case .get: return nil
            case .delete: return entry
            case .set(let value), .setExpiring(let value):
                guard let seen = firstSeen[value] else {
                    if hasDeletes { return entry }
                    if case .setExpiring = entry.call { return entry }
                    return nil
                }
                var known = entry
                known.result = .ok
                known.returned = seen
                known.session = unknownSession
                return known
            }
        }
    }

    /// For lists that end with a read of the whole list: elements that no read shows were never
    /// added. A push whose element was seen gets the position where it was seen.
    public static func list(
        _ history: [HistoryEntry<ListModel.Call, ListModel.Result>]
    ) -> [HistoryEntry<ListModel.Call, ListModel.Result>] {
        var firstSeen: [UInt64: (at: Moment, length: Int)] = [:]
        for entry in history {
            guard case .elements(let elements) = entry.result else { continue }
            for (i, element) in elements.enumerated()
            where entry.returned < firstSeen[element]?.at ?? .never {
                firstSeen[element] = (entry.returned, i + 1)
            }
        }
        return history.compactMap { entry in
            guard entry.result == nil else { return entry }
            guard case .push(let element) = entry.call, let seen = firstSeen[element] else {
                return nil
            }
            var known = entry
            known.result = .length(seen.length)
            known.returned = seen.at
            known.session = unknownSession
            return known
        }
    }

    /// For queues: a push of unknown outcome whose element was seen took effect before that. Reads of unknown
    /// outcome carry no information.
    public static func queue(
        _ history: [HistoryEntry<ListModel.Call, ListModel.Result>]
    ) -> [HistoryEntry<ListModel.Call, ListModel.Result>] {
        var seen: Set<UInt64> = []
        for entry in history {
            switch entry.result {
            case .popped(let element?): seen.insert(element)
            case .elements(let elements): seen.formUnion(elements)
            default: break
            }
        }
        let mayHaveVanished = history.contains { $0.call == .pop && $0.result == nil }
        return history.filter { entry in
            guard entry.result == nil else { return true }
            switch entry.call {
            case .range: return false
            case .pop: return true
            case .push(let element): return mayHaveVanished || seen.contains(element)
            }
        }
    }

    /// For counters: reads of unknown outcome carry no information.
    public static func counter(
        _ history: [HistoryEntry<CounterModel.Call, Int64>]
    ) -> [HistoryEntry<CounterModel.Call, Int64>] {
        history.filter { $0.result != nil || $0.call == .increment }
    }

    /// The session of a resolved call. It is bound by no
    /// program order, because its client had given up on it.
    static let unknownSession = -1
}
