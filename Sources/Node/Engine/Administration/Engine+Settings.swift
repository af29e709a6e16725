internal import Access
internal import Bytes
internal import Clients
internal import Cluster
internal import Commands
internal import Configuration
internal import Groups
internal import Membership
internal import NodeCore
internal import PeerProtocol
internal import Peers
internal import RESP
internal import Raft
internal import Replication
internal import Store

/// Commands that change or inspect the node: CONFIG, DEBUG, SAVE, SHUTDOWN and their like.
extension Engine {
    /// DEBUG, with the subcommands that the tests of client libraries use.
    mutating func debug(_ index: Int, _ request: NodeRequest) -> NodeCommandStep? {
        switch (request.word(1), request.count) {
        case ("sleep", 3):
            // It blocks the whole node after this turn, as in Redis. Invalid and negative numbers count as 0.
            let text = request.arguments[2]
            let seconds = min(max(0, FloatText.parseBound(text.span) ?? 0), 86_400)
            outbox.sleep = .microseconds(Int64(seconds * 1_000_000))
            return reply(index, nil)
        case ("error", 3):
            let text = request.arguments[2]
            return reply(index) {
                $0.openError("")
                $0.errorText(text.span)
                $0.closeError()
            }
        case ("protocol", 3):
            return reply(index) { NodeReplies.sample(of: request.word(2), to: &$0) }
        case ("object", 3...), ("digest", 2), ("digest-value", _), ("populate", 3...5):
            return clients.debugKeys(index, request, &router, &context)
        case ("set-active-expire", 3):
            return setConfiguration(
                index,
                NodeRequest(words: [
                    "CONFIG", "SET", "active-expire", request.integer(2) ?? 0 == 0 ? "no" : "yes",
                ]))
        case ("reload", _): return save(index)
        case ("help", 2): return reply(index) { NodeReplies.help(Self.debugHelp, to: &$0) }
        default:
            let name = request.arguments[1]
            return reply(index) {
                $0.openError("ERR unknown subcommand or wrong number of arguments for '")
                $0.errorText(CommandTable.clipped(name.span))
                $0.errorText("'. Try DEBUG HELP.")
                $0.closeError()
            }
        }
    }

    private static let debugHelp = [
        "DEBUG <subcommand>:",
        "DIGEST", "    A digest of all keys, equal for clusters with equal contents.",
        "DIGEST-VALUE <key> [<key> ...]", "    A digest of each key's value.",
        "ERROR <text>", "    Reply with this error.",
        "OBJECT <key>", "    The encoding, dumped size and idle time of a key.",
        "POPULATE <count> [<prefix>] [<size>]",
        "    Create the strings key:0, key:1 and so on, unless they exist.",
        "PROTOCOL <type>", "    Reply with a sample of a RESP type.",
        "RELOAD", "    Like SAVE. The keys stay in memory.",
        "SET-ACTIVE-EXPIRE (0|1)", "    Like CONFIG SET active-expire.",
        "SLEEP <seconds>", "    Block this node.",
    ]

    /// SAVE: writes snapshots of this node's groups, and replies when they are on disk. Other clients go on meanwhile.
    mutating func save(_ index: Int) -> NodeCommandStep? {
        _ = clients.takeRefusal(index)
        if clients.markBegun(index) { groups.snapshots.wantAll() }
        if groups.snapshots.taking == nil, groups.snapshots.hasFailed,
            !groups.snapshots.isDue(now: context.now.boot)
        {
            return reply(index, "ERR this node could not write a snapshot; its log says why")
        }
        return groups.snapshots.isBusy ? clients.retryLater(index, context) : reply(index, nil)
    }

    /// `SHUTDOWN [NOSAVE | SAVE] [NOW] [FORCE] [ABORT]`: stops this node as SIGTERM does. The options change nothing, because
    /// all data is in the log. As in Redis, success has no reply.
    mutating func requestShutdown(_ index: Int, _ request: NodeRequest) -> NodeCommandStep? {
        let options = Set((1..<request.count).map { request.word($0) })
        if options == ["abort"] { return reply(index, "ERR No shutdown in progress.") }
        guard options.isSubset(of: ["nosave", "save", "now", "force"]),
            !options.isSuperset(of: ["nosave", "save"])
        else {
            return reply(index, "ERR syntax error")
        }
        _ = clients.takeRefusal(index)
        _ = clients.askHost(index, .shutdown)
        return clients.retryLater(index, context)
    }

