internal import Commands
internal import RDB
internal import RESP
internal import Store

// Unions, intersections and differences. The inputs may also be sets, whose members have the score
// 1. The router makes sure that all keys belong to one group.
extension SortedSets {
    static func zunion(_ context: inout CommandContext, _ request: borrowing Request) {
        reply(&context, request, .union, command: "zunion")
    }

    static func zinter(_ context: inout CommandContext, _ request: borrowing Request) {
        reply(&context, request, .intersection, command: "zinter")
    }

    static func zdiff(_ context: inout CommandContext, _ request: borrowing Request) {
        reply(&context, request, .difference, command: "zdiff")
    }

    static func zunionstore(_ context: inout CommandContext, _ request: borrowing Request) {
        store(&context, request, .union, command: "zunionstore")
    }

    static func zinterstore(_ context: inout CommandContext, _ request: borrowing Request) {
        store(&context, request, .intersection, command: "zinterstore")
    }

    static func zdiffstore(_ context: inout CommandContext, _ request: borrowing Request) {
        store(&context, request, .difference, command: "zdiffstore")
    }

    static func zintercard(_ context: inout CommandContext, _ request: borrowing Request) {
        guard
            let query = AlgebraQuery(
                &context, request, .intersection, .counting, command: "zintercard")
        else { return }
        var count = 0
        query.intersect { _, _ in
            count += 1
            return count != query.limit
        }
        context.reply.integer(Int64(count))
    }

    private static func reply(
        _ context: inout CommandContext, _ request: borrowing Request, _ operation: Sets.Operation,
        command: StaticString
    ) {
        guard let query = AlgebraQuery(&context, request, operation, .replying, command: command),
            let result = query.result(&context)
        else { return }
        context.replyMembers(of: result, 0..<result.count, withScores: query.withScores)
    }

    private static func store(
        _ context: inout CommandContext, _ request: borrowing Request, _ operation: Sets.Operation,
        command: StaticString
    ) {
        guard let query = AlgebraQuery(&context, request, operation, .storing, command: command),
            let result = query.result(&context)
        else { return }
        let packed = result.packed(order: context.keyspace.order, limits: context.keyspace.limits)
        context.store(packed, count: packed.count, at: request[1], .sortedSet, command)
    }
}

/// The inputs and options of one of these commands, parsed with Redis's precedence of errors.
private struct AlgebraQuery {
    enum Purpose {
        case replying
        case storing
        case counting
    }

    enum Aggregate {
        case sum
        case min
        case max
        /// The sum of the weights of the inputs that have the member.
        case count
    }

    private let operation: Sets.Operation
    private var inputs: [SetOperand] = []
    private var weights: [Double] = []
    private var aggregate = Aggregate.sum
    private(set) var withScores = false
    /// The number of members after which ZINTERCARD stops; 0 for all.
    private(set) var limit = 0

    /// Writes the error reply and returns nil for invalid arguments, for a key of another type and
    /// for too many members.
    init?(
        _ context: inout CommandContext, _ request: borrowing Request,
        _ operation: Sets.Operation, _ purpose: Purpose, command: StaticString
    ) {
        self.operation = operation
        let countPosition = purpose == .storing ? 2 : 1
        guard let count = context.integer(request, countPosition) else { return nil }
        guard count > 0 else {
            context.reply.error(text: "ERR at least 1 input key is needed for '\(command)' command")
            return nil
        }
        guard count <= Int64(request.count - countPosition - 1) else {
            context.reply.error(ErrorText.syntax)
            return nil
        }
        let options = countPosition + 1 + Int(count)
        for position in countPosition + 1..<options {
            guard let input = context.scoredMembers(request[position]) else { return nil }
            inputs.append(input)
            weights.append(1)
        }
        guard parseOptions(&context, request, from: options, purpose) else { return nil }
        // A union changes two trees for each member, and looks up the old score before.
        let effort = operation == .union ? 4 : 1
        guard context.mayLookAt(inputs.reduce(0) { $0 + $1.count } * effort) else {
            return nil
        }
        // A difference looks up each member of the first input in all others.
        if operation == .difference, !context.mayLookAt(inputs[0].count * inputs.count) {
            return nil
        }
        // Sums of floating-point numbers depend on the order: Redis goes from the smallest input to
        // the largest.
        if operation != .difference {
            let counts = inputs.map(\.count)
            let order = counts.indices.sorted { (counts[$0], $0) < (counts[$1], $1) }
            (inputs, weights) = (order.map { inputs[$0] }, order.map { weights[$0] })
        }
    }

