internal import Commands
internal import RESP
internal import Store

/// An expiry that a client gave with EX (seconds), PX (milliseconds), EXAT or PXAT.
struct ExpiryOption {
    enum Unit {
        case seconds
        case milliseconds
    }

    /// The position of the number among the arguments.
    var position: Int
    var unit: Unit
    /// Whether the number counts from now instead of 1970.
    var isRelative: Bool

    static func relative(_ unit: Unit, at position: Int) -> ExpiryOption {
        ExpiryOption(position: position, unit: unit, isRelative: true)
    }

    /// The option in an argument, if it is one. Its number is the next argument.
    static func named(_ request: borrowing Request, _ position: Int) -> ExpiryOption? {
        let number = position + 1
        if request.matches(position, "ex") { return .relative(.seconds, at: number) }
        if request.matches(position, "px") { return .relative(.milliseconds, at: number) }
        if request.matches(position, "exat") {
            return ExpiryOption(position: number, unit: .seconds, isRelative: false)
        }
        if request.matches(position, "pxat") {
            return ExpiryOption(position: number, unit: .milliseconds, isRelative: false)
        }
        return nil
    }

    /// The expiry in log time. If the argument is not a number or does not fit into 64 bits, writes
    /// the error reply and returns nil. Numbers that are not positive are errors, as in SET.
    func time(
        _ context: inout CommandContext, _ request: borrowing Request, command: StaticString
    ) -> Int64? {
        guard let number = context.integer(request, position) else { return nil }
        guard number > 0,
            let time = Self.milliseconds(
                number, unit, since: isRelative ? context.now : context.keyspace.ahead)
        else {
            Self.writeInvalid(&context, command)
            return nil
        }
        return time
    }

    /// `number` units after `base`, in milliseconds; nil if that does not fit into 64 bits.
    static func milliseconds(_ number: Int64, _ unit: Unit, since base: Int64) -> Int64? {
        let (scaled, tooLarge) = number.multipliedReportingOverflow(by: unit == .seconds ? 1000 : 1)
        let (time, overflow) = scaled.addingReportingOverflow(base)
        return tooLarge || overflow ? nil : time
    }

    static func writeInvalid(_ context: inout CommandContext, _ command: StaticString) {
        context.reply.error("ERR invalid expire time in '", CommandName.bytes(command), "' command")
    }
}