    /// `FAILOVER [TO host port [FORCE]] [ABORT] [TIMEOUT ms]`: begins to transfer the leadership of this node's groups. Those that
    /// the target does not hold stay.
    mutating func handOverLeaderships(_ index: Int, _ request: NodeRequest) -> NodeCommandStep? {
        if request.count == 2, request.word(1) == "abort" {
            return reply(index, "ERR No failover in progress.")
        }
        var target: NodeID?
        var at = 1
        while at < request.count {
            switch request.word(at) {
            case "force": at += 1
            case "timeout" where at + 1 < request.count:
                guard request.integer(at + 1) ?? 0 > 0 else {
                    return reply(index, "ERR FAILOVER timeout must be greater than 0")
                }
                at += 2
            case "to" where at + 2 < request.count:
                target =
                    peers.all.first {
                        $0.hello?.clientHost.utf8.elementsEqual(request.arguments[at + 1]) == true
                            && $0.hello.map { Int64($0.clientPort) } == request.integer(at + 2)
                    }?.id
                guard target != nil else {
                    return reply(index, "ERR FAILOVER target HOST and PORT is not a replica.")
                }
                at += 3
            default: return reply(index, "ERR syntax error")
            }
        }
        let led = groups.replicas.ids.data.filter { groups.replicas[$0].isLeader }
        guard !led.isEmpty else {
            return reply(index, "ERR FAILOVER is not valid: this node leads no group.")
        }
        var hasBegun = false
        for group in led {
            let voters = groups.replicas.holders(of: group, context)
            let heirs = groups.replicas[group].followersWithKeys.filter {
                voters.contains($0.id) && context.reaches($0.id) && (target ?? $0.id) == $0.id
            }
            guard let heir = heirs.max(by: { $0.match < $1.match }) else { continue }
            groups.replicas.withControl {
                membership.requestTransfer(group, to: heir.id, &$0, &peers, context)
            }
            hasBegun = true
        }
        return reply(
            index,
            hasBegun
                ? nil
                : target == nil
                    ? "ERR FAILOVER requires connected replicas."
                    : "ERR FAILOVER target replica is not online.")
    }

    /// `BGSAVE [SCHEDULE]`: writes snapshots of all groups, one after the other. As in Redis,
    /// SCHEDULE avoids the error if a save is already in progress.
    mutating func backgroundSave(_ index: Int, _ request: NodeRequest) -> NodeCommandStep? {
        let isScheduled = request.count == 2 && request.word(1) == "schedule"
        guard request.count == 1 || isScheduled else { return reply(index, "ERR syntax error") }
        if groups.saveAll() { return reply(index) { $0.simple("Background saving started") } }
        guard isScheduled else { return reply(index, "ERR Background save already in progress") }
        return reply(index) { $0.simple("Background saving scheduled") }
    }

    // MARK: CONFIG

    mutating func config(
        _ index: Int, _ command: NodeCommand.ConfigCommand, _ request: NodeRequest
    ) -> NodeCommandStep? {
        switch command {
        case .get:
            var writer = ReplyWriter(version: clients.sessions[index].resp)
            writeConfiguration(matching: (2..<request.count).map { request.text($0) }, to: &writer)
            return reply(index) { $0.raw(writer.bytes.readable) }
        case .set:
            return setConfiguration(index, request)
        case .resetStatistics:
            context.diagnostics.reset(replicas: groups.replicaCounts)
            return reply(index) { $0.ok() }
        case .rewrite: return rewriteConfiguration(index)
        case .help:
            return reply(index) {
                NodeReplies.help(
                    [
                        "CONFIG <subcommand>:", "GET <pattern> [<pattern> ...]",
                        "SET <directive> <value> [<directive> <value> ...]", "RESETSTAT", "REWRITE",
                    ], to: &$0)
            }
        }
    }