    private mutating func parseOptions(
        _ context: inout CommandContext, _ request: borrowing Request, from start: Int,
        _ purpose: Purpose
    ) -> Bool {
        let hasScores = operation != .difference && purpose != .counting
        var position = start
        while position < request.count {
            let values = request.count - position - 1
            if hasScores, values >= inputs.count, request.matches(position, "weights") {
                for index in inputs.indices {
                    position += 1
                    guard let weight = request.double(at: position) else {
                        context.reply.error("ERR weight value is not a float")
                        return false
                    }
                    weights[index] = weight
                }
            } else if hasScores, values >= 1, request.matches(position, "aggregate"),
                let given = Aggregate(request, position + 1)
            {
                aggregate = given
                position += 1
            } else if purpose == .replying, request.matches(position, "withscores") {
                withScores = true
            } else if purpose == .counting, values >= 1, request.matches(position, "limit") {
                guard
                    let given = context.count(
                        request, position + 1, error: "ERR LIMIT can't be negative")
                else { return false }
                limit = given
                position += 1
            } else {
                context.reply.error(ErrorText.syntax)
                return false
            }
            position += 1
        }
        return true
    }

    /// The result as a new sorted set. It is never packed, so that it keeps scores of -0 as Redis's
    /// replies do. If it is too large, writes the error reply and returns nil.
    func result(_ context: inout CommandContext) -> SortedSetValue? {
        let result = SortedSetValue(order: context.keyspace.order)
        var meter = ResultMeter(context)
        func insert(_ member: Span<UInt8>, _ score: Double) -> Bool {
            _ = result.set(member, score: score, limits: .unpacked)
            return meter.add(member, trees: 2)
        }
        switch operation {
        case .intersection: intersect(insert)
        case .difference: inputs.subtract(insert)
        case .union:
            for at in inputs.indices where !meter.isExceeded {
                inputs[at].forEach { member, score in
                    let score = weighted(score, ofInput: at)
                    guard let old = result.score(of: member) else { return insert(member, score) }
                    let sum = aggregate.combine(old, score)
                    // `set` takes 0 and -0 for the same score.
                    if sum == old, sum.sign != old.sign { _ = result.remove(member) }
                    _ = result.set(member, score: sum, limits: .unpacked)
                    return true
                }
            }
        }
        return context.isComplete(meter) ? result : nil
    }

    /// Calls `body` with the members of the intersection and their scores until it returns false.
    func intersect(_ body: (Span<UInt8>, Double) -> Bool) {
        inputs.intersect(
            start: { weighted($0, ofInput: 0) },
            // A product that is not a number is left to `combine`, as in Redis.
            combine: { aggregate.combine($0, product($2, ofInput: $1)) }, body)
    }

    private func product(_ score: Double, ofInput at: Int) -> Double {
        aggregate == .count ? weights[at] : weights[at] * score
    }

    /// The score times the weight; 0 for infinity times zero.
    private func weighted(_ score: Double, ofInput at: Int) -> Double {
        let product = product(score, ofInput: at)
        return product.isNaN ? 0 : product
    }
}

extension AlgebraQuery.Aggregate {
    fileprivate init?(_ request: borrowing Request, _ position: Int) {
        if request.matches(position, "sum") {
            self = .sum
        } else if request.matches(position, "min") {
            self = .min
        } else if request.matches(position, "max") {
            self = .max
        } else if request.matches(position, "count") {
            self = .count
        } else {
            return nil
        }
    }

    fileprivate func combine(_ one: Double, _ other: Double) -> Double {
        switch self {
        case .sum, .count:
            // Infinity minus infinity is 0 by Redis's convention.
            let sum = one + other
            return sum.isNaN ? 0 : sum
        case .min: return other < one ? other : one
        case .max: return other > one ? other : one
        }
    }
}

extension CommandContext {
    /// Writes the error reply and returns nil if the key has another type.
    fileprivate mutating func scoredMembers(_ key: Span<UInt8>) -> SetOperand? {
        guard let handle = find(key) else { return .missing }
        switch keyspace.kind(of: handle) {
        case .set, .sortedSet: return SetOperand(handle, in: keyspace)
        default:
            return refuse(ErrorText.wrongType)
        }
    }
}
