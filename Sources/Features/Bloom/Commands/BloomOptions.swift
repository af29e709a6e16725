internal import Commands
internal import RESP

/// How BF.RESERVE and BF.INSERT create a filter. Defaults, ranges and errors are those of Redis 8.
struct BloomOptions {
    private var capacity: Int64 = 100
    private var errorRate = 0.01
    private var expansion: Int64 = 2
    private var isScaling = true
    private(set) var mayCreate = true
    /// The position of the first item in the request.
    private(set) var firstItem = 2

    private static let capacities: ClosedRange<Int64> = 1...1 << 30
    private static let expansions: ClosedRange<Int64> = 0...32768
    /// A higher rate is lowered to this one.
    private static let errorRateMax = 0.25

    /// Nil if the filter would be too large.
    var layout: BloomLayout? {
        BloomLayout(
            capacity: Int(capacity), errorRate: min(errorRate, Self.errorRateMax),
            expansion: Int(expansion), isScaling: isScaling && expansion > 0)
    }

    /// Writes the error reply and returns nil for invalid arguments. Unknown ones are ignored.
    static func ofReserve(_ context: inout CommandContext, _ request: borrowing Request) -> Self? {
        guard let rate = request.double(at: 2) else { return context.refuse("ERR bad error rate") }
        guard rate > 0, rate < 1 else {
            return context.refuse("ERR error rate must be in the range (0.000000, 1.000000)")
        }
        guard let capacity = request.integer(at: 3) else {
            return context.refuse("ERR bad capacity")
        }
        guard capacities.contains(capacity) else {
            return context.refuse("ERR capacity must be in the range [1, 1073741824]")
        }
        var options = Self(capacity: capacity, errorRate: rate)
        for at in 4..<request.count where request.matches(at, "nonscaling") {
            options.isScaling = false
        }
        for at in 4..<request.count where request.matches(at, "expansion") {
            guard at + 1 < request.count else { return context.refuse("ERR no expansion") }
            guard let expansion = request.integer(at: at + 1) else {
                return context.refuse("ERR bad expansion")
            }
            guard options.isScaling || expansion == 0 else {
                return context.refuse("Nonscaling filters cannot expand")
            }
            guard expansions.contains(expansion) else {
                return context.refuse("ERR expansion must be in the range [0, 32768]")
            }
            options.expansion = expansion
        }
        return options
    }

    /// Writes the error reply and returns nil for invalid arguments.
    static func ofInsert(_ context: inout CommandContext, _ request: borrowing Request) -> Self? {
        var options = Self()
        var at = 2
        while at + 1 < request.count {
            if request.matches(at, "items") {
                options.firstItem = at + 1
                return options
            } else if request.matches(at, "nocreate") {
                options.mayCreate = false
            } else if request.matches(at, "nonscaling") {
                options.isScaling = false
            } else {
                if let error = options.set(at, of: request) { return context.refuse(error) }
                at += 1
            }
            at += 1
        }
        CommandTable.writeWrongArity("bf.insert", to: &context.reply)
        return nil
    }

    /// Reads an option that has a value. Returns the error, if any.
    private mutating func set(_ at: Int, of request: borrowing Request) -> StaticString? {
        if request.matches(at, "error") {
            errorRate = request.double(at: at + 1) ?? -1
            guard errorRate > 0, errorRate < 1 else { return "Bad error rate" }
        } else if request.matches(at, "capacity") {
            capacity = request.integer(at: at + 1) ?? -1
            guard Self.capacities.contains(capacity) else { return "Bad capacity" }
        } else if request.matches(at, "expansion") {
            expansion = request.integer(at: at + 1) ?? -1
            guard Self.expansions.contains(expansion) else { return "Bad expansion" }
        } else {
            return "Unknown argument received"
        }
        return nil
    }
}