    func writeConfiguration(matching patterns: [String], to writer: inout ReplyWriter) {
        let pairs = context.configuration.get(patterns)
        writer.map(pairs.count)
        for pair in pairs {
            writer.bulk(pair.name)
            writer.bulk(pair.value)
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
            try changed.set((2..<request.count).map { request.text($0) })
            try checkCapacity(for: changed)
        } catch {
            guard case .unknown(let name) = error,
                let at = (2..<request.count).first(where: { request.text($0) == name })
            else { return reply(index, error.reply) }
            // Print the raw name, which may be invalid UTF-8.
            let bytes = request.arguments[at]
            return reply(index) {
                $0.openError("ERR Unknown option or number of arguments for CONFIG SET - '")
                $0.errorText(CommandTable.printed(bytes.span))
                $0.errorText("'")
                $0.closeError()
            }
        }
        let directives = stride(from: 2, to: request.count, by: 2).compactMap {
            Directive.named(request.text($0))
        }
        let own = context.configuration
        if changed.tls != own.tls || changed.peerSecurity != own.peerSecurity,
            own.tls.isOn || own.peerSecurity.usesCertificates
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
        // Outside a cluster only a value that changes nothing is accepted.
        if directives.contains(where: \.isReplicationFactor), !clients.hasProposedSettings(index),
            context.whyNoMember == nil || changed.replicationFactor != own.replicationFactor
        {
            if let refusal = refusal(index) { return reply(index, refusal) }
            guard let map = currentMap(index) else { return clients.retryLater(index, context) }
            if map.replicationFactor != changed.replicationFactor {
                return submit(.replicate(factor: UInt8(changed.replicationFactor)), index)
            }
        }
        let shared = directives.filter { $0.change == .clusterWide }
        if !shared.isEmpty {
            let importer = clients.importID(of: index)
            let current = context.access.importID
            let outcome = changeSettings(index, request) { users in
                if let error = importer.flatMap({ ImportFence.refusal(of: $0, current: current) }) {
                    return .failure(SettingsRefusal(error: error))
                }
                var values: [String: [UInt8]] = [:]
                for directive in shared {
                    values[directive.mainName] = Array(directive.value(in: changed).utf8)
                }
                // An operator who opens the cluster by hand ends the import.
                if values["import-mode"] != nil, !changed.importMode, importer == nil {
                    values.merge(Self.settings(endingImport: current)) { $1 }
                }
                if values["requirepass"] != nil {
                    users.setDefaultPassword(changed.requirepass)
                    values[Membership.usersKey] = users.encoded
                }
                return .success((values, 0))
            }
            guard let outcome else { return nil }
            if case .failure(let refusal) = outcome { return reply(index, refusal.error) }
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
                let isSubmitted = groups.replicas.withControl {
                    membership.change(values, for: session, result: result, &$0, &peers, &context)
                }
                guard isSubmitted else {
                    let error =
                        "ERR The cluster's users and settings must not exceed \(ClusterSettings.bytesMax) bytes"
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
        case ("begin", 2):
            // Ids follow the seconds since 2025, so that a cluster which was restored or recreated does not repeat one.
            let seconds = (context.clusterTime ?? 0) / 1000 - 1_735_689_600
            let id = max(current + 3, min(UInt32(clamping: seconds), ImportFence.idMax / 8 * 7))
            change = .success((Self.settings(forImport: id), Int(id)))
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

    private static func settings(forImport id: UInt32) -> [String: [UInt8]] {
        [Membership.importKey: Array("\(min(id, ImportFence.idMax))".utf8)]
    }

    private static func settings(endingImport id: UInt32) -> [String: [UInt8]] {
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
                return .success(([Membership.usersKey: users.encoded], count ?? -1))
            } catch { return .failure(SettingsRefusal(error: "ERR \(error)")) }
        }
        switch outcome {
        case nil: return nil
        case .failure(let refusal): return reply(index, refusal.error)
        case .success(let count):
            return reply(index) { if count < 0 { $0.ok() } else { $0.integer(Int64(count)) } }
        }
    }
}

/// MEMORY and its subcommands except USAGE.
extension Engine {
    mutating func memory(
        _ index: Int, _ command: NodeCommand.MemoryCommand
    ) -> NodeCommandStep? {
        switch command {
        case .purge:
            groups.purgeMemory()
            return reply(index) { $0.ok() }
        case .statistics:
            let report = MemoryReport(self)
            return reply(index) { report.write(to: &$0) }
        case .doctor:
            let text = MemoryReport(self).advice
            return reply(index) { $0.verbatim(Array(text.utf8).span) }
        case .allocatorStatistics:
            return reply(index) { $0.bulk("Stats not supported for the current allocator") }
        case .help:
            return reply(index) {
                NodeReplies.help(
                    [
                        "MEMORY <subcommand>:",
                        "DOCTOR",
                        "    Check whether this node holds much more RAM than its data needs.",
                        "MALLOC-STATS",
                        "    Accepted for compatibility. Skein has no allocator statistics.",
                        "PURGE",
                        "    Release this node's free memory to the operating system.",
                        "STATS",
                        "    Break down this node's memory use.",
                        "USAGE <key> [SAMPLES <count>]",
                        "    The size of a key and its value in bytes. It is exact, so SAMPLES is ignored.",
                        "HELP",
                        "    Show this text.",
                    ], to: &$0)
            }
        }
    }
}

/// The data for MEMORY STATS and DOCTOR: the fields of Redis that apply to Skein.
private struct MemoryReport {
    private let startup: Int
    private let peak: Int
    private let resident: Int
    /// Bytes of keys, including what is retained for a snapshot or not freed yet.
    private let dataset: Int
    private let keys: Int

