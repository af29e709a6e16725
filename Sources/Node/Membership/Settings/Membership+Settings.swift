internal import Access
internal import Bytes
internal import Cluster
internal import Directives
public import NodeCore
internal import PeerProtocol
public import Peers
internal import Raft
internal import Replication
internal import Settings

/// The cluster-wide directives and the ACL users. They are part of the map, so every node keeps them durably, and gets them from
/// the system group's log or from any peer. A node that adopts a new version sends the map to the peers that lack it, and then
/// its hello, which confirms the version.
///
/// The file of any member can supply the first value of a setting, or a password that is added to the files of a running cluster
/// would be ignored. Rejected: the version in heartbeats, which another thread sends.
extension Membership {
    /// The name of `AccessState.importID` among the settings.
    public static let importKey = "import"
    /// The name of `AccessState.endedImportID`.
    public static let endedImportKey = "import-ended"
    /// The name of `AccessState.tokenKey`.
    public static let tokenKey = "token-key"
    /// The name of the fingerprints of the users that a standby has adopted from its primary.
    public static let adoptedUsersKey = "standby-users"
    /// The name of the record that the cluster has begun an archive, and the cluster version that introduced it.
    public static let archiveBegunKey = "archive-begun", archiveBegunSince: UInt32 = 8
    /// The name of the number of the node that should run the archiver.
    public static let archiverHostKey = "archiver-host"
    /// Settings that are read from the map when they are needed.
    private static let unadoptedKeys = [
        StandbyRecord.key, adoptedUsersKey, archiverHostKey, ClusterSettings.usersDraftKey,
        archiveBegunKey, ClusterSettings.storedKey,
    ]

    // MARK: Adopting

    /// Puts the map's settings in force, if they are new.
    mutating func adoptSettings(of map: ClusterMap, _ context: inout NodeContext) {
        guard map.settings.version != settings.version else { return }
        adoptStoredDirectives(of: map.settings, &context)
        settings.version = map.settings.version
        settings.adoptedAt = context.now.boot
        for (name, value) in map.settings.values.sorted(by: { $0.key < $1.key }) {
            do {
                if name == ClusterSettings.usersKey {
                    try adoptUsers(value, &context)
                } else if name == Self.tokenKey {
                    context.access.tokenKey = value
                } else if name == Self.importKey {
                    context.access.importID = UInt32(value.span.text) ?? 0
                } else if name == Self.endedImportKey {
                    context.access.endedImportID = UInt32(value.span.text) ?? 0
                } else if name == ClusterSettings.evictionHoldKey {
                    adoptEvictionHold(map.settings.holdsEviction, &context)
                } else if name == "requirepass" {
                    // A node that knows the password keeps it, for CONFIG GET, CONFIG REWRITE and `join`.
                    let known = [context.configuration.requirepass, settings.file.requirepass]
                    context.configuration.requirepass =
                        known.first { UserTable.hashed(password: $0) == value.span.text }
                        ?? value.span.text
                } else if !Self.unadoptedKeys.contains(name) {
                    try context.configuration.set([name, value.span.text])
                }
            } catch {
                // Ignoring a user's rule could let somebody in.
                if name == ClusterSettings.usersKey {
                    return context.fail("the cluster's users need a newer program: \(error)")
                }
                context.log(
                    .warning,
                    "setting-ignored directive=\(name) reason=\"this program does not know it\"")
            }
        }
        let differences = differences(from: map.settings, context)
        for name in differences where !settings.differences.contains(name) && !settings.mustReset {
            let remedy =
                name == ClusterSettings.usersKey && !settings.file.access.file.isEmpty
                ? "ACL LOAD adopts the file, ACL SAVE overwrites it"
                : settings.stored[name] != nil
                    ? "skein config unset \(name) returns to the files"
                    : "CONFIG REWRITE overwrites the file"
            context.log(
                .warning,
                "setting-differs directive=\(name) effect=\"the cluster's value applies, not this node's file; \(remedy)\""
            )
        }
        settings.differences = differences
        // `node-replace-after` may have been lowered.
        context.reconcile(at: context.now.boot)
        orders.append(.settingsChanged)
    }

