/// The sequential specification of one object: what a correct single-threaded store would reply.
public protocol SequentialModel {
    associatedtype State: Hashable
    associatedtype Call
    associatedtype Result

    /// The object's state before the first call.
    static var initial: State { get }

    /// The state after `call`, or nil if `result` cannot be its reply in `state`. A nil `result`
    /// means that the client never received the reply.
    static func step(_ state: State, _ call: Call, _ result: Result?) -> State?

    /// Calls of unknown outcome in the same class are interchangeable, so the search tries only the
    /// one invoked first. Nil if the call has no equivalent.
    static func symmetryClass(_ call: Call) -> Int?

    /// Whether the call has left the state as it was. False is always safe; it makes counterexamples longer.
    static func isRead(_ call: Call, _ result: Result?) -> Bool

    /// Whether none of the other calls can depend on this one, so that a linearizable history stays so without it.
    static func isDispensable(
        _ entry: HistoryEntry<Call, Result>, among others: [HistoryEntry<Call, Result>]
    ) -> Bool

    /// The call and its result, for a user.
    static func text(of call: Call, _ result: Result?) -> String
}

extension SequentialModel {
    public static func symmetryClass(_ call: Call) -> Int? { nil }

    public static func isRead(_ call: Call, _ result: Result?) -> Bool { false }

    public static func isDispensable(
        _ entry: HistoryEntry<Call, Result>, among others: [HistoryEntry<Call, Result>]
    ) -> Bool { isRead(entry.call, entry.result) }

    public static func text(of call: Call, _ result: Result?) -> String {
        "\(call)" + (result.map { " → \($0)" } ?? "")
    }
}

/// One call on one object as a client saw it.
public struct HistoryEntry<Call, Result> {
    public var call: Call
    /// Nil when the outcome is unknown.
    public var result: Result?
    public var invoked: Moment
    /// When the reply came; `.never` when the outcome is unknown.
    public var returned: Moment
    /// The client session. Its calls take effect in the order of the history. If negative, no
    /// program order applies.
    public var session: Int

    public init(
        _ call: Call, _ result: Result?, invoked: Moment, returned: Moment, session: Int
    ) {
        self.call = call
        self.result = result
        self.invoked = invoked
        self.returned = returned
        self.session = session
    }
}

/// A register that is set to unique values, read, deleted, and may expire.
public enum RegisterModel: SequentialModel {
    public enum Call: Hashable {
        case set(UInt64)
        /// Set with a time to live: from then on the value
        /// may disappear at any moment, permanently.
        case setExpiring(UInt64)
        case get
        case delete
    }

    public enum Result: Hashable {
        case ok
        /// Nil if the key was absent.
        case value(UInt64?)
        /// The number of deleted keys.
        case deleted(Int)
    }

    public struct State: Hashable, Sendable {
        var value: UInt64?
        var expiring = false
    }

    public static let initial = State(value: nil)

    public static func step(_ state: State, _ call: Call, _ result: Result?) -> State? {
        switch (call, result) {
        case (.set(let value), .ok), (.set(let value), nil):
            return State(value: value)
        case (.setExpiring(let value), .ok), (.setExpiring(let value), nil):
            return State(value: value, expiring: true)
        case (.get, .value(let seen?)):
            return seen == state.value ? state : nil
        case (.get, .value(nil)):
            return state.value == nil || state.expiring ? State(value: nil) : nil
        case (.get, nil):
            return state
        case (.delete, .deleted(1)):
            return state.value != nil ? State(value: nil) : nil
        case (.delete, .deleted(0)):
            return state.value == nil || state.expiring ? State(value: nil) : nil
        case (.delete, nil):
            return State(value: nil)
        default:
            return nil
        }
    }

    public static func symmetryClass(_ call: Call) -> Int? {
        call == .delete ? 0 : nil
    }

    public static func isRead(_ call: Call, _ result: Result?) -> Bool { call == .get }

    public static func isDispensable(
        _ entry: HistoryEntry<Call, Result>, among others: [HistoryEntry<Call, Result>]
    ) -> Bool {
        func mayHaveSeenIt(_ other: HistoryEntry<Call, Result>) -> Bool {
            other.returned >= entry.invoked
                && !others.contains {
                    $0.call != .get && entry.returned < $0.invoked && $0.returned < other.invoked
                }
        }
        return !others.contains { other in
            switch (entry.call, other.result) {
            case (.set(let value), .value(let seen?)), (.setExpiring(let value), .value(let seen?)):
                value == seen
            case (.set, .deleted(1)), (.setExpiring, .deleted), (.setExpiring, .value(nil)),
                (.delete, .deleted(0)), (.delete, .value(nil)):
                mayHaveSeenIt(other)
            default: false
            }
        }
    }

    public static func text(of call: Call, _ result: Result?) -> String {
        let command =
            switch call {
            case .set(let value), .setExpiring(let value): "SET \(value)"
            case .get: "GET"
            case .delete: "DEL"
            }
        return switch result {
        case nil: command
        case .ok: "\(command) → OK"
        case .value(let value): "\(command) → \(value.map { "\($0)" } ?? "nil")"
        case .deleted(let count): "\(command) → \(count)"
        }
    }
}

/// A counter that only increases, by one.
public enum CounterModel: SequentialModel {
    public enum Call: Hashable {
        case increment
        case get
    }

    public static let initial: Int64 = 0

    public static func step(_ state: Int64, _ call: Call, _ result: Int64?) -> Int64? {
        switch call {
        case .increment:
            return result == nil || result == state + 1 ? state + 1 : nil
        case .get:
            return result == nil || result == state ? state : nil
        }
    }

    public static func symmetryClass(_ call: Call) -> Int? {
        call == .increment ? 0 : nil
    }

    public static func isRead(_ call: Call, _ result: Int64?) -> Bool { call == .get }
}

/// A list to which unique elements are appended, and from whose front they are taken. The state is the list's
/// contents. BLPOP may take effect at any moment of its wait.
public enum ListModel: SequentialModel {
    public enum Call: Hashable {
        case push(UInt64)
        case pop
        case range
    }

    public enum Result: Hashable {
        case length(Int)
        /// Nil if there was nothing.
        case popped(UInt64?)
        case elements([UInt64])
    }

    public static let initial: [UInt64] = []

    public static func step(_ state: [UInt64], _ call: Call, _ result: Result?) -> [UInt64]? {
        switch (call, result) {
        case (.push(let element), .length(let length)):
            return length == state.count + 1 ? state + [element] : nil
        case (.push(let element), nil):
            return state + [element]
        case (.pop, .popped(let element)):
            return element == state.first ? Array(state.dropFirst()) : nil
        case (.pop, nil):
            return Array(state.dropFirst())
        case (.range, .elements(let elements)):
            return elements == state ? state : nil
        case (.range, nil):
            return state
        default:
            return nil
        }
    }

    public static func symmetryClass(_ call: Call) -> Int? { call == .pop ? 0 : nil }

    public static func isRead(_ call: Call, _ result: Result?) -> Bool {
        call == .range || result == .popped(nil)
    }

    public static func text(of call: Call, _ result: Result?) -> String {
        let command =
            switch call {
            case .push(let element): "RPUSH \(element)"
            case .pop: "LPOP"
            case .range: "LRANGE"
            }
        return switch result {
        case nil: command
        case .length(let length): "\(command) → length \(length)"
        case .popped(let element): "\(command) → \(element.map { "\($0)" } ?? "nil")"
        case .elements(let elements): "\(command) → \(elements)"
        }
    }
}
