public import JSONCoding

/// The state of the archive, from the measurements of all nodes.
public struct ArchiveSummary: Sendable {
    public let url: String
    /// The name of the node that hosts the archiver; nil while the system group has no leader.
    public let node: String?
    /// The age of the oldest write that cannot be restored; 0 if there is none.
    public let lagMilliseconds: Int
    public let isLagging: Bool
    public let error: String?
    /// What the operator should know although new writes are restorable.
    public let notice: String?
    public let gaps: Int
    /// `baseTime` in milliseconds, or 0.
    public let baseMilliseconds: Int
    /// Of the newest restorable cut, base backup and verification, in seconds since 1970.
    public let cutTime, baseTime, verifiedTime: Int?

    /// Nil without `archive-url`.
    init?(_ replies: [NodeStatus]) {
        let newest = replies.max { $0.settingsVersion < $1.settingsVersion }
        guard let url = newest?.archive["url"] else { return nil }
        let reports = replies.filter { $0.archive["url"] == url }
        func highest(_ field: String) -> Int? {
            reports.compactMap { Int($0.archive[field] ?? "") }.filter { $0 > 0 }.max()
        }
        let host = reports.first { $0.archive["runs_here"] == "1" }
        self.url = url
        node = host.map { $0.name(of: $0.number) }
        lagMilliseconds = highest("lag_ms") ?? 0
        isLagging = highest("lagging") != nil
        func text(_ field: String) -> String? {
            ((host.map { [$0] } ?? []) + reports).map { $0.archive.text(field) }.first {
                !$0.isEmpty
            }
        }
        error = text("error")
        notice = text("notice")
        baseMilliseconds = highest("last_base_ms") ?? 0
        gaps = highest("gaps") ?? 0
        cutTime = highest("last_cut_time")
        baseTime = highest("last_base_time")
        verifiedTime = highest("last_verified_time")
    }

    private var lagText: String { "\(lagMilliseconds / 1000).\(lagMilliseconds / 100 % 10) s" }

    /// One line for `skein status`.
    public var line: String {
        let state =
            cutTime == nil
            ? (error == nil ? "no restorable point yet" : "failing")
            : lagMilliseconds > 0 ? "\(lagText) behind" : error == nil ? "up to date" : "failing"
        return "archive: \(url), \(state), archiver on \(node ?? "no node")"
    }

    /// Nil if the archive needs no attention.
    public var warning: String? {
        let nextStep = "See docs/operating/archive.md#when-the-archive-fails"
        guard isLagging else { return error.map { "the archive is failing: \($0). \(nextStep)" } }
        let cause =
            cutTime == nil
            ? "its first base backup is not complete"
            : "the storage is slow, or a group has no leader"
        return "the archive lags by \(lagText): \(error ?? cause). \(nextStep)"
    }

    /// The schema `Archive` of docs/using/openapi.yaml.
    public var json: JSON {
        [
            "url": .string(url), "node": JSON(node), "lag_ms": .integer(lagMilliseconds),
            "lagging": .bool(isLagging), "error": JSON(error), "warning": JSON(warning),
            "notice": JSON(notice),
            "gaps": .integer(gaps), "last_cut_time": JSON(cutTime),
            "last_base_time": JSON(baseTime), "last_verified_time": JSON(verifiedTime),
        ]
    }
}

extension ClusterAdmin {
    /// Has the archiver take an independent base backup, and returns its time in milliseconds since 1970.
    public func backUpToArchive(within limit: Duration) async throws -> Int {
        let deadline = ContinuousClock.now + limit
        var request: (host: String, time: Int)?
        while true {
            guard let archive = try await status().archive else {
                throw AdminError(.invalid, "the cluster has no archive: set archive-url")
            }
            if let request, archive.baseMilliseconds > request.time {
                return archive.baseMilliseconds
            }
            // Only the archiver's node remembers a request.
            if let host = archive.node, host != request?.host {
                let replies = try await askAll(["SKEIN.ARCHIVE", "BACKUP"]).replies
                request = replies.first { $0.node == host }.map { (host, $0.reply.integer) }
            }
            guard ContinuousClock.now < deadline else {
                throw AdminError(
                    .unavailable,
                    "the base backup is not complete yet: \(archive.warning ?? "it continues")")
            }
            try await Task.sleep(for: .milliseconds(250))
        }
    }
}
