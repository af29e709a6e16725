internal import Bytes
internal import Commands
internal import RESP
internal import Store

/// The commands on single bits and ranges of bits in strings.
enum Bitmaps {
    static func setbit(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let offset = context.bitOffset(request, 2) else { return }
        guard let bit = request.integer(at: 3), bit == 0 || bit == 1 else {
            return context.reply.error("ERR bit is not an integer or out of range")
        }
        let mask: UInt8 = 0x80 >> UInt8(offset & 7)
        let at = offset >> 3
        let grows = context.mustGrow(request[1], to: at + 1)
        let old = context.editString(request[1], atLeast: at + 1, writing: [at..<at + 1]) { bytes in
            let old = bytes[at]
            bytes[at] = bit == 1 ? old | mask : old & ~mask
            return old & mask != 0
        }
        guard let old else { return }
        if grows || old != (bit == 1) { context.note(.string, "setbit", request[1]) }
        context.reply.integer(old ? 1 : 0)
    }

    static func getbit(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let offset = context.bitOffset(request, 2),
            let handle = context.string(request[1], orElse: Missing.zero)
        else { return }
        let isSet = context.keyspace.withBytes(of: handle) { bytes in
            offset >> 3 < bytes.count && bytes[offset >> 3] & 0x80 >> UInt8(offset & 7) != 0
        }
        context.reply.integer(isSet ? 1 : 0)
    }

    static func bitcount(_ context: inout CommandContext, _ request: borrowing Request) {
        guard request.count <= 5, request.count != 3 else {
            return context.reply.error(ErrorText.syntax)
        }
        guard let start = request.count > 2 ? context.integer(request, 2) : 0,
            let end = request.count > 2 ? context.integer(request, 3) : -1
        else { return }
        guard let unit = BitUnit(request, 4) else { return context.reply.error(ErrorText.syntax) }
        guard let handle = context.string(request[1], orElse: Missing.zero) else { return }
        let bytes = context.keyspace.string(handle).count
        guard context.mayLookAt(bytes: bytes) else { return }
        let range = start < 0 && end < 0 && start > end ? nil : unit.range(start, end, bytes: bytes)
        let count = range.map { range in
            context.keyspace.withBytes(of: handle) { Bits.count($0, in: range) }
        }
        context.reply.integer(Int64(count ?? 0))
    }

    static func bitpos(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let bit = context.integer(request, 2) else { return }
        guard bit == 0 || bit == 1 else {
            return context.reply.error("ERR The bit argument must be 1 or 0.")
        }
        guard request.count <= 6 else { return context.reply.error(ErrorText.syntax) }
        guard let start = request.count > 3 ? context.integer(request, 3) : 0 else { return }
        guard let unit = BitUnit(request, 5) else { return context.reply.error(ErrorText.syntax) }
        guard let end = request.count > 4 ? context.integer(request, 4) : -1,
            let handle = context.string(request[1], orElse: { $0.reply.integer(-bit) })
        else { return }
        let bytes = context.keyspace.string(handle).count
        guard context.mayLookAt(bytes: bytes) else { return }
        guard let range = unit.range(start, end, bytes: bytes), !range.isEmpty else {
            return context.reply.integer(-1)
        }
        let first = context.keyspace.withBytes(of: handle) { Bits.first(bit == 1, $0, in: range) }
        // Without an end, clear bits follow the string.
        let none = bit == 0 && request.count < 5 ? bytes * 8 : -1
        context.reply.integer(Int64(first ?? none))
    }

