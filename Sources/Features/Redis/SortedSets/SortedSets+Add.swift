internal import Commands
internal import RESP
internal import Store

// ZADD and ZINCRBY.
extension SortedSets {
    static func zadd(_ context: inout CommandContext, _ request: borrowing Request) {
        add(&context, request, [])
    }

    /// As in Redis, an increment that spells an option is read as that option. That is then a
    /// syntax error, because the number of arguments is fixed.
    static func zincrby(_ context: inout CommandContext, _ request: borrowing Request) {
        add(&context, request, .incr)
    }

    /// Parses the options, in addition to the `implied` ones, and adds the members that follow.
    private static func add(
        _ context: inout CommandContext, _ request: borrowing Request, _ implied: AddOptions
    ) {
        var options = implied
        var position = 2
        while position < request.count, let option = AddOptions(request, position) {
            options.insert(option)
            position += 1
        }
        let arguments = request.count - position
        guard arguments > 0, arguments % 2 == 0 else {
            return context.reply.error(ErrorText.syntax)
        }
        if let conflict = options.conflict(pairs: arguments / 2) {
            return context.reply.error(conflict)
        }
        add(&context, request, from: position, options)
    }

    /// Adds the pairs of score and member from `start` on.
    private static func add(
        _ context: inout CommandContext, _ request: borrowing Request, from start: Int,
        _ options: AddOptions
    ) {
        // Check all scores before changing anything.
        for position in stride(from: start, to: request.count, by: 2)
        where request.double(at: position) == nil {
            return context.reply.error(ErrorText.notAFloat)
        }
        if options.contains(.xx) {
            let found = context.find(request[1], .sortedSet)
            if case .missing = found {
                context.replyAdded(options, added: 0, updated: 0, last: nil)
            }
            guard case .found = found else { return }
        }
        guard let set = context.sortedSetOrNew(request[1]) else { return }
        var (added, updated) = (0, 0)
        var last: Double?
        for position in stride(from: start, to: request.count, by: 2) {
            guard let given = request.double(at: position) else { continue }
            let member = request[position + 1]
            let old = set.score(of: member)
            // Not `given + (old ?? 0)`, because the reply for a new member must preserve -0.
            let score = options.contains(.incr) ? old.map { given + $0 } ?? given : given
            guard !score.isNaN else {
                return context.reply.error("ERR resulting score is not a number (NaN)")
            }
            last = nil
            guard options.allow(score, after: old) else { continue }
            last = score
            _ = set.set(member, score: score, limits: context.keyspace.limits)
            if old == nil { added += 1 } else if old != score { updated += 1 }
        }
        if added + updated > 0 {
            context.note(.sortedSet, options.contains(.incr) ? "zincr" : "zadd", request[1])
        }
        context.replyAdded(options, added: added, updated: updated, last: last)
    }
}

extension CommandContext {
    fileprivate mutating func replyAdded(
        _ options: AddOptions, added: Int, updated: Int, last: Double?
    ) {
        if options.contains(.incr) {
            reply.score(last)
        } else {
            reply.integer(Int64(options.contains(.ch) ? added + updated : added))
        }
    }
}

/// The options between ZADD's key and its first score.
private struct AddOptions: OptionSet {
    let rawValue: UInt8

    static let nx = AddOptions(rawValue: 1)
    static let xx = AddOptions(rawValue: 2)
    static let gt = AddOptions(rawValue: 4)
    static let lt = AddOptions(rawValue: 8)
    static let ch = AddOptions(rawValue: 16)
    static let incr = AddOptions(rawValue: 32)

    init(rawValue: UInt8) { self.rawValue = rawValue }

    /// The option at a position; nil if there is none.
    init?(_ request: borrowing Request, _ position: Int) {
        if request.matches(position, "nx") {
            self = .nx
        } else if request.matches(position, "xx") {
            self = .xx
        } else if request.matches(position, "gt") {
            self = .gt
        } else if request.matches(position, "lt") {
            self = .lt
        } else if request.matches(position, "ch") {
            self = .ch
        } else if request.matches(position, "incr") {
            self = .incr
        } else {
            return nil
        }
    }

    /// The error for contradictory options.
    func conflict(pairs: Int) -> StaticString? {
        if contains([.nx, .xx]) {
            return "ERR XX and NX options at the same time are not compatible"
        }
        if contains([.gt, .nx]) || contains([.lt, .nx]) || contains([.gt, .lt]) {
            return "ERR GT, LT, and/or NX options at the same time are not compatible"
        }
        if contains(.incr), pairs > 1 {
            return "ERR INCR option supports a single increment-element pair"
        }
        return nil
    }

    /// Whether a member with the score `old` (nil if it is new) may get `score`.
    func allow(_ score: Double, after old: Double?) -> Bool {
        guard let old else { return !contains(.xx) }
        if contains(.nx) { return false }
        if contains(.gt), score <= old { return false }
        if contains(.lt), score >= old { return false }
        return true
    }
}
