internal import Bytes
internal import Commands
internal import RESP
internal import Store

extension Strings {
    /// INCREX of Redis 8.8: an increment with bounds and an expiry. Replies with the value and with what was added.
    static func increx(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let options = IncrementOptions.parse(&context, request) else { return }
        switch options.amount ?? .integer(1) {
        case .integer(let amount): increment(&context, request, by: amount, options)
        case .float(let amount): increment(&context, request, by: amount, options)
        }
    }

    private static func increment<Number: CounterNumber>(
        _ context: inout CommandContext, _ request: borrowing Request, by amount: Number,
        _ options: IncrementOptions
    ) {
        guard let bounds: ClosedRange<Number> = options.bounds(&context, request) else { return }
        guard options.expiry != nil || !options.keepsExistingExpiry else {
            return context.reply.error("ERR ENX flag requires an expiration")
        }
        var time = options.expiry?.time(&context, request, command: "increx")
        guard options.expiry == nil || time != nil else { return }
        let key = request[1]
        let found = context.find(key, .string)
        if case .refused = found { return }
        var old = Number.zero
        var hasExpiry = false
        if let handle = found.handle {
            guard let number = Number.load(handle, &context) else { return }
            old = number
            hasExpiry = context.keyspace.expiry(of: handle) != nil
        }
        let sum = old.checkedSum(amount)
        let new =
            sum.map { min(max($0, bounds.lowerBound), bounds.upperBound) }
            ?? (amount < .zero ? bounds.lowerBound : bounds.upperBound)
        guard new == sum || options.saturates else { return old.reply(added: .zero, &context) }
        guard let added = new.checkedDifference(old) else {
            return context.reply.error(Number.overflowError)
        }
        new.reply(added: added, &context)

        if hasExpiry, options.keepsExistingExpiry { time = nil }
        if let time, time <= context.expiryTime {
            if let handle = found.handle { context.remove(handle, key) }
            return
        }
        context.noteIfNew(key)
        new.store(
            at: key, expiry: time.map { .set($0) } ?? (options.persists ? .remove : .keep), &context
        )
        if time != nil { context.note(.generic, "expire", key) }
        if hasExpiry, options.persists { context.note(.generic, "persist", key) }
    }
}

/// The options of INCREX. None may be repeated.
private struct IncrementOptions {
    enum Amount {
        case integer(Int64)
        case float(LongDouble)
    }

    var amount: Amount?
    /// The positions of the bounds. Their type is that of the amount, which may follow them.
    var lower: Int?
    var upper: Int?
    var saturates = false
    var expiry: ExpiryOption?
    var persists = false
    var keepsExistingExpiry = false

    /// Writes the error reply and returns nil for invalid arguments.
    static func parse(_ context: inout CommandContext, _ request: borrowing Request) -> Self? {
        var options = Self()
        var position = 2
        while position < request.count {
            if options.takeFlag(request, position) {
                position += 1
                continue
            }
            let value = position + 1
            guard value < request.count else { return context.refuse(ErrorText.syntax) }
            if options.amount == nil, request.matches(position, "byint") {
                guard let number = Int64.argument(request[value], "Increment", &context) else {
                    return nil
                }
                options.amount = .integer(number)
            } else if options.amount == nil, request.matches(position, "byfloat") {
                guard let number = LongDouble.argument(request[value], "Increment", &context) else {
                    return nil
                }
                guard number.isFinite else {
                    return context.refuse("ERR BYFLOAT increment cannot be Infinity")
                }
                options.amount = .float(number)
            } else if options.lower == nil, request.matches(position, "lbound") {
                options.lower = value
            } else if options.upper == nil, request.matches(position, "ubound") {
                options.upper = value
            } else if options.expiry == nil, !options.persists,
                let expiry = ExpiryOption.named(request, position)
            {
                options.expiry = expiry
            } else {
                return context.refuse(ErrorText.syntax)
            }
            position += 2
        }
        return options
    }

    private mutating func takeFlag(_ request: borrowing Request, _ position: Int) -> Bool {
        if !saturates, request.matches(position, "saturate") {
            saturates = true
        } else if !keepsExistingExpiry, !persists, request.matches(position, "enx") {
            keepsExistingExpiry = true
        } else if !keepsExistingExpiry, !persists, expiry == nil,
            request.matches(position, "persist")
        {
            persists = true
        } else {
            return false
        }
        return true
    }