    private mutating func adoptUsers(_ encoded: [UInt8], _ context: inout NodeContext) throws {
        let users = try UserTable(decoding: encoded, reusing: context.access.users)
        // The users are confirmed once a second, as of the last heartbeats. A longer gap is an outage.
        let gap = EngineLimits.standstill + context.liveness.longestTimeout
        if !context.access.isConfirmed || context.access.confirmedAt + gap < context.now.boot,
            users.encoded != context.access.users.encoded
        {
            orders.append(.cancelUnsentCommands)
        }
        context.access.users = users
    }

    private func adoptEvictionHold(_ isHeld: Bool, _ context: inout NodeContext) {
        guard exchange(&context.configuration.holdsEviction, with: isHeld) != isHeld else { return }
        context.log(
            .notice,
            isHeld
                ? "eviction-suspended effect=\"no key is evicted until the restored keys fit the nodes, or CONFIG SET eviction-hold no\""
                : "eviction-resumed")
    }

    private func differences(from cluster: ClusterSettings, _ context: borrowing NodeContext)
        -> [String]
    {
        let configuration = context.configuration
        var names = Directive.all.filter {
            cluster.values[$0.name] != nil
                && $0.value(in: settings.file) != $0.value(in: configuration)
                && ($0.name == "requirepass" || $0.value(in: settings.file) != $0.defaultValue)
        }.map(\.name)
        if !settings.file.access.users.isEmpty,
            settings.fileUsers != context.access.users.encoded
        {
            names.append(ClusterSettings.usersKey)
        }
        return names + storedDifferences(from: cluster)
    }

    /// CONFIG REWRITE or ACL SAVE has brought this node's files up to date.
    public mutating func filesWritten(
        users: Bool, directives: Bool, _ context: borrowing NodeContext
    ) {
        let lines = users ? context.access.users.lines : settings.file.access.users
        if directives { settings.file = context.configuration }
        settings.file.access.users = lines
        settings.differences = differences(from: map?.settings ?? ClusterSettings(), context)
    }

    /// Tells the peers that this node has new settings.
    public mutating func announceSettings(_ peers: inout Peers, _ context: borrowing NodeContext) {
        for index in peers.links.openIndices {
            guard let peer = peers.links[index].peer, let hello = peers.hello(of: peer),
                hello.settingsVersion < settings.version ?? 0
            else { continue }
            tellMap(index, &peers)
        }
        sendHelloAgain(&peers, context)
    }

    /// Updates `ClusterView.quorum` from this node's replica of the system group.
    func considerQuorum(_ core: borrowing RaftCore, _ context: inout NodeContext) {
        context.cluster.quorum.members = core.members
        // A replica follows its former leader again as soon as that node is back, and only then asks whether it still leads.
        // Its routine probes of a quiet leader are no reason for doubt.
        let wasCurrent =
            context.cluster.quorum.isCurrent && !context.hasJustResumed(now: context.now.boot)
        let isConfirmed = wasCurrent || core.role == .leader || !core.doubtsLeader
        let isCurrent = isConfirmed && core.leader.map { context.reaches($0) } == true
        context.cluster.quorum.isCurrent = isCurrent
        guard isCurrent else {
            // Peers announce new voters only over open links, so the node may have missed them.
            if !context.reachesMajority || context.hasJustResumed(now: context.now.boot) {
                context.cluster.quorum.trustedUntil = Instant(nanoseconds: .min)
            }
            return
        }
        context.cluster.quorum.trustedUntil =
            context.now.boot + EngineLimits.leaderlessTime + context.liveness.longestTimeout
    }

