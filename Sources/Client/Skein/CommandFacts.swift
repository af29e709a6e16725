internal import NIOConcurrencyHelpers

/// What the server says of its commands: whether they may be sent again.
final class CommandFacts: Sendable {
    /// These work before the client has authenticated, and COMMAND does not.
    private let known = NIOLockedValueBox<[String: Repetition]>([
        "SKEIN.READY": .harmless, "SKEIN.HEALTH": .harmless, "SKEIN.PROXY": .harmless,
        // These are common among users who may not run COMMAND.
        "SKEIN.SESSION": .harmless, "SKEIN.RANGE": .harmless, "SCAN": .harmless, "GET": .harmless,
        "MGET": .harmless, "GETRANGE": .harmless, "SKEIN.CHANGES": .harmless,
        "SET": .once, "DEL": .once,
    ])

    func repetition(of name: String) -> Repetition? { known.withLockedValue { $0[name] } }

    /// Learns from the reply to COMMAND INFO: name, arity, flags, first key ...
    func learn(_ name: String, from info: Reply) -> Repetition {
        let facts = info.array?.first?.array ?? []
        var repetition = Repetition.never
        if facts.count > 3, let flags = facts[2].array?.map(\.string) {
            let hasKeys = facts[3].integer ?? 0 > 0 || flags.contains("movablekeys")
            if flags.contains("readonly")
                || flags.contains("fast") && !flags.contains("write") && !hasKeys
            {
                repetition = .harmless
            } else if flags.contains("write"), hasKeys {
                repetition = .once
            }
        }
        known.withLockedValue { $0[name] = repetition }
        return repetition
    }
}
