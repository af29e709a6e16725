internal import Commands
internal import RESP
internal import Store

// Intersections, unions and differences. The router makes sure that all keys belong to one group.
extension Sets {
    enum Operation {
        case intersection
        case union
        case difference

        var storeEvent: StaticString {
            switch self {
            case .intersection: "sinterstore"
            case .union: "sunionstore"
            case .difference: "sdiffstore"
            }
        }
    }

    static func sinter(_ context: inout CommandContext, _ request: borrowing Request) {
        reply(&context, request, .intersection)
    }

    static func sunion(_ context: inout CommandContext, _ request: borrowing Request) {
        reply(&context, request, .union)
    }

    static func sdiff(_ context: inout CommandContext, _ request: borrowing Request) {
        reply(&context, request, .difference)
    }

    static func sinterstore(_ context: inout CommandContext, _ request: borrowing Request) {
        store(&context, request, .intersection)
    }

    static func sunionstore(_ context: inout CommandContext, _ request: borrowing Request) {
        store(&context, request, .union)
    }

    static func sdiffstore(_ context: inout CommandContext, _ request: borrowing Request) {
        store(&context, request, .difference)
    }

    static func sintercard(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let keys = request.integer(at: 1), keys > 0 else {
            return context.reply.error("ERR numkeys should be greater than 0")
        }
        guard keys <= Int64(request.count - 2) else {
            return context.reply.error("ERR Number of keys can't be greater than number of args")
        }
        var limit = 0
        let options = 2 + Int(keys)
        for position in stride(from: options, to: request.count, by: 2) {
            guard position + 1 < request.count, request.matches(position, "limit") else {
                return context.reply.error(ErrorText.syntax)
            }
            guard
                let given = context.count(
                    request, position + 1, error: "ERR LIMIT can't be negative")
            else { return }
            limit = given
        }
        guard let sets = context.sets(request, 2..<options, .intersection) else { return }
        var count = 0
        run(.intersection, sets) { _ in
            count += 1
            return count != limit
        }
        context.reply.integer(Int64(count))
    }

    private static func reply(
        _ context: inout CommandContext, _ request: borrowing Request, _ operation: Operation
    ) {
        guard let sets = context.sets(request, 1..<request.count, operation) else { return }
        let union = operation == .union ? context.result(of: sets, operation) : nil
        guard union != nil || operation != .union else { return }
        let mark = context.reply.openSet()
        var count = 0
        if let union {
            union.forEach {
                context.reply.bulk($0)
                return !context.reply.isCut
            }
            count = union.count
        } else {
            run(operation, sets) {
                context.reply.bulk($0)
                count += 1
                return !context.reply.isCut
            }
        }
        context.reply.closeSet(mark, count: count)
    }

    private static func store(
        _ context: inout CommandContext, _ request: borrowing Request, _ operation: Operation
    ) {
        guard let sets = context.sets(request, 2..<request.count, operation),
            let result = context.result(of: sets, operation)
        else { return }
        context.store(result, count: result.count, at: request[1], .set, operation.storeEvent)
    }

    /// Calls `body` with the members of the result, in the order of one of the sets, until it
    /// returns false. A union repeats members that several sets have.
    fileprivate static func run(
        _ operation: Operation, _ sets: [SetOperand], _ body: (Span<UInt8>) -> Bool
    ) {
        switch operation {
        case .intersection:
            var sets = sets
            sets.swapAt(0, sets.indices.min { sets[$0].count < sets[$1].count } ?? 0)
            sets.intersect { member, _ in body(member) }
        case .difference: sets.subtract { member, _ in body(member) }
        case .union:
            for set in sets where !set.forEach({ member, _ in body(member) }) { return }
        }
    }
}

extension CommandContext {
    /// The sets of the keys at `positions`. If a key has another type
    /// or the sets are too large together, writes the error reply and returns nil.
    fileprivate mutating func sets(
        _ request: borrowing Request, _ positions: Range<Int>, _ operation: Sets.Operation
    ) -> [SetOperand]? {
        var sets: [SetOperand] = []
        sets.reserveCapacity(positions.count)
        for position in positions {
            switch find(request[position], .set) {
            case .found(let handle): sets.append(SetOperand(handle, in: keyspace))
            case .missing: sets.append(.missing)
            case .refused: return nil
            }
        }
        guard mayLookAt(sets.reduce(0) { $0 + $1.count }) else { return nil }
        // A difference looks up each member of the first set in all others.
        if operation == .difference, !mayLookAt(sets[0].count * sets.count) { return nil }
        return sets
    }

    /// The result as a new set. If it is too large, writes the error reply and returns nil.
    fileprivate mutating func result(of sets: [SetOperand], _ operation: Sets.Operation)
        -> SetValue?
    {
        let result = SetValue(order: keyspace.order)
        var meter = ResultMeter(self)
        Sets.run(operation, sets) { !result.insert($0, limits: keyspace.limits) || meter.add($0) }
        return isComplete(meter) ? result : nil
    }
}
