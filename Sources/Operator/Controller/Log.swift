internal import FoundationEssentials
internal import Glibc
internal import JSONCoding

/// Writes `TIME event name=value ...` to standard output, unbuffered, so that a crash loses no line.
public func log(_ event: String, _ fields: KeyValuePairs<String, String> = [:]) {
    // Quoting also keeps a spec from forging a line.
    let pairs = fields.map { name, value in
        let isPlain = value.utf8.allSatisfy { $0 > 0x22 && $0 < 0x7F }
        return " \(name)=\(isPlain ? value : JSON.string(value).text)"
    }
    let time = Date.ISO8601FormatStyle(includingFractionalSeconds: true).format(Date())
    let line = "\(time) \(event)\(pairs.joined())\n"
    _ = write(STDOUT_FILENO, line, line.utf8.count)
}
