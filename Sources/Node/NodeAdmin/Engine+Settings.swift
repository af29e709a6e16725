internal import Access
internal import AccessControl
internal import Bytes
internal import Cluster
internal import Commands
internal import Directives
@_spi(Admin) internal import Engine
internal import Groups
internal import Membership
internal import NodeCore
internal import RESP
internal import Raft
internal import Sessions
internal import Settings

/// CONFIG and its subcommands.
extension Engine {
    mutating func config(
        _ index: Int, _ command: NodeCommand.ConfigCommand, _ request: NodeRequest
    ) -> NodeCommandStep? {
        switch command {
        case .get:
            let values = context.configuration.get((2..<request.count).map { request.text($0) })
            return reply(index) { $0.map(values) }
        case .set where request.changesStoredDirectives:
            return changeStoredDirectives(index, request)
        case .set:
            return setConfiguration(index, request)
        case .resetStatistics:
            context.diagnostics.reset(replicas: groups.replicaCounts)
            return reply(index) { $0.ok() }
        case .rewrite: return rewriteConfiguration(index)
        case .help:
            return reply(index) {
                $0.help([
                    "CONFIG <subcommand>:", "GET <pattern> [<pattern> ...]",
                    "SET <directive> <value> [<directive> <value> ...]", "RESETSTAT", "REWRITE",
                ])
            }
        }
    }

    /// CONFIG SET on behalf of another node's client, for directives that need neither the system group nor the host.
    /// Returns the error.
    mutating func setOwnDirectives(_ words: [String]) -> String? {
        guard words.count.isMultiple(of: 2) else {
            return "ERR wrong number of arguments for 'config|set' command"
        }
        var changed = context.configuration
        do throws(ConfigSetError) {
            try changed.set(words)
            try checkCapacity(for: changed)
        } catch { return error.reply }
        let names = stride(from: 0, to: words.count, by: 2).map { words[$0] }
        guard names.allSatisfy({ Directive.named($0)?.isOfCluster != true }),
            changed.tls == context.configuration.tls,
            changed.peerSecurity == context.configuration.peerSecurity
        else { return "ERR Send cluster-wide directives, and those of TLS, directly to a node" }
        adopt(changed)
        return nil
    }

    private mutating func adopt(_ changed: Configuration) {
        let hello = membership.hello(peers, context)
        context.configuration = changed
        if membership.hello(peers, context) != hello { membership.sendHelloAgain(&peers, context) }
        // `maxmemory` may have been lowered.
        context.reconcile(at: Instant(nanoseconds: .min))
        clients.configurationChanged(&context)
    }

    mutating func setConfiguration(_ index: Int, _ request: NodeRequest)
        -> NodeCommandStep?
    {
        guard request.count % 2 == 0 else {
            return reply(index, "ERR wrong number of arguments for 'config|set' command")
        }
        var changed = context.configuration
        do throws(ConfigSetError) {
            let words = (2..<request.count).map { request.text($0) }
            try changed.set(words)
            try Configuration.refuseComments(in: words)
            try checkCapacity(for: changed)
            try checkArchivePlaces(of: changed, setBy: index)
        } catch {
            guard case .unknown(let name) = error,
                let at = (2..<request.count).first(where: { request.text($0) == name })
            else { return reply(index, error.reply) }
            // Print the raw name, which may be invalid UTF-8.
            let bytes = request.arguments[at]
            return reply(index) {
                $0.error(
                    "ERR Unknown option or number of arguments for CONFIG SET - '",
                    bytes.span.beforeZero, "'")
            }
        }
        let directives = stride(from: 2, to: request.count, by: 2).compactMap {
            Directive.named(request.text($0))
        }
        let own = context.configuration
        if changed.tls != own.tls || changed.peerSecurity != own.peerSecurity,
            own.tls.isOn || own.peerSecurity.usesCertificates || own.etcd.usesTLS
        {
            guard let result = clients.askHost(index, .loadCredentials(changed)) else {
                return clients.retryLater(index, context)
            }
            if case .failed(let reason) = result {
                let name = directives.first { $0.name.hasPrefix("tls-") }?.name ?? ""
                return reply(
                    index,
                    ConfigSetError.failed(
                        directive: name, reason: "Unable to update TLS configuration. \(reason)"
                    ).reply)
            }
        }
        let policyError = policyRefusal(ofSetting: directives, in: changed)
        // Outside a cluster only a value that changes nothing is accepted.
        if directives.contains(where: \.isReplicationFactor), !clients.hasProposedSettings(index),
            context.whyNoMember == nil || changed.replicationFactor != own.replicationFactor
        {
            if let refusal = refusal(index) { return reply(index, refusal) }
            guard let map = currentMap(index) else { return clients.retryLater(index, context) }
            if map.replicationFactor != changed.replicationFactor {
                if let policyError { return reply(index, policyError) }
                return submit(.replicate(factor: UInt8(changed.replicationFactor)), index)
            }
        }
        let shared = directives.filter { $0.change == .clusterWide }
        if !shared.isEmpty {
            let importer = clients.importID(of: index)
            let current = context.access.importID
            let implied = settings(forStandbyOf: changed.archive.standbyOf)
                .merging(settings(forArchiveURL: changed.archive.url)) { $1 }
            let outcome = changeSettings(index, request) { users in
                if let error = importer.flatMap({ ImportFence.refusal(of: $0, current: current) }) {
                    return .failure(SettingsRefusal(error: error))
                }
                if let policyError { return .failure(SettingsRefusal(error: policyError)) }
                var values = implied
                for directive in shared {
                    values[directive.mainName] = Array(directive.value(in: changed).utf8)
                }
                // An operator who opens the cluster by hand ends the import.
                if values["import-mode"] != nil, !changed.importMode, importer == nil {
                    values.merge(Self.settings(endingImport: current)) { $1 }
                }
                if values["requirepass"] != nil {
                    users.setDefaultPassword(changed.requirepass)
                    values[ClusterSettings.usersKey] = users.encoded
                }
                return .success((values, 0))
            }
            guard let outcome else { return nil }
            if case .failure(let refusal) = outcome { return reply(index, refusal.error) }
            // The cluster has only the password's digest.
            if UserTable.hashed(password: changed.requirepass) == context.configuration.requirepass
            {
                context.configuration.requirepass = changed.requirepass
            }
        }
        // The cluster's values are in force already, and another change may have replaced them since.
        let local = directives.filter { !$0.isOfCluster }.flatMap {
            [$0.name, $0.value(in: changed)]
        }
        changed = context.configuration
        do { try changed.set(local) } catch { return reply(index, error.reply) }
        adopt(changed)
        return reply(index) { $0.ok() }
    }

