import CConsole
import JSONCoding

/// The directives' descriptions and defaults, from the copy of conf/skein.conf that is built into the gateway.
/// `ManualTests` verifies that the file has every directive of the server, with its default.
enum Manual {
    private struct Entry {
        let name: String
        let section: String
        let description: String
        let defaultValue: String
    }

    private static let entries: [Entry] = {
        let file = skein_console_manual()
        return parse(
            String(
                decoding: UnsafeRawBufferPointer(start: file.bytes, count: file.count),
                as: UTF8.self))
    }()

    /// Adds `section`, `description` and `default` to each row of a settings report, and puts the rows in the manual's
    /// order. Directives that only a newer node knows come last, unchanged.
    static func describe(_ report: JSON) -> JSON {
        var rest = report["settings"].elements
        var rows: [JSON] = []
        for entry in entries {
            guard let at = rest.firstIndex(where: { $0["name"].plain == entry.name }) else {
                continue
            }
            let added: JSON = [
                "section": .string(entry.section), "description": .string(entry.description),
                "default": .string(entry.defaultValue),
            ]
            rows.append(.object(rest.remove(at: at).fields + added.fields))
        }
        return .object(
            report.fields.map { $0.0 == "settings" ? ($0.0, JSON.array(rows + rest)) : $0 })
    }

    /// A comment describes the directives below it, up to the next empty line. `#name value` is a directive with its default.
    private static func parse(_ text: String) -> [Entry] {
        var entries: [Entry] = []
        var section = ""
        var comment: [Substring] = []
        for line in text.split(separator: "\n", omittingEmptySubsequences: false) {
            if line.isEmpty {
                comment = []
            } else if line.hasPrefix("##") {
                section = line.split(whereSeparator: { $0 == "#" || $0 == " " }).joined(
                    separator: " ")
            } else if line == "#" || line.hasPrefix("# ") {
                comment.append(line.dropFirst(2))
            } else {
                let words = line.drop { $0 == "#" }.split(separator: " ")
                guard let name = words.first else { continue }
                let value = words.dropFirst().joined(separator: " ")
                // Somebody may have put a password into the file before building.
                let isEmpty = value == "\"\"" || name.hasSuffix("pass") || name.hasSuffix("auth")
                entries.append(
                    Entry(
                        name: String(name), section: section, description: paragraphs(comment),
                        defaultValue: isEmpty ? "" : value))
            }
        }
        return entries
    }

    /// One line for each paragraph. Indented lines are tables and examples, and stay as they are.
    private static func paragraphs(_ comment: [Substring]) -> String {
        comment.split(separator: "").map {
            $0.joined(separator: $0.first?.first == " " ? "\n" : " ")
        }.joined(separator: "\n")
    }
}
