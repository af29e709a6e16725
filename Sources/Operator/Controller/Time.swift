internal import FoundationEssentials
internal import JSONCoding

/// Seconds since 1970.
func currentTime() -> Int { Int(Date().timeIntervalSince1970) }

/// Kubernetes writes times as in RFC 3339.
extension JSON {
    init(time: Int?) {
        self.init(
            time.map { Date.ISO8601FormatStyle().format(Date(timeIntervalSince1970: Double($0))) })
    }

    var time: Int? {
        (try? Date.ISO8601FormatStyle().parse(plain)).map { Int($0.timeIntervalSince1970) }
    }
}