    init(_ engine: borrowing Engine) {
        startup = engine.context.diagnostics.host.startBytes
        resident = engine.context.diagnostics.host.residentBytes
        peak = max(engine.context.diagnostics.host.peakBytes, resident)
        dataset = engine.groups.keyBytes()
        keys = engine.groups.replicas.ids.reduce(0) { sum, group in
            (0..<16).reduce(sum) {
                $0 + engine.groups.replicas[group].state.context.keyspace.keyCount($1)
            }
        }
    }

    private var total: Int { startup + dataset }

    func write(to reply: inout ReplyWriter) {
        let numbers = [
            ("peak.allocated", peak), ("total.allocated", total), ("startup.allocated", startup),
            ("overhead.total", startup), ("keys.count", keys),
            ("keys.bytes-per-key", keys == 0 ? 0 : dataset / keys), ("dataset.bytes", dataset),
            ("allocator.resident", resident), ("fragmentation.bytes", resident - total),
        ]
        let shares = [
            ("dataset.percentage", Self.share(dataset, total) * 100),
            ("peak.percentage", Self.share(total, peak) * 100),
            ("fragmentation", Self.share(resident, total)),
        ]
        reply.map(numbers.count + shares.count)
        for (name, value) in numbers {
            reply.bulk(name)
            reply.integer(Int64(value))
        }
        for (name, value) in shares {
            reply.bulk(name)
            reply.double(value)
        }
    }

    private static func share(_ part: Int, _ whole: Int) -> Double {
        whole == 0 ? 0 : Double(part) / Double(whole)
    }

    /// The reply to MEMORY DOCTOR. The only problem that an operator can fix is free memory that
    /// the allocator retains.
    var advice: String {
        let kept = resident - total
        if kept > max(64 << 20, total / 2) {
            return
                "The process has \(kept >> 20) MB more in RAM than it needs: MEMORY PURGE gives back what is free.\n"
        }
        return "No problem was found: \(dataset >> 20) MB of keys, \(resident >> 20) MB in RAM.\n"
    }
}

extension Directive {
    /// It is part of the map itself, not of the map's settings.
    fileprivate var isReplicationFactor: Bool { name == "replication-factor" }

    /// Whether CONFIG SET changes it for all nodes.
    var isOfCluster: Bool { change == .clusterWide || isReplicationFactor }
}
