internal import Replication

/// How a command continues, in terms of commands that each concern one group.
enum Plan {
    case reply(Reply)
    /// One round. `then` gets the replies of the calls that need a reply, and makes no further calls if the round `isLast`.
    case ask([Call], isLast: Bool, then: ([Reply]) -> Plan)
    /// A script has used up its slice.
    case pause(then: () -> Plan)
    /// Nothing of the whole transaction takes effect, and the client gets this error.
    case fail(Reply)

    /// A round whose replies decide what comes next.
    static func first(_ calls: [Call], then: @escaping ([Reply]) -> Plan) -> Plan {
        .ask(calls, isLast: false, then: then)
    }

    /// A round that ends the command. An error of any call is its reply.
    static func last(_ calls: [Call], _ merge: @escaping ([Reply]) -> Reply = { $0[0] }) -> Plan {
        .ask(calls, isLast: true) { .reply($0.first(where: \.isError) ?? merge($0)) }
    }

    /// This plan, and then the one that follows from its reply.
    func then(_ next: @escaping (Reply) -> Plan) -> Plan {
        switch self {
        // By an empty round, so that a long row of such plans does not grow the stack.
        case .reply(let reply): .first([]) { _ in next(reply) }
        case .ask(let calls, _, let rest): .first(calls) { rest($0).then(next) }
        case .pause(let rest): .pause { rest().then(next) }
        case .fail: self
        }
    }

    func skippingEmptyRounds() -> Plan {
        var plan = self
        while case .ask(let calls, _, let then) = plan, calls.isEmpty { plan = then([]) }
        return plan
    }

    /// Whether its reply may take more than one round.
    private var goesOn: Bool {
        switch self {
        case .reply, .ask(_, isLast: true, _): false
        case .ask, .pause, .fail: true
        }
    }

    /// Plans that follow each other. As many as possible share their rounds: a plan waits only for earlier ones that take
    /// several rounds and may use the same keys.
    ///
    /// - Parameters:
    ///   - keys: those of the plan at a position; nil if it may use any.
    ///   - make: the plan at a position.
    ///   - merge: makes one reply of theirs.
    static func row(
        of count: Int, keys: @escaping (Int) -> [Word]?, make: @escaping (Int) -> Plan,
        merge: @escaping ([Reply]) -> Reply
    ) -> Plan {
        Row(count: count, keys: keys, make: make, merge: merge).next()
    }

    private final class Row {
        private let count: Int
        private let keys: (Int) -> [Word]?
        private let make: (Int) -> Plan
        private let merge: ([Reply]) -> Reply
        private var replies: [Reply] = []

        init(
            count: Int, keys: @escaping (Int) -> [Word]?, make: @escaping (Int) -> Plan,
            merge: @escaping ([Reply]) -> Reply
        ) {
            self.count = count
            self.keys = keys
            self.make = make
            self.merge = merge
        }

        func next() -> Plan {
            guard replies.count < count else { return .reply(merge(replies)) }
            var plans: [Plan] = []
            var busy = Set<Word>()
            for position in replies.count..<count {
                if !busy.isEmpty, keys(position).map(busy.isDisjoint) != true { break }
                let plan = make(position)
                plans.append(plan)
                guard plan.goesOn else { continue }
                guard let own = keys(position), !own.isEmpty else { break }
                busy.formUnion(own)
            }
            return sideBySide(plans, areLast: replies.count + plans.count == count) {
                self.replies += $0
                return self.next()
            }
        }
    }

    /// Takes the next round of all plans together, in their order, until each has its reply.
    ///
    /// - Parameter areLast: `then` makes no calls.
    private static func sideBySide(
        _ plans: [Plan], areLast: Bool, then: @escaping ([Reply]) -> Plan
    ) -> Plan {
        var calls: [Call] = []
        var replies: [Reply] = []
        var isAsking = false
        for plan in plans {
            switch plan {
            case .reply(let reply): replies.append(reply)
            case .ask(let own, _, _):
                calls += own
                isAsking = true
            case .pause: break
            case .fail: return plan
            }
        }
        // By an empty round, so that a long row does not grow the stack.
        guard replies.count < plans.count else {
            return .first([]) { [replies] _ in then(replies) }
        }
        guard isAsking else {
            return .pause {
                sideBySide(
                    plans.map { if case .pause(let rest) = $0 { rest() } else { $0 } },
                    areLast: areLast, then: then)
            }
        }
        return .ask(calls, isLast: areLast && !plans.contains(where: \.goesOn)) { responses in
            var rest = responses[...]
            let next = plans.map { plan in
                guard case .ask(let own, _, let follow) = plan else { return plan }
                let count = own.count { $0.operation.use.hasReply }
                defer { rest = rest.dropFirst(count) }
                return follow(Array(rest.prefix(count)))
            }
            return sideBySide(next, areLast: areLast, then: then)
        }
    }
}