    /// The error reply if the nodes could not meet the placement policy after a CONFIG SET of these directives.
    private func policyRefusal(ofSetting directives: [Directive], in changed: Configuration)
        -> String?
    {
        let relevant = directives.filter {
            $0.isReplicationFactor || PlacementPolicies.directives.contains($0.name)
        }
        guard let first = relevant.first, let map = membership.map else { return nil }
        var values: [String: [UInt8]] = [:]
        for directive in relevant {
            values[directive.name] = Array(directive.value(in: changed).utf8)
        }
        let down = map.members.map(\.id).filter { !context.reaches(NodeID($0)) }
        let reason =
            map.refusal(ofSetting: values, replicationFactor: changed.replicationFactor)
            ?? map.refusal(ofMovingSystemGroupBy: values, down: down)
        return reason.map {
            ConfigSetError.failed(directive: first.name, reason: $0).reply
        }
    }

    private mutating func rewriteConfiguration(_ index: Int) -> NodeCommandStep? {
        guard !context.diagnostics.host.configurationFile.isEmpty else {
            return reply(index, "ERR The server is running without a config file")
        }
        let configuration = context.configuration
        var plain = UserTable.initial
        plain.setDefaultPassword(configuration.requirepass)
        let users =
            !configuration.access.file.isEmpty
            ? nil : context.access.users.encoded == plain.encoded ? [] : context.access.users.lines
        switch clients.askHost(index, .rewriteConfiguration(users: users)) {
        case nil: return clients.retryLater(index, context)
        case .failed(let reason): return reply(index, "ERR Rewriting config file: \(reason)")
        case .done:
            _ = clients.takeRefusal(index)
            membership.filesWritten(users: users != nil, directives: true, context)
            return reply(index, nil)
        }
    }

    /// Refuses a `maxclients` that exceeds the process's limit of file descriptors.
    private func checkCapacity(for changed: Configuration) throws(ConfigSetError) {
        let headroom = context.diagnostics.host.clientsMax
        guard headroom > 0, changed.maxclients > headroom,
            changed.maxclients > context.configuration.maxclients
        else { return }
        throw .failed(
            directive: "maxclients",
            reason:
                "The operating system is not able to handle that many clients. Raise the limit on open files, or try with \(headroom)"
        )
    }
}

/// Commands that change the cluster's settings. Each stays in its client's input and runs again until its change is through.
extension Engine {
    struct SettingsRefusal: Error { let error: String }