    static func bitop(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let operation = BitCombination.Operation(request, 1) else {
            return context.reply.error(ErrorText.syntax)
        }
        guard operation != .not || request.count == 4 else {
            return context.reply.error("ERR BITOP NOT must be called with a single source key.")
        }
        guard !operation.setsFirstApart || request.count > 4 else {
            return context.reply.error(
                text: "ERR BITOP \(operation.name) must be called with at least two source keys.")
        }
        var combination = BitCombination(operation)
        for position in 3..<request.count {
            let found = context.find(request[position], .string)
            if case .refused = found { return }
            let source = found.handle
            let count = source.map { context.keyspace.string($0).count } ?? 0
            guard context.mayLookAt(bytes: max(count, combination.count) * operation.buffers) else {
                return
            }
            guard count * operation.buffers <= context.scratchBytesMax else {
                return context.refuseAllocation()
            }
            func add(_ bytes: Span<UInt8>) { combination.add(bytes) }
            if let source { context.keyspace.withBytes(of: source, add) } else { add(Span()) }
            context.keyspace.dropTransientValues()
        }
        var result = combination.takeResult()
        let count = result.count
        if count > 0 {
            guard context.mayStore(count, at: request[2]) else { return }
            let owner = SharedBytes(result.take())
            context.noteIfNew(request[2])
            context.keyspace.set(
                request[2], in: context.database, to: owner.span, as: .raw, owner: owner)
            context.note(.string, "set", request[2])
        } else {
            context.removeTarget(request[2])
        }
        context.reply.integer(Int64(count))
    }
}

/// The unit of a range's bounds.
private enum BitUnit {
    case byte, bit

    /// The unit at a position, where it may be missing; nil if it is neither.
    init?(_ request: borrowing Request, _ position: Int) {
        if position >= request.count || request.matches(position, "byte") {
            self = .byte
        } else if request.matches(position, "bit") {
            self = .bit
        } else {
            return nil
        }
    }

    /// The bits from `start` through `end` of a string; nil if there are none. An end before the
    /// string means its first unit.
    func range(_ start: Int64, _ end: Int64, bytes: Int) -> Range<Int>? {
        let count = Int64(self == .bit ? bytes * 8 : bytes)
        let end = end < 0 ? max(0, end + count) : end
        guard let range = Ranges.clamp(start, end, count: count) else { return nil }
        return self == .bit ? range : range.lowerBound * 8..<range.upperBound * 8
    }
}

extension CommandContext {
    /// Changes a string in place, after adding zeros until it has `count` bytes. Creates it if it is
    /// missing. If the key has another type, or there is no memory, writes the error reply and returns nil.
    ///
    /// - Parameter written: all ranges of bytes that `body` may change.
    mutating func editString<R>(
        _ key: Span<UInt8>, atLeast count: Int, writing written: @autoclosure () -> [Range<Int>],
        _ body: (inout MutableSpan<UInt8>) -> R
    ) -> R? {
        var found = find(key, .string)
        if case .refused = found { return nil }
        guard mayExtend(found, to: count) else { return nil }
        if case .missing = found {
            noteIfNew(key)
            keyspace.set(key, in: database, to: Span(), as: .raw)
            found = find(key, .string)
        }
        guard case .found(let handle) = found else { return nil }
        return keyspace.edit(handle, atLeast: count, writing: written(), body)
    }

    /// For events and WATCH: whether a string is missing or has fewer than `count` bytes. False while nobody
    /// wants to know.
    func mustGrow(_ key: Span<UInt8>, to count: Int) -> Bool {
        guard events != nil || watched != nil || journal != nil || retained.isOn else {
            return false
        }
        guard let handle = keyspace.locate(key, in: database), !keyspace.isDead(handle),
            keyspace.kind(of: handle) == .string
        else { return true }
        return keyspace.string(handle).count < count
    }

    /// An argument that is the position of a bit, within the longest string. Writes the error reply
    /// and returns nil if it is not.
    ///
    /// - Parameter width: the number of bits by which `#` multiplies; nil if that is not allowed.
    mutating func bitOffset(
        _ request: borrowing Request, _ position: Int, width: Int? = nil
    ) -> Int? {
        let text = request[position]
        var offset: Int64?
        if let width, !text.isEmpty, text[0] == UInt8(ascii: "#") {
            let number = IntegerText.parse(text.extracting(droppingFirst: 1))
            let product = number?.multipliedReportingOverflow(by: Int64(width))
            offset = product?.overflow == false ? product?.partialValue : nil
        } else {
            offset = IntegerText.parse(text)
        }
        guard let offset, offset >= 0, offset >> 3 < Keyspace.stringBytesMax else {
            return refuse("ERR bit offset is not an integer or out of range")
        }
        return Int(offset)
    }
}
