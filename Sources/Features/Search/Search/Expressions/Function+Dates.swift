internal import CSearch

// The functions on dates. A date is a number of seconds since 1970, and the time zone is UTC.
extension Function {
    private static let defaultFormat = Array("%FT%TZ".utf8)
    /// The longest result of `timefmt`.
    private static let formattedBytesMax = 1024

    /// Null if an argument is not a date, or does not have the format.
    func applyToDate(_ arguments: [Value]) -> Value {
        let format = (arguments.count > 1 ? arguments[1].text ?? [] : Self.defaultFormat) + [0]
        if self == .parsetime {
            var seconds: Int64 = 0
            guard let text = arguments[0].text,
                unsafe skein_parse_time(text + [0], format, &seconds) != 0
            else { return .null }
            return .number(Double(seconds))
        }
        guard let number = arguments[0].numberOrZero,
            let seconds = Int64(exactly: number.rounded(.towardZero))
        else { return .null }
        if self == .timefmt {
            var text = [UInt8](repeating: 0, count: Self.formattedBytesMax)
            let count = unsafe skein_format_time(&text, Self.formattedBytesMax, format, seconds)
            return count > 0 ? .text(Array(text[..<count])) : .null
        }
        let date = skein_split_time(seconds)
        guard number >= 0, date.is_valid != 0 else { return .null }
        let result: Int64 =
            switch self {
            case .minute: seconds - seconds % 60
            case .hour: seconds - seconds % 3600
            case .day: seconds - seconds % 86_400
            case .month: seconds - seconds % 86_400 - (date.day_of_month - 1) * 86_400
            case .year: date.year
            case .dayofweek: date.day_of_week
            case .dayofmonth: date.day_of_month
            case .dayofyear: date.day_of_year
            default: date.month
            }
        return .number(Double(result))
    }
}
