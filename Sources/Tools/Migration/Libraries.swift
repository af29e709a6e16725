import RESP
internal import ToolSupport

/// Copies libraries of functions. Skein may refuse one that its source has accepted, and that must never go unnoticed.
final class Libraries {
    private let target: ImportTarget
    private let skipsUnsupported: Bool
    /// The first lines of the refused libraries, which name them.
    private(set) var leftOut: Set<String> = []

    init(_ target: ImportTarget, skipsUnsupported: Bool) {
        self.target = target
        self.skipsUnsupported = skipsUnsupported
    }

    /// Loads a library. If Skein refuses it, this throws, or warns and returns false.
    @discardableResult
    func load(_ code: [UInt8]) throws -> Bool {
        let command = words("FUNCTION", "LOAD", "REPLACE") + [code]
        let error = try target.retrying { node -> String? in
            let reply = try node.call(all: [command])[0]
            if let text = reply.errorText, text.hasPrefix("ERR") { return text }
            try ImportTarget.check(reply, of: command)
            return nil
        }
        guard let error else { return true }
        let title = String(decoding: code.prefix(120).prefix { $0 != 0x0A }, as: UTF8.self)
        let problem = "Skein refuses the library '\(title)' (\(error))"
        guard skipsUnsupported else {
            throw ImportTarget.Refusal(
                description:
                    "\(problem): change or delete it, or pass --skip-unsupported to continue without it"
            )
        }
        if leftOut.insert(title).inserted { say("warning: \(problem); leaving it out") }
        return false
    }

    /// Makes the cluster's libraries equal to the source's. Returns how many were copied or deleted.
    func reconcile(with source: Source) throws -> Int {
        guard source.hasFunctions else { return 0 }
        let list = words("FUNCTION", "LIST", "WITHCODE")
        var theirs: [[UInt8]: [UInt8]] = [:]
        for primary in source.primaries {
            let reply = try primary.connection.call(all: [list])[0]
            if let error = reply.errorText {
                throw ImportTarget.Refusal(
                    description: "the source's functions cannot be compared: \(error)")
            }
            theirs.merge(Self.codes(in: reply)) { first, _ in first }
        }
        var surplus = Self.codes(in: try target.perform([list])[0])
        var copied = 0
        for (name, code) in theirs {
            if surplus[name] != code {
                // An older version of a refused library must not stand in for it.
                guard try load(code) else { continue }
                copied += 1
            }
            surplus[name] = nil
        }
        for name in surplus.keys {
            let command = words("FUNCTION", "DELETE") + [name]
            try target.retrying { node in
                let reply = try node.call(all: [command])[0]
                if !Self.isRepetition(reply) { try ImportTarget.check(reply, of: command) }
            }
        }
        return copied + surplus.count
    }

    /// Whether FUNCTION DELETE has failed only because an earlier attempt has succeeded.
    static func isRepetition(_ reply: ParsedReply) -> Bool {
        reply.errorText?.hasPrefix("ERR Library not found") == true
    }

    /// The code by name, from a reply to FUNCTION LIST.
    private static func codes(in reply: ParsedReply) -> [[UInt8]: [UInt8]] {
        var codes: [[UInt8]: [UInt8]] = [:]
        for library in reply.elements {
            codes[library["library_name"].word] = library["library_code"].word
        }
        return codes
    }
}