    /// Updates `AccessState.isCurrent`.
    mutating func considerCurrency(_ context: inout NodeContext) {
        // Replaying the WAL, or waiting to join, does not use up the time in which to find a leader.
        if !identity.isStarted || settings.version == nil {
            context.access.confirmedAt = context.now.boot
        }
        guard let version = settings.version else { return }
        let linked = context.cluster.peers.filter(\.isLinked).compactMap(\.hello)
        let agreeing = linked.count { $0.settingsVersion <= version }
        if agreeing > 0, settings.comparedAt == nil { settings.comparedAt = context.now.boot }
        // A majority has confirmed every acknowledged change. A group may be available with fewer nodes, so one will do in the end.
        if 2 * (agreeing + 1) > context.cluster.peers.count + 1
            || settings.comparedAt.map({
                $0 + context.liveness.scaled(EngineLimits.settingsTime) <= context.now.boot
            })
                == true
        {
            settings.hasBeenCurrent = true
        }
        let isCurrent = settings.hasBeenCurrent && agreeing == linked.count
        if isCurrent, !context.access.isCurrent { orders.append(.settingsConfirmed) }
        context.access.isCurrent = isCurrent
        guard context.hasCurrentUsers else { return }
        // A peer counts as reached for a while after its last ping. That time must not extend `acl-max-staleness`.
        var confirmedAt = context.now.boot
        context.cluster.quorum.forEachSet { voters in
            let heard = voters.filter { context.reaches($0) }.compactMap {
                $0 == id ? context.now.boot : context.liveness.lastHeard(from: $0)
            }
            let byMajority = heard.sorted(by: >).prefix(voters.count / 2 + 1).last
            confirmedAt = min(confirmedAt, byMajority ?? confirmedAt)
        }
        context.access.confirmedAt = confirmedAt
        context.access.isConfirmed = true
    }

    // MARK: Passwords

    /// The values, with `requirepass` replaced by its digest if all nodes understand that. Settings end up in backups and
    /// archives.
    static func hashingPassword(in values: [String: [UInt8]], clusterVersion: UInt32) -> [String:
        [UInt8]]
    {
        guard clusterVersion >= UserTable.hashedPasswordsSince, let password = values["requirepass"]
        else { return values }
        var hashed = values
        hashed["requirepass"] = Array(UserTable.hashed(password: password.span.text).utf8)
        return hashed
    }

    /// Replaces a password that version 0.1 has stored by its digest. Returns whether that is still pending.
    mutating func considerStoredPassword(
        _ map: ClusterMap, _ control: inout LeaderControl, _ peers: inout Peers,
        _ context: inout NodeContext
    ) -> Bool {
        let stored = map.settings.values.filter { $0.key == "requirepass" }
        let hashed = Self.hashingPassword(in: stored, clusterVersion: map.clusterVersion)
        guard hashed != stored, control.replicas[.system].isLeader else { return false }
        let change = NodeChange.configure(
            ClusterSettings.Change(
                base: map.settings.version, token: context.random.next(), values: hashed))
        proposeNodes(change, &control, &peers, &context)
        return map.applying(change) != nil
    }

    /// Why the users among these values must not be stored at this version; nil if there are none, or they may.
    public static func refusal(
        ofUsersIn values: [String: [UInt8]], clusterVersion: UInt32,
        _ context: borrowing NodeContext
    ) -> String? {
        guard let encoded = values[ClusterSettings.usersKey] else { return nil }
        let current = context.access.users
        return UserTable.refusal(
            of: try? UserTable(decoding: encoded, reusing: current),
            atClusterVersion: clusterVersion)
    }

    // MARK: First values

