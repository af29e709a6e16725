internal import Bytes
internal import Commands
internal import RESP
internal import Store

// BITFIELD and BITFIELD_RO.
extension Bitmaps {
    static func bitfield(_ context: inout CommandContext, _ request: borrowing Request) {
        fields(&context, request, isReadOnly: false)
    }

    static func bitfieldRO(_ context: inout CommandContext, _ request: borrowing Request) {
        fields(&context, request, isReadOnly: true)
    }

    private static func fields(
        _ context: inout CommandContext, _ request: borrowing Request, isReadOnly: Bool
    ) {
        guard let steps = context.fieldSteps(request) else { return }
        let written = steps.lazy.filter(\.writes).map { $0.field.end }.max()
        let values: [Int64?]?
        if let written {
            guard !isReadOnly else {
                return context.reply.error("ERR BITFIELD_RO only supports the GET subcommand")
            }
            let grows = context.mustGrow(request[1], to: (written + 7) >> 3)
            var isChanged = false
            values = context.editString(
                request[1], atLeast: (written + 7) >> 3,
                writing: steps.filter(\.writes).map(\.field.bytes)
            ) { bytes in
                steps.map { step in
                    let value = step.run(&bytes, &isChanged)
                    if grows, step.writes, value != nil { isChanged = true }
                    return value
                }
            }
            if isChanged { context.note(.string, "setbit", request[1]) }
            // The string grows even if every write overflows.
            if grows, !isChanged, values != nil {
                context.noteChange(of: request[1], in: context.database)
                context.retain("setbit", request[1], in: context.database)
            }
        } else {
            switch context.find(request[1], .string) {
            case .found(let handle):
                values = context.keyspace.withBytes(of: handle) { bytes in
                    steps.map { $0.field.value(of: $0.field.bits(in: bytes)) }
                }
            case .missing: values = steps.map { _ in 0 }
            case .refused: values = nil
            }
        }
        guard let values else { return }
        context.reply.array(values.count)
        for value in values {
            if let value { context.reply.integer(value) } else { context.reply.null() }
        }
    }
}

/// An integer of 1 to 64 bits anywhere in a string.
private struct BitField {
    var isSigned: Bool
    var width: Int
    /// The position of its most significant bit.
    var offset = 0

    /// The position after its last bit.
    var end: Int { offset + width }
    /// The bytes that it touches.
    var bytes: Range<Int> { offset >> 3..<(end + 7) >> 3 }

    /// Parses a type such as `i16` or `u8`. 64 bits must be signed, because a reply is.
    init?(_ text: Span<UInt8>) {
        let text = text.beforeZero
        guard text.count > 1, text[0] == UInt8(ascii: "i") || text[0] == UInt8(ascii: "u"),
            let width = IntegerText.parse(text.extracting(droppingFirst: 1))
        else { return nil }
        isSigned = text[0] == UInt8(ascii: "i")
        guard width >= 1, width <= (isSigned ? 64 : 63) else { return nil }
        self.width = Int(width)
    }

    private var mask: UInt64 { .max >> UInt64(64 - width) }

    /// The position in a window of nine bytes, counted from its least significant bit.
    private var shift: Int { 72 - (offset & 7) - width }

    /// The nine bytes that contain the field, with zeros after the string.
    private func window(_ bytes: Span<UInt8>) -> UInt128 {
        var window: UInt128 = 0
        for at in offset >> 3..<offset >> 3 + 9 {
            window = window << 8 | UInt128(at < bytes.count ? bytes[at] : 0)
        }
        return window
    }

    /// The field's bits, right-aligned.
    func bits(in bytes: Span<UInt8>) -> UInt64 {
        UInt64(truncatingIfNeeded: window(bytes) >> UInt128(shift)) & mask
    }

    /// Replaces the field's bits with the lowest ones of `bits`. The string must contain the field.
    func set(_ bits: UInt64, in bytes: inout MutableSpan<UInt8>) {
        var window = window(bytes.span) & ~(UInt128(mask) << UInt128(shift))
        window |= UInt128(bits & mask) << UInt128(shift)
        for at in self.bytes {
            bytes[at] = UInt8(truncatingIfNeeded: window >> UInt128(64 - 8 * (at - offset >> 3)))
        }
    }