    /// Advances the client's change. Returns nil while the command must wait, and then the number that `compute` returned.
    ///
    /// - Parameter compute: gets a copy of the current users, and returns the new values. It is called again if another
    ///   change comes first.
    mutating func changeSettings(
        _ index: Int, _ request: NodeRequest,
        _ compute: (inout UserTable) -> Result<
            (values: [String: [UInt8]], result: Int), SettingsRefusal
        >
    ) -> Result<Int, SettingsRefusal>? {
        let session = clients.sessions[index].id
        let uncertain = SettingsRefusal(error: Self.unconfirmedChange)
        let isLate = clients.takeRefusal(index) != nil
        if let reason = context.cluster.muteReason {
            return .failure(SettingsRefusal(error: "CLUSTERDOWN \(reason)"))
        }
        let progress = groups.replicas.withControl {
            membership.progress(of: session, &$0, &peers, &context)
        }
        switch progress {
        case .done(let result): return .success(result)
        case .unknown: return .failure(uncertain)
        case .mayBegin where !isLate && context.access.isCurrent:
            // The change commits only on top of these very users, so a revoked permission cannot be used once more.
            if let error = clients.recheck(index, request, &context) {
                return .failure(SettingsRefusal(error: error))
            }
            var users = context.access.users
            switch compute(&users) {
            case .failure(let refusal): return .failure(refusal)
            case .success(let (values, result)):
                if let reason = Membership.refusal(
                    ofUsersIn: values, clusterVersion: context.cluster.clusterVersion, context)
                {
                    return .failure(
                        SettingsRefusal(error: "ERR Nothing was changed, because \(reason)"))
                }
                let isSubmitted = groups.replicas.withControl {
                    membership.change(values, for: session, result: result, &$0, &peers, &context)
                }
                guard isSubmitted else {
                    let error =
                        context.cluster.clusterVersion < ClusterSettings.largeUsersSince
                        ? "ERR The cluster's users and settings must not exceed \(ClusterSettings.bytesMax) bytes"
                        : "ERR The cluster's users must not exceed \(ClusterSettings.usersBytesMax) bytes, and its other settings \(ClusterSettings.bytesMax) bytes"
                    return .failure(SettingsRefusal(error: error))
                }
                clients.proposedSettings(index, request, context)
            }
        case .mayBegin, .pending:
            guard isLate else { break }
            let (result, wasSent) = membership.endChange(of: session)
            let down = SettingsRefusal(
                error: "CLUSTERDOWN The system group has no leader, nothing was changed")
            return result.map { .success($0) } ?? .failure(wasSent ? uncertain : down)
        }
        _ = clients.retryLater(index, context)
        return nil
    }

    /// SKEIN.IMPORT: see `ImportFence`.
    ///
    ///     BEGIN       replies with the id of a new import, which takes over from the one before
    ///     RENEW id    replaces the id by the next one, which shuts out the importer's own lost writes
    ///     END id      ends that import and `import-mode`
    ///     ENDED       replies with the id of the last import that has ended
    ///
    /// RENEW adds 1 to the id, END adds 2, and BEGIN at least 3. So RENEW and END can tell their own repetitions.
    mutating func changeImport(_ index: Int, _ request: NodeRequest) -> NodeCommandStep? {
        let current = context.access.importID
        let change: Result<(values: [String: [UInt8]], result: Int), SettingsRefusal>
        switch (request.word(1), request.count) {
        case ("begin", 2) where context.configuration.isStandby:
            change = .failure(SettingsRefusal(error: "READONLY This cluster is a standby"))
        case ("begin", 2):
            change = .success((Self.settings(forImport: nextImportID), Int(nextImportID)))
        case ("ended", 2):
            let id = context.access.endedImportID
            return reply(index) { $0.integer(Int64(id)) }
        case ("renew", 3), ("end", 3):
            guard let id = UInt32(request.word(2)), id < ImportFence.idMax else {
                return reply(index, "ERR value is not an integer or out of range")
            }
            let renews = request.word(1) == "renew"
            if id == current {
                let values =
                    renews ? Self.settings(forImport: id + 1) : Self.settings(endingImport: id)
                change = .success((values, 0))
            } else if current == id + (renews ? 1 : 2) {
                change = .success((Self.settings(forImport: current), 0))
            } else {
                let error = ImportFence.refusal(of: id, current: current) ?? ""
                change = .failure(SettingsRefusal(error: error))
            }
        default: return reply(index, "ERR syntax error")
        }
        switch changeSettings(index, request, { _ in change }) {
        case nil: return nil
        case .failure(let refusal): return reply(index, refusal.error)
        case .success(let id):
            return reply(index) { if id == 0 { $0.ok() } else { $0.integer(Int64(id)) } }
        }
    }