    /// What this node's files set and the cluster has no value for. Users that the cluster version cannot hold are left out.
    func firstValues(
        beside cluster: ClusterSettings, clusterVersion: UInt32, _ context: inout NodeContext
    ) -> [String:
        [UInt8]]
    {
        let file = settings.file
        var values: [String: [UInt8]] = [:]
        for directive in Directive.all
        where directive.change == .clusterWide && directive.name == directive.mainName
            && cluster.values[directive.name] == nil
            && directive.value(in: file) != directive.defaultValue
        {
            values[directive.name] = Array(directive.value(in: file).utf8)
        }
        let own = settings.fileUsers
        if settings.mustReset {
            values[ClusterSettings.usersKey] = own
            values["requirepass"] = Array(file.requirepass.utf8)
        } else if cluster.values[ClusterSettings.usersKey] == nil {
            if own != UserTable.initial.encoded { values[ClusterSettings.usersKey] = own }
        } else if cluster.values[ClusterSettings.usersKey] == ClusterSettings.pendingUsers {
            // The cluster was founded with many users. A founder whose files have only a few must not replace them.
            values[ClusterSettings.usersKey] = own
            if ClusterSettings(cluster.values.merging(values) { $1 }).isSmall {
                values[ClusterSettings.usersKey] = nil
            }
            values["requirepass"] = nil
        } else if values["requirepass"] != nil, context.access.users.anonymous != nil {
            var users = context.access.users
            users.setDefaultPassword(file.requirepass)
            values[ClusterSettings.usersKey] = users.encoded
        } else {
            // A file must not replace passwords that ACL SETUSER has set.
            values["requirepass"] = nil
        }
        if let reason = Self.refusal(ofUsersIn: values, clusterVersion: clusterVersion, context) {
            context.log(.warning, "settings-not-stored reason=\"\(reason)\"")
            (values[ClusterSettings.usersKey], values["requirepass"]) = (nil, nil)
        }
        return Self.completingPolicy(in: values, beside: cluster)
    }

    /// The first change that sets a part of the placement policy sets the other parts to their defaults. Otherwise other
    /// nodes' files would fill them in, and the result would be a policy that nobody wrote.
    private static func completingPolicy(
        in values: [String: [UInt8]], beside cluster: ClusterSettings
    ) -> [String: [UInt8]] {
        let unset = PlacementPolicies.directives.filter { cluster.values[$0] == nil }
        guard unset.contains(where: { values[$0] != nil }) else { return values }
        var complete = values
        for name in unset where values[name] == nil {
            complete[name] = Directive.named(name).map { Array($0.defaultValue.utf8) }
        }
        return complete
    }

    /// Proposes the first values until the cluster has them. Returns whether that is still pending.
    mutating func offerFirstValues(
        _ map: ClusterMap, _ control: inout LeaderControl, _ peers: inout Peers,
        _ context: inout NodeContext
    ) -> Bool {
        guard settings.mayHaveFirstValues else { return false }
        switch progress(of: nil, &control, &peers, &context) {
        case .pending: return true
        case .done, .unknown: settings.mustReset = false
        case .mayBegin: break
        }
        var values = firstValues(beside: map.settings, clusterVersion: map.clusterVersion, &context)
        // One node's file must not make a running cluster read-only. The empty value gets that file reported.
        if values["standby-of"] != nil { values["standby-of"] = [] }
        guard !values.isEmpty, change(values, for: nil, result: 0, &control, &peers, &context)
        else {
            if !values.isEmpty {
                context.log(
                    .warning, "settings-not-stored reason=\"the cluster's settings are full\"")
            }
            settings.mayHaveFirstValues = false
            return false
        }
        context.log(
            .notice, "settings-from-file directives=\(values.keys.sorted().joined(separator: ","))")
        return true
    }

    // MARK: Changes

