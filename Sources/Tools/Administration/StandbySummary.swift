internal import JSONCoding

/// The state of a cluster with `standby-of`.
public struct StandbySummary: Sendable {

    /// As in `INFO standby`.
    public let url, state: String
    /// The name of the node that hosts the follower.
    private let node: String?
    private let lagMilliseconds: Int
    private let isLagging: Bool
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
        isLagging = replies.contains { $0.warnings.contains("standby-lagging") }
        error = fields["error"].flatMap { $0.isEmpty ? nil : $0 }
    }

    /// One line for `skein status`.
    public var line: String { "standby of \(url): \(state), follower on \(node ?? "no node")" }

    /// Nil if the standby needs no attention.
    var warning: String? {
        if state == "superseded" { return "the archive has ended: another cluster was promoted" }
        if let error { return "the standby is failing: \(error)" }
        guard isLagging else { return nil }
        return
            "the standby lags by \(lagMilliseconds / 1000) s. Check the primary's archive, and the follower's CPU time"
    }

    /// The schema `Standby` of docs/using/openapi.yaml.
    var json: JSON {
        [
            "url": .string(url), "state": .string(state), "node": JSON(node),
            "lag_ms": .integer(lagMilliseconds), "warning": JSON(warning),
        ]
    }
}
