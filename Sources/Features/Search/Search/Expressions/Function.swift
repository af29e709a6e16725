internal import CSearch

/// The functions of expressions.
public enum Function: String {
    case exists, `case`
    case abs, ceil, floor, sqrt, exp, log, log2
    case lower, upper, strlen, substr, startswith, contains, format, split
    case toNumber = "to_number"
    case toText = "to_str"
    case geodistance
    case timefmt, parsetime, minute, hour, day, month, year, dayofweek, dayofmonth, dayofyear,
        monthofyear

    /// The longest text that `format` makes, and the most parts of `split`.
    private static let textBytesMax = 1 << 20, partsMax = 1024

    var arity: ClosedRange<Int> {
        switch self {
        case .case, .substr: 3...3
        case .startswith, .contains, .parsetime: 2...2
        case .timefmt: 1...2
        case .format: 1...64
        case .split: 1...3
        case .geodistance: 2...4
        default: 1...1
        }
    }

    /// See `Expression.isPortable`.
    var isPortable: Bool {
        ![.exp, .log, .log2, .lower, .geodistance, .timefmt, .parsetime].contains(self)
    }

    func apply(_ arguments: [Value], _ work: inout Work) throws(SearchError) -> Value {
        if ![.exists, .case, .format].contains(self), arguments.contains(where: \.isMissing) {
            return .missing
        }
        switch self {
        case .exists: return Value(!arguments[0].isMissing)
        case .case: return arguments[arguments[0].isTrue ? 1 : 2]
        case .abs, .ceil, .floor, .sqrt, .exp, .log, .log2:
            return .number(apply(to: arguments[0].numberOrZero ?? .nan))
        case .toNumber: return .number(try arguments[0].operand())
        case .toText: return .text(arguments[0].text ?? [])
        case .lower, .upper:
            guard case .text(let text) = arguments[0] else { return .null }
            return .text(
                self == .lower
                    ? Tokenizer.lowercased(text) : text.map { $0 &- 0x61 < 26 ? $0 - 0x20 : $0 })
        case .timefmt, .parsetime, .minute, .hour, .day, .month, .year, .dayofweek, .dayofmonth,
            .dayofyear, .monthofyear:
            // The C library consults the time zone for each `%s`.
            let conversions = arguments.dropFirst().first?.text?.count { $0 == UInt8(ascii: "s") }
            try work.charge(300 + 50 * (arguments.last?.byteCount ?? 0) + 3000 * (conversions ?? 0))
            return applyToDate(arguments)
        case .geodistance: return Self.distance(arguments)
        default:
            guard let text = arguments[0].text else { return .null }
            return try apply(to: text, Array(arguments.dropFirst()), &work)
        }
    }

    private func apply(to number: Double) -> Double {
        switch self {
        case .abs: number.magnitude
        case .ceil: number.rounded(.up)
        case .floor: number.rounded(.down)
        case .sqrt: number.squareRoot()
        case .exp: skein_exp(number)
        case .log: skein_log(number)
        case .log2: skein_log2(number)
        default: number
        }
    }

    private func apply(to text: [UInt8], _ others: [Value], _ work: inout Work) throws(SearchError)
        -> Value
    {
        switch self {
        case .strlen: return .number(Double(text.count))
        case .startswith: return others[0].text.map { Value(text.starts(with: $0)) } ?? .null
        case .contains:
            guard let part = others[0].text else { return .null }
            return .number(Double(try Self.occurrences(of: part, in: text, &work)))
        case .substr:
            let (offset, length) = (
                try others[0].operand().rounded(.towardZero),
                try others[1].operand().rounded(.towardZero)
            )
            guard offset.isFinite, !length.isNaN else { return .null }
            // Negative numbers count from the end, so a length of -1 leaves out the last byte.
            let size = Double(text.count)
            let start = offset < 0 ? size + offset : offset
            guard (0...size).contains(start) else { return .text([]) }
            let end = min(max(length < 0 ? size + length : start + length, start), size)
            return .text(Array(text[Int(start)..<Int(end)]))
        case .format: return .text(try Self.format(text, others[...]))
        case .split:
            let separators = others.first?.text ?? [UInt8(ascii: ",")]
            let stripped = others.dropFirst().first?.text ?? [UInt8(ascii: " ")]
            return .list(Self.split(text, at: separators, stripping: stripped).map(Value.text))
        default: return .text(text)
        }
    }

    /// Overlapping occurrences count, too.
    private static func occurrences(of part: [UInt8], in text: [UInt8], _ work: inout Work)
        throws(SearchError) -> Int
    {
        guard !part.isEmpty else { return text.count + 1 }
        var (count, start) = (0, 0)
        while let found = text.span.extracting(droppingFirst: start).firstOffset(of: part.span) {
            try work.charge(50 + 2 * part.count)
            count += 1
            start += found + 1
        }
        return count
    }

    private static func split(_ text: [UInt8], at separators: [UInt8], stripping stripped: [UInt8])
        -> [[UInt8]]
    {
        var isSeparator = [Bool](repeating: false, count: 256)
        var isKept = [Bool](repeating: true, count: 256)
        for byte in separators { isSeparator[Int(byte)] = true }
        for byte in stripped { isKept[Int(byte)] = false }
        return text.split(maxSplits: partsMax - 1) { isSeparator[Int($0)] }.compactMap { part in
            guard let first = part.firstIndex(where: { isKept[Int($0)] }),
                let last = part.lastIndex(where: { isKept[Int($0)] })
            else { return nil }
            return Array(part[first...last])
        }
    }

    private static func format(_ pattern: [UInt8], _ arguments: ArraySlice<Value>)
        throws(SearchError) -> [UInt8]
    {
        var (text, rest, arguments) = ([UInt8](), pattern[...], arguments)
        while let byte = rest.popFirst() {
            switch byte == UInt8(ascii: "%") ? rest.popFirst() ?? 0 : nil {
            case nil, UInt8(ascii: "%")?: text.append(byte)
            case UInt8(ascii: "s")? where !arguments.isEmpty:
                let argument = arguments.removeFirst()
                text += argument.text ?? (argument.isNull ? Array("(null)".utf8) : [])
            default: throw SearchError("format takes only %%, and one argument for each %s")
            }
            guard text.count <= textBytesMax else {
                throw SearchError("format makes too long a text")
            }
        }
        return text
    }

    /// In metres. Each place is a text, or a longitude and a latitude.
    private static func distance(_ arguments: [Value]) -> Value {
        var (places, rest) = ([Place](), arguments[...])
        while let first = rest.popFirst() {
            if let longitude = first.number, let latitude = rest.popFirst()?.number,
                let place = Place(longitude: longitude, latitude: latitude)
            {
                places.append(place)
            } else if let text = first.text, let place = Place(text.span) {
                places.append(place)
            }
        }
        guard places.count == 2 else { return .number(.nan) }
        return .number((places[0].distance(to: places[1]) * 100).rounded() / 100)
    }
}
