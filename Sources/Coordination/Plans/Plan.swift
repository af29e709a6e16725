internal import Bytes
internal import Replication

/// How a command goes on, in terms of commands that each concern one group.
enum Plan {
    case reply(Reply)
    /// One round. `then` gets the replies of the calls that are answered, and returns a reply if the round `isLast`.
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

    /// Plans that follow each other, with an array of their replies. As many as possible share a round.
    ///
    /// - Parameter make: the plan at a position.
    static func row(of count: Int, after earlier: [Reply] = [], _ make: @escaping (Int) -> Plan)
        -> Plan
    {
        guard earlier.count < count else { return .reply(.array(earlier)) }
        var calls: [Call] = []
        var members: [(answers: Int, then: ([Reply]) -> Plan)] = []
        for position in earlier.count..<count {
            let plan = make(position)
            guard case .ask(let own, let isLast, let then) = plan else {
                members.append((0, { _ in plan }))
                guard case .reply = plan else { break }
                continue
            }
            calls += own
            members.append((own.count { $0.operation.use.isAnswered }, then))
            if !isLast { break }
        }
        return .first(calls) { [members] answers in
            var (replies, rest) = (earlier, answers[...])
            for member in members.dropLast() {
                guard case .reply(let reply) = member.then(Array(rest.prefix(member.answers)))
                else {
                    invariantFailed("a command goes on after its last round")
                }
                replies.append(reply)
                rest = rest.dropFirst(member.answers)
            }
            return members[members.count - 1].then(Array(rest)).then { [replies] in
                row(of: count, after: replies + [$0], make)
            }
        }
    }
}
