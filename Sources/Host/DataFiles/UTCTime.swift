internal import Glibc

/// Formats and parses UTC times such as `2026-12-18T01:00:04.120Z`.
public enum UTCTime {
    public static func text(seconds: Int64) -> String { format(seconds, "%Y-%m-%dT%H:%M:%SZ") }

    /// With milliseconds.
    public static func text(milliseconds: Int64) -> String {
        let fraction = String(1000 + milliseconds % 1000).dropFirst()
        return format(milliseconds / 1000, "%Y-%m-%dT%H:%M:%S") + ".\(fraction)Z"
    }

    public static func format(_ seconds: Int64, _ pattern: String) -> String {
        var time = time_t(seconds)
        var parts = tm()
        gmtime_r(&time, &parts)
        var bytes = [CChar](repeating: 0, count: 64)
        let count = strftime(&bytes, bytes.count, pattern, &parts)
        return String(decoding: bytes[..<count].map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }

    /// Parses either format above, to milliseconds since 1970; nil for any other text.
    public static func milliseconds(_ text: String) -> Int64? {
        let numbers = text.split { !$0.isASCII || !$0.isNumber }.compactMap { Int32($0) }
        guard numbers.count == 6 || numbers.count == 7 else { return nil }
        var parts = tm()
        (parts.tm_year, parts.tm_mon, parts.tm_mday) = (
            numbers[0] - 1900, numbers[1] - 1, numbers[2]
        )
        (parts.tm_hour, parts.tm_min, parts.tm_sec) = (numbers[3], numbers[4], numbers[5])
        let seconds = Int64(timegm(&parts))
        guard numbers.count == 7 else {
            return self.text(seconds: seconds) == text ? seconds * 1000 : nil
        }
        let time = seconds * 1000 + Int64(numbers[6])
        return self.text(milliseconds: time) == text ? time : nil
    }
}