    /// Ids follow the seconds since 2025, so that a cluster which was restored or recreated does not repeat one.
    var nextImportID: UInt32 {
        let seconds = (context.clusterTime ?? 0) / 1000 - 1_735_689_600
        return max(
            context.access.importID + 3, min(UInt32(clamping: seconds), ImportFence.idMax / 8 * 7))
    }

    static func settings(forImport id: UInt32) -> [String: [UInt8]] {
        [Membership.importKey: Array("\(min(id, ImportFence.idMax))".utf8)]
    }

    static func settings(endingImport id: UInt32) -> [String: [UInt8]] {
        let values = ["import-mode": "no", Membership.endedImportKey: "\(id)"]
        return settings(forImport: id + 2).merging(values.mapValues { Array($0.utf8) }) { $1 }
    }

    /// ACL.
    mutating func access(_ index: Int, _ command: NodeCommand.AccessCommand, _ request: NodeRequest)
        -> NodeCommandStep?
    {
        let directives = context.configuration.access
        switch command {
        case .setUser:
            guard
                request.arguments.reduce(0, { $0 + $1.count + 1 })
                    <= EngineLimits.accessCommandBytesMax
            else {
                return reply(
                    index,
                    "ERR The rules must not exceed \(EngineLimits.accessCommandBytesMax) bytes")
            }
            return changeUsers(index, request) { (users) throws(AccessError) in
                try users.set(
                    request.arguments[2], Array(request.arguments[3...]),
                    hasAllChannels: directives.hasAllChannels)
                return nil
            }
        case .deleteUsers:
            let names = request.arguments[2...]
            guard !names.contains(User.defaultName) else {
                return reply(index, "ERR The 'default' user cannot be removed")
            }
            return changeUsers(index, request) { users in names.count { users.remove($0) } }
        case .load where directives.file.isEmpty, .save where directives.file.isEmpty:
            return reply(
                index,
                "ERR This Redis instance is not configured to use an ACL file. Users are stored in the cluster without one; only ACL LOAD and ACL SAVE need the directive aclfile"
            )
        case .load:
            switch clients.askHost(index, .readUsers) {
            case nil: return clients.retryLater(index, context)
            case .failed(let reason): return reply(index, "ERR Error loading ACLs, \(reason)")
            case .done(let text):
                let password = context.configuration.requirepass
                return changeUsers(index, request) { (users) throws(AccessError) in
                    users = try UserTable(
                        lines: UserTable.lines(ofFile: text), password: password,
                        hasAllChannels: directives.hasAllChannels)
                    return nil
                }
            }
        case .save:
            let text: [UInt8] = context.access.users.listing.joined(separator: [0x0A]) + [0x0A]
            switch clients.askHost(index, .writeUsers(text)) {
            case nil: return clients.retryLater(index, context)
            case .failed(let reason):
                return reply(index, "ERR There was an error trying to save the ACLs: \(reason)")
            case .done:
                _ = clients.takeRefusal(index)
                membership.filesWritten(users: true, directives: false, context)
                return reply(index, nil)
            }
        default: return clients.access(index, command, request, &context)
        }
    }

    /// - Parameter change: returns the number to reply with; nil for `OK`.
    private mutating func changeUsers(
        _ index: Int, _ request: NodeRequest,
        _ change: (inout UserTable) throws(AccessError) -> Int?
    ) -> NodeCommandStep? {
        let outcome = changeSettings(index, request) { users in
            do throws(AccessError) {
                let count = try change(&users)
                return .success(([ClusterSettings.usersKey: users.encoded], count ?? -1))
            } catch { return .failure(SettingsRefusal(error: "ERR \(error)")) }
        }
        switch outcome {
        case nil: return nil
        case .failure(let refusal): return reply(index, refusal.error)
        case .success(let count):
            return reply(index) { if count < 0 { $0.ok() } else { $0.integer(Int64(count)) } }
        }
    }

    /// `SKEIN.PROXY TOKEN` in a cluster that has no key for tokens yet.
    mutating func issueFirstToken(_ index: Int, _ request: NodeRequest) -> NodeCommandStep? {
        // Another node's key may have come first.
        let current = context.access.tokenKey
        guard let key = current.isEmpty ? LoginToken.makeKey(context.access.secrets) : current
        else { return reply(index, "ERR This node has no source of randomness") }
        switch changeSettings(index, request, { _ in .success(([Membership.tokenKey: key], 0)) }) {
        case nil: return nil
        case .failure(let refusal): return reply(index, refusal.error)
        case .success: return clients.issueToken(index, &context)
        }
    }
}

extension Directive {
    /// It is part of the map itself, not of the map's settings.
    fileprivate var isReplicationFactor: Bool { name == "replication-factor" }

    /// Whether CONFIG SET changes it for all nodes.
    var isOfCluster: Bool { change == .clusterWide || isReplicationFactor }
}
