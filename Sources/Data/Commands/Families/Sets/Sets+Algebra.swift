internal import Bytes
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

    @Sendable
    static func sinter(_ context: inout CommandContext, _ request: borrowing Request) -> Outcome {
        reply(&context, request, .intersection)
    }

    @Sendable
    static func sunion(_ context: inout CommandContext, _ request: borrowing Request) -> Outcome {
        reply(&context, request, .union)
    }

    @Sendable
    static func sdiff(_ context: inout CommandContext, _ request: borrowing Request) -> Outcome {
        reply(&context, request, .difference)
    }

    @Sendable
    static func sinterstore(_ context: inout CommandContext, _ request: borrowing Request)
        -> Outcome
    {
        store(&context, request, .intersection)
    }

    @Sendable
    static func sunionstore(_ context: inout CommandContext, _ request: borrowing Request)
        -> Outcome
    {
        store(&context, request, .union)
    }

    @Sendable
    static func sdiffstore(_ context: inout CommandContext, _ request: borrowing Request)
        -> Outcome
    {
        store(&context, request, .difference)
    }

    @Sendable
    static func sintercard(_ context: inout CommandContext, _ request: borrowing Request)
        -> Outcome
    {
        guard let keys = request.integer(at: 1), keys > 0 else {
            context.reply.error("ERR numkeys should be greater than 0")
            return .done
        }
        guard keys <= Int64(request.count - 2) else {
            context.reply.error("ERR Number of keys can't be greater than number of args")
            return .done
        }
        var limit = 0
        let options = 2 + Int(keys)
        for position in stride(from: options, to: request.count, by: 2) {
            guard position + 1 < request.count, request.matches(position, "limit") else {
                context.reply.error(ErrorText.syntax)
                return .done
            }
            guard
                let given = context.count(
                    request, position + 1, error: "ERR LIMIT can't be negative")
            else { return .done }
            limit = given
        }
        guard let sets = context.sets(request, 2..<options, .intersection) else { return .done }
        var count = 0
        intersect(sets) { _ in
            count += 1
            return count != limit
        }
        context.reply.integer(Int64(count))
        return .done
    }

    private static func reply(
        _ context: inout CommandContext, _ request: borrowing Request, _ operation: Operation
    ) -> Outcome {
        guard let sets = context.sets(request, 1..<request.count, operation) else { return .done }
        let union = operation == .union ? context.result(of: sets, operation) : nil
        guard union != nil || operation != .union else { return .done }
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
        return .done
    }

    private static func store(
        _ context: inout CommandContext, _ request: borrowing Request, _ operation: Operation
    ) -> Outcome {
        guard let sets = context.sets(request, 2..<request.count, operation),
            let result = context.result(of: sets, operation)
        else { return .done }
        if result.isEmpty {
            context.removeTarget(request[1])
        } else {
            guard context.mayStore(result.logicalBytes, at: request[1]) else { return .done }
            context.noteIfNew(request[1])
            context.keyspace.set(request[1], in: context.database, to: result)
            context.note(.set, operation.storeEvent, request[1])
        }
        context.reply.integer(Int64(result.count))
        return .done
    }

    /// Calls `body` with the members of the result, in the order of one of the sets, until it
    /// returns false. A union repeats members that several sets have.
    fileprivate static func run(
        _ operation: Operation, _ sets: [SetValue?], _ body: (Span<UInt8>) -> Bool
    ) {
        switch operation {
        case .intersection: intersect(sets, body)
        case .difference: subtract(sets, body)
        case .union:
            for case let set? in sets { set.forEach(body) }
        }
    }

    /// Iterates over the smallest set and looks up each member in the others.
    private static func intersect(_ sets: [SetValue?], _ body: (Span<UInt8>) -> Bool) {
        var smallest = 0
        for (index, set) in sets.enumerated() {
            guard let set else { return }
            if set.count < sets[smallest]?.count ?? 0 { smallest = index }
        }
        sets[smallest]?.forEach { member in
            for (index, set) in sets.enumerated() where index != smallest {
                guard let set, set.contains(member) else { return true }
            }
            return body(member)
        }
    }

    /// Iterates over the first set and looks up each member in the others.
    private static func subtract(_ sets: [SetValue?], _ body: (Span<UInt8>) -> Bool) {
        sets[0]?.forEach { member in
            for set in sets.dropFirst() {
                if let set, set.contains(member) { return true }
            }
            return body(member)
        }
    }
}

extension CommandContext {
    /// The sets of the keys at `positions`, with nil for a missing key. If a key has another type
    /// or the sets are too large together, writes the error reply and returns nil.
    fileprivate mutating func sets(
        _ request: borrowing Request, _ positions: Range<Int>, _ operation: Sets.Operation
    ) -> [SetValue?]? {
        var sets: [SetValue?] = []
        sets.reserveCapacity(positions.count)
        for position in positions {
            switch find(request[position], .set) {
            case .found(let handle): sets.append(keyspace.set(handle))
            case .missing: sets.append(nil)
            case .refused: return nil
            }
        }
        guard mayLookAt(sets.reduce(0) { $0 + ($1?.count ?? 0) }) else { return nil }
        // A difference looks up each member of the first set in all others.
        if operation == .difference, !mayLookAt((sets[0]?.count ?? 0) * sets.count) { return nil }
        return sets
    }

    /// The result as a new set. If it is too large, writes the error reply and returns nil.
    fileprivate mutating func result(of sets: [SetValue?], _ operation: Sets.Operation) -> SetValue?
    {
        let result = SetValue(order: keyspace.order)
        var meter = ResultMeter(self)
        Sets.run(operation, sets) { !result.insert($0, limits: keyspace.limits) || meter.add($0) }
        return isComplete(meter) ? result : nil
    }
}
