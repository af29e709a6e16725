internal import Access
internal import Bytes
internal import Cluster
internal import Commands
internal import Directives
@_spi(Admin) internal import Engine
internal import Membership
internal import NodeCore
internal import RESP
internal import Raft
internal import Sessions
internal import Settings

// The nodes' side of `standby-of`. `StandbyFollower` does the work, as an importer (`ImportFence`).
//
//     SKEIN.STANDBY STATE                  the encoded `StandbyRecord`
//     SKEIN.STANDBY PROMOTE                asks the follower to promote the cluster
//
// Only for the follower:
//
//     SKEIN.STANDBY BEGIN                  replies with the id of a new import, which shuts out earlier followers
//     SKEIN.STANDBY ALIVE                  confirms that it works: see `HelperWatchdog`
//     SKEIN.STANDBY ADOPT name value ...   takes over the primary's users and directives
//     SKEIN.STANDBY REPORT record          stores its progress. The phase `promoted` opens the cluster
extension Engine {
    private typealias Values = [String: [UInt8]]

    /// The directives that do not come from the primary.
    private static let ownDirectives =
        ["standby-of", "archive-url", "import-mode", "eviction-hold"] + PlacementPolicies.directives

    mutating func standby(_ index: Int, _ request: NodeRequest) -> NodeCommandStep? {
        if request.count == 2, request.word(1) == "state" {
            let bytes = standbyRecord.encoded
            return reply(index) { $0.bulk(bytes.span) }
        }
        if request.count == 2, request.word(1) == "alive" {
            do { try requireFollower(index) } catch { return reply(index, error.error) }
            watchdogs.follower.confirm(now: context.now.boot)
            return reply(index) { $0.ok() }
        }
        let change: Result<(values: Values, result: Int), SettingsRefusal>
        do throws(SettingsRefusal) {
            change = .success(try standbyChange(index, request))
        } catch { change = .failure(error) }
        switch changeSettings(index, request, { _ in change }) {
        case nil: return nil
        case .failure(let refusal): return reply(index, refusal.error)
        case .success(let id):
            return reply(index) { if id == 0 { $0.ok() } else { $0.integer(Int64(id)) } }
        }
    }

    /// Refuses a place that the configuration file does not allow, and a `standby-of` that was meant for the standby, but was
    /// sent to its primary.
    func checkArchivePlaces(of changed: Configuration, setBy index: Int) throws(ConfigSetError) {
        let (file, current) = (membership.settings.file.archive, context.configuration.archive)
        // The Kubernetes operator writes the files, too.
        let isOperator = clients.userName(index) == Array(HostSecrets.operatorUser.utf8)
        for (name, url) in [
            ("archive-url", changed.archive.url), ("standby-of", changed.archive.standbyOf),
        ]
        where !isOperator && !file.allows(url, besides: current) {
            throw .failed(
                directive: name,
                reason:
                    "archive-allowed-urls in this node's configuration file does not allow that place"
            )
        }
        guard changed.isStandby, !context.configuration.isStandby,
            changed.archive.standbyOf == changed.archive.url
        else { return }
        throw .failed(directive: "standby-of", reason: "that is this cluster's own archive")
    }

    /// What else changes when an operator sets `standby-of`. The follower must write nothing more, and a cluster that
    /// has taken writes meanwhile must not pass for a copy.
    func settings(forStandbyOf url: String) -> [String: [UInt8]] {
        let old = context.configuration.archive.standbyOf
        guard url != old else { return [:] }
        var record = url.isEmpty || old.isEmpty ? StandbyRecord() : standbyRecord
        record.isPromoting = false
        var values = Self.settings(endingImport: context.access.importID)
        values[StandbyRecord.key] = record.encoded
        return values
    }

    private func standbyChange(_ index: Int, _ request: NodeRequest) throws(SettingsRefusal) -> (
        values: Values, result: Int
    ) {
        try Self.require(context.configuration.isStandby, "ERR This cluster is not a standby")
        var record = standbyRecord
        switch (request.word(1), request.count) {
        case ("promote", 2):
            try Self.require(
                record.phase != .superseded, "ERR Too late: another cluster was promoted")
            try Self.require(!record.isPromoting, "INPROG A promotion is already in progress")
            record.isPromoting = true
            return ([StandbyRecord.key: record.encoded], 0)
        case ("begin", 2):
            try requireFollower(index)
            try Self.require(hostsFollower, "ERR Another node hosts the follower")
            record.node = membership.id.raw
            var values = Self.settings(forImport: nextImportID)
            values[StandbyRecord.key] = record.encoded
            return (values, Int(nextImportID))
        case ("adopt", 2...) where request.count.isMultiple(of: 2):
            try requireCurrentFollower(index)
            return (try settings(adopting: request), 0)
        case ("report", 3):
            try requireCurrentFollower(index)
            return (try settings(reporting: request.arguments[2]), 0)
        default: throw SettingsRefusal(error: "ERR syntax error")
        }
    }

    private func settings(reporting bytes: [UInt8]) throws(SettingsRefusal) -> Values {
        guard var record = StandbyRecord(decoding: bytes) else {
            throw SettingsRefusal(error: "ERR syntax error")
        }
        let stored = standbyRecord
        record.node = stored.node
        record.isPromoting = stored.isPromoting && [.loading, .following].contains(record.phase)
        var values: Values = [:]
        if record.phase == .promoted {
            values = Self.settings(endingImport: context.access.importID)
            values["standby-of"] = []
        }
        values[StandbyRecord.key] = record.encoded
        return values
    }

    private func settings(adopting request: NodeRequest) throws(SettingsRefusal) -> Values {
        var offered: Values = [:]
        for at in stride(from: 2, to: request.count, by: 2) {
            offered[request.word(at)] = request.arguments[at + 1]
        }
        var values = offered.filter {
            Directive.named($0.key)?.change == .clusterWide && !Self.ownDirectives.contains($0.key)
        }
        guard let encoded = offered[ClusterSettings.usersKey] else { return values }
        var users = standbyUsers
        do {
            let primary = try UserTable(decoding: encoded, reusing: users.table)
            try users.adopt(primary)
            if primary.anonymous != nil, users.table.anonymous == nil {
                values["requirepass"] = nil
            }
        } catch {
            // Every node would stop at users that it cannot read.
            throw SettingsRefusal(error: "ERR The primary's users need a newer program")
        }
        let merged = users.table.encoded
        try Self.require(
            merged.count <= ClusterSettings.usersBytesMax,
            "ERR The users of the primary and of the standby are too large together. Delete some on either side"
        )
        values[ClusterSettings.usersKey] = merged
        values[Membership.adoptedUsersKey] = users.adopted
        return values
    }

    private func requireFollower(_ index: Int) throws(SettingsRefusal) {
        try Self.require(
            clients.userName(index) == Array(HostSecrets.followerUser.utf8),
            "ERR Only the node's own follower may do that")
    }

    private func requireCurrentFollower(_ index: Int) throws(SettingsRefusal) {
        try requireFollower(index)
        let id = clients.importID(of: index) ?? 0
        if let error = ImportFence.refusal(of: id, current: context.access.importID) {
            throw SettingsRefusal(error: error)
        }
    }

    private static func require(_ condition: Bool, _ error: String) throws(SettingsRefusal) {
        guard condition else { throw SettingsRefusal(error: error) }
    }
}