    /// Writes the error reply and returns nil for invalid bounds.
    func bounds<Number: CounterNumber>(
        _ context: inout CommandContext, _ request: borrowing Request
    ) -> ClosedRange<Number>? {
        var least: Number? = Number.limits.lowerBound
        if let lower { least = Number.argument(request[lower], "LBOUND", &context) }
        guard let least else { return nil }
        var most: Number? = Number.limits.upperBound
        if let upper { most = Number.argument(request[upper], "UBOUND", &context) }
        guard let most else { return nil }
        return least <= most
            ? least...most : context.refuse("ERR LBOUND can't be greater than UBOUND")
    }
}

/// A type in which INCREX counts.
private protocol CounterNumber: Comparable, AdditiveArithmetic {
    static var limits: ClosedRange<Self> { get }
    static var overflowError: StaticString { get }

    /// These two write the error reply and return nil if the text is no such number.
    static func argument(_ text: Span<UInt8>, _ name: StaticString, _ context: inout CommandContext)
        -> Self?
    static func load(_ handle: KeyHandle, _ context: inout CommandContext) -> Self?

    /// These two return nil for a result beyond `limits`.
    func checkedSum(_ other: Self) -> Self?
    func checkedDifference(_ other: Self) -> Self?

    func store(at key: Span<UInt8>, expiry: ExpiryChange, _ context: inout CommandContext)
    func reply(added: Self, _ context: inout CommandContext)
}

extension Int64: CounterNumber {
    fileprivate static var limits: ClosedRange<Self> { Self.min...Self.max }
    fileprivate static var overflowError: StaticString { "ERR applied increment would overflow" }

    fileprivate static func argument(
        _ text: Span<UInt8>, _ name: StaticString, _ context: inout CommandContext
    ) -> Self? {
        if let number = IntegerText.parse(text) { return number }
        context.reply.error(text: "ERR \(name) is not an integer or out of range")
        return nil
    }

    fileprivate static func load(_ handle: KeyHandle, _ context: inout CommandContext) -> Self? {
        let number = context.keyspace.string(handle).integer
        return number ?? context.refuse(ErrorText.notAnInteger)
    }

    fileprivate func checkedSum(_ other: Self) -> Self? {
        Self(exactly: Int128(self) + Int128(other))
    }

    fileprivate func checkedDifference(_ other: Self) -> Self? {
        Self(exactly: Int128(self) - Int128(other))
    }

    fileprivate func store(
        at key: Span<UInt8>, expiry: ExpiryChange, _ context: inout CommandContext
    ) {
        context.keyspace.set(key, in: context.database, to: self, expiry: expiry)
        context.note(.string, "incrby", key)
    }

    fileprivate func reply(added: Self, _ context: inout CommandContext) {
        context.reply.array(2)
        context.reply.integer(self)
        context.reply.integer(added)
    }
}

extension LongDouble: CounterNumber {
    fileprivate static var limits: ClosedRange<Self> {
        (-greatestFiniteMagnitude)...greatestFiniteMagnitude
    }
    fileprivate static var overflowError: StaticString { "ERR applied increment would be Infinity" }

    fileprivate static func argument(
        _ text: Span<UInt8>, _ name: StaticString, _ context: inout CommandContext
    ) -> Self? {
        if let number = FloatText.parseLongDouble(text) { return number }
        context.reply.error(text: "ERR \(name) is not a valid float")
        return nil
    }

    fileprivate static func load(_ handle: KeyHandle, _ context: inout CommandContext) -> Self? {
        let number = context.keyspace.string(handle).longDouble
        guard let number else { return context.refuse(ErrorText.notAFloat) }
        return number.isFinite ? number : context.refuse("ERR value cannot be Infinity")
    }

    fileprivate func checkedSum(_ other: Self) -> Self? {
        (self + other).isFinite ? self + other : nil
    }

    fileprivate func checkedDifference(_ other: Self) -> Self? { checkedSum(-other) }

    fileprivate func store(
        at key: Span<UInt8>, expiry: ExpiryChange, _ context: inout CommandContext
    ) {
        var text = ByteBuffer()
        LongDoubleText.append(self, to: &text)
        context.keyspace.set(
            key, in: context.database, to: text.readable, as: .bytes, expiry: expiry)
        context.note(.string, "incrbyfloat", key)
    }

    fileprivate func reply(added: Self, _ context: inout CommandContext) {
        context.reply.array(2)
        context.reply.longDouble(self)
        context.reply.longDouble(added)
    }
}