    /// Advances the change of `owner`, and says how far it is. The owner must ask at least once a second.
    public mutating func progress(
        of owner: SessionID?, _ control: inout LeaderControl, _ peers: inout Peers,
        _ context: inout NodeContext
    ) -> SettingsChanges.Progress {
        let now = context.now.boot
        guard let current = map?.settings else { return .pending }
        settings.pending.removeAll { $0.owner != owner && $0.askedAt + .seconds(1) < now }
        guard let at = settings.pending.firstIndex(where: { $0.owner == owner }) else {
            let isBusy = settings.pending.contains {
                $0.change.base == current.version || !$0.laterChanges.isEmpty
            }
            // Any change would discard the draft of another node, unless that has stopped.
            let isDrafting =
                current.values[ClusterSettings.usersDraftKey] != nil
                && now < settings.adoptedAt + .seconds(1)
            return settings.takeTurn(owner, isFree: !isBusy && !isDrafting, now: now)
                ? .mayBegin : .pending
        }
        settings.pending[at].askedAt = now
        settings.pending[at].advance(in: current)
        let change = settings.pending[at].change
        if settings.pending[at].committedAt == nil, current.tokens.contains(change.token) {
            settings.pending[at].committedAt = now
        }
        if let since = settings.pending[at].committedAt {
            let lagging = context.cluster.peers.filter {
                $0.isExpected && $0.hello?.settingsVersion ?? 0 <= change.base
            }.map(\.id)
            if now < since + context.liveness.scaled(EngineLimits.settingsTime),
                lagging.contains(where: { context.reaches($0) })
            {
                return .pending
            }
            if !lagging.isEmpty {
                let names = lagging.map { context.name(of: $0) }.joined(separator: ",")
                context.log(
                    .warning, "settings-not-confirmed version=\(change.base + 1) nodes=\(names)")
            }
            return .done(settings.pending.remove(at: at).result)
        }
        guard current.version == change.base else {
            let wasSent = settings.pending.remove(at: at).wasSent
            let isLost = wasSent && current.version - change.base > ClusterSettings.tokensMax
            return isLost ? .unknown : progress(of: owner, &control, &peers, &context)
        }
        submit(at, &control, &peers, &context)
        return .pending
    }

    /// Begins a change, after `progress` has allowed it. Returns false if the settings would be too large.
    public mutating func change(
        _ values: [String: [UInt8]], for owner: SessionID?, result: Int,
        _ control: inout LeaderControl, _ peers: inout Peers,
        _ context: inout NodeContext
    ) -> Bool {
        let values = Self.hashingPassword(
            in: Self.completingPolicy(in: values, beside: map?.settings ?? ClusterSettings()),
            clusterVersion: context.cluster.clusterVersion)
        guard let map else { return false }
        let changes = map.settings.changes(setting: values) { context.random.next() }
        guard changes.reduce(Optional(map), { $0?.applying(.configure($1)) }) != nil else {
            return false
        }
        settings.pending.append(
            SettingsChanges.Pending(
                owner: owner, change: changes[0], laterChanges: changes.dropFirst(), result: result,
                askedAt: context.now.boot))
        submit(settings.pending.count - 1, &control, &peers, &context)
        return true
    }

    /// Forgets the change of a client whose command ends. Returns its result if it is committed, and whether it may still be.
    @discardableResult
    public mutating func endChange(of owner: SessionID) -> (result: Int?, wasSent: Bool) {
        settings.waiting.removeAll { $0.owner == owner }
        guard let at = settings.pending.firstIndex(where: { $0.owner == owner }) else {
            return (nil, false)
        }
        let ended = settings.pending.remove(at: at)
        return (ended.committedAt == nil ? nil : ended.result, ended.wasSent)
    }

    private mutating func submit(
        _ at: Int, _ control: inout LeaderControl, _ peers: inout Peers,
        _ context: inout NodeContext
    ) {
        guard settings.pending[at].submitAt <= context.now.boot, control.replicas.contains(.system),
            control.replicas.leader(of: .system, context) != nil
        else { return }
        settings.pending[at].submitAt = context.now.boot + EngineLimits.blockedRetryInterval
        settings.pending[at].wasSent = settings.pending[at].laterChanges.isEmpty
        submit(.configure(settings.pending[at].change), &control, &peers, &context)
    }
}
