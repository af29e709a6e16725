internal import JSONCoding

/// The state of a cluster with `standby-of`.
public struct StandbySummary: Sendable {
    /// The follower confirms only every five seconds that it is current.
    private static let lagMillisecondsMax = 20_000

    /// As in `INFO standby`.
    public let url, state: String
    /// The name of the node that hosts the follower.
    private let node: String?
    private let lagMilliseconds: Int
    /// Why the follower fails.
    public let error: String?

    /// Nil without `standby-of`.
    init?(_ replies: [NodeStatus]) {
        guard let newest = replies.max(by: { $0.settingsVersion < $1.settingsVersion }),
            let url = newest.standby["url"]
        else { return nil }
        let fields = newest.standby
        self.url = url
        state = fields["state"] ?? ""
        node = Int(fields["node"] ?? "").flatMap { $0 > 0 ? newest.name(of: $0) : nil }
        lagMilliseconds = Int(fields["lag_ms"] ?? "") ?? 0
        error = fields["error"].flatMap { $0.isEmpty ? nil : $0 }
    }

    /// One line for `skein status`.
    public var line: String { "standby of \(url): \(state), follower on \(node ?? "no node")" }

    /// Nil if the standby needs no attention.
    var warning: String? {
        if state == "superseded" { return "the archive has ended: another cluster was promoted" }
        if let error { return "the standby does not follow: \(error)" }
        guard lagMilliseconds >= Self.lagMillisecondsMax else { return nil }
        return "the standby lags by \(lagMilliseconds / 1000) s, so a promotion would take longer"
    }

    /// The schema `Standby` of docs/openapi.yaml.
    var json: JSON {
        [
            "url": .string(url), "state": .string(state), "node": JSON(node),
            "lag_ms": .integer(lagMilliseconds), "warning": JSON(warning),
        ]
    }
}