    /// The number that the lowest `width` bits stand for.
    func value(of bits: UInt64) -> Int64 {
        let unused = 64 - width
        let top = Int64(bitPattern: bits << UInt64(unused))
        return isSigned ? top >> Int64(unused) : Int64(bitPattern: bits & mask)
    }

    var range: ClosedRange<Int128> {
        isSigned ? -(1 << Int128(width - 1))...(1 << Int128(width - 1)) - 1 : 0...Int128(mask)
    }
}

/// One subcommand of BITFIELD.
private struct FieldStep {
    enum Change {
        case set(Int64)
        case increment(Int64)
    }

    /// What happens to a number that does not fit.
    enum Overflow {
        case wrap, saturate, fail
    }

    var field: BitField
    /// Nil for GET.
    var change: Change?
    var overflow: Overflow

    var writes: Bool { change != nil }

    /// Returns the old value for GET and SET, and the new one for INCRBY; nil if it does not fit and
    /// OVERFLOW FAIL applies.
    func run(_ bytes: inout MutableSpan<UInt8>, _ isChanged: inout Bool) -> Int64? {
        let old = field.value(of: field.bits(in: bytes.span))
        var new: Int128
        switch change {
        case nil: return old
        // As in Redis, a negative number is a very large one for an unsigned field.
        case .set(let value):
            new = field.isSigned ? Int128(value) : Int128(UInt64(bitPattern: value))
        case .increment(let value): new = Int128(old) + Int128(value)
        }
        if !field.range.contains(new) {
            switch overflow {
            case .wrap: break
            case .saturate:
                var isAbove = new > field.range.upperBound
                // In Redis the distance of a very low number overflows, and it counts as too high.
                if case .set = change, new < field.range.upperBound - Int128(Int64.max) {
                    isAbove = true
                }
                new = isAbove ? field.range.upperBound : field.range.lowerBound
            case .fail: return nil
            }
        }
        let bits = UInt64(truncatingIfNeeded: new)
        field.set(bits, in: &bytes)
        if field.value(of: field.bits(in: bytes.span)) != old { isChanged = true }
        if case .increment = change { return field.value(of: bits) }
        return old
    }
}

extension CommandContext {
    /// Parses all subcommands. Writes the error reply and returns nil if one is invalid.
    fileprivate mutating func fieldSteps(_ request: borrowing Request) -> [FieldStep]? {
        var steps: [FieldStep] = []
        var overflow = FieldStep.Overflow.wrap
        var position = 2
        while position < request.count {
            let arguments = request.count - position - 1
            if arguments >= 1, request.matches(position, "overflow") {
                guard let given = FieldStep.Overflow(request, position + 1) else {
                    return refuse("ERR Invalid OVERFLOW type specified")
                }
                overflow = given
                position += 2
                continue
            }
            let gets = arguments >= 2 && request.matches(position, "get")
            let sets = arguments >= 3 && request.matches(position, "set")
            guard gets || sets || arguments >= 3 && request.matches(position, "incrby") else {
                return refuse(ErrorText.syntax)
            }
            guard var field = BitField(request[position + 1]) else {
                return refuse("ERR Invalid bitfield type. The types are i1 to i64, and u1 to u63")
            }
            guard let offset = bitOffset(request, position + 2, width: field.width) else {
                return nil
            }
            field.offset = offset
            var step = FieldStep(field: field, change: nil, overflow: overflow)
            if !gets {
                guard let number = integer(request, position + 3) else { return nil }
                step.change = sets ? .set(number) : .increment(number)
            }
            steps.append(step)
            position += gets ? 3 : 4
        }
        return steps
    }
}

extension FieldStep.Overflow {
    fileprivate init?(_ request: borrowing Request, _ position: Int) {
        if request.matches(position, "wrap") {
            self = .wrap
        } else if request.matches(position, "sat") {
            self = .saturate
        } else if request.matches(position, "fail") {
            self = .fail
        } else {
            return nil
        }
    }
}
