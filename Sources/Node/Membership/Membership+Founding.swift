internal import Bytes
internal import Cluster
public import NodeCore
internal import PeerProtocol
public import Peers
internal import Planning
internal import Raft
internal import Replication
internal import Settings
internal import Slots

/// Bootstraps a cluster from empty directories. Genesis, the first entry of the system group, holds
/// what must be the same on all nodes. Each node that applies it creates the data groups.
extension Membership {
    private static let foundersTimeout = Interval.seconds(10)

    /// Proposes genesis if this node leads the system group and there is none yet.
    mutating func considerGenesis(
        _ control: inout LeaderControl, _ peers: borrowing Peers, _ context: inout NodeContext
    ) {
        guard state != .bound, control.replicas.contains(.system),
            control.replicas[.system].state.map == nil,
            control.replicas[.system].isLeader, control.replicas[.system].core.committedInTerm,
            control.replicas[.system].state.applied == control.replicas[.system].core.commit,
            control.replicas[.system].core.commit == control.replicas[.system].core.lastIndex
        else { return }
        // A founder that has not sent a hello yet may run an older build. After `foundersTimeout` it is presumed down,
        // and the cluster starts at the oldest supported version.
        let isPatient = context.now.boot - context.diagnostics.startedAt < Self.foundersTimeout
        guard !isPatient || peers.all.allSatisfy({ $0.hello != nil }) else { return }
        var founders: [ClusterMap.Member] = []
        var version = roster.versions.upperBound
        for member in roster.members {
            guard
                let storeID = status.admitted.first(where: { $0.node == member.id.raw })?.storeID
            else { invariantFailed("a member without an identity") }
            let hello = peers.hello(of: member.id)
            if member.id != id {
                // A member without a hello here has only talked to an earlier start of this node.
                // Do not wait for it, it may be gone.
                version = min(version, hello?.version ?? roster.versions.lowerBound)
            }
            let zone = member.id == id ? context.configuration.zone : hello?.zone ?? ""
            let machine = member.id == id ? context.configuration.machine : hello?.machine ?? ""
            let region = member.id == id ? context.configuration.region : hello?.region ?? ""
            founders.append(
                ClusterMap.Member(
                    id: member.id.raw, name: member.name, host: member.host,
                    peerPort: UInt16(member.port),
                    clientPort: member.id == id
                        ? UInt16(context.configuration.clientPort) : hello?.clientPort ?? 0,
                    storeID: storeID.raw, zone: zone, machine: machine, region: region))
        }
        // Where hosts or regions are labelled, a founder without a hello may be in any. It gets its replicas later.
        let isLabelled = founders.contains { !$0.machine.isEmpty || !$0.region.isEmpty }
        let holders = founders.filter {
            !isLabelled || $0.id == id.raw || peers.hello(of: NodeID($0.id)) != nil
        }
        guard holders.contains(where: { !$0.isWitness }) else { return }
        let ranges = SlotRange.even(groups: context.configuration.initialGroups)
        let settings = ClusterSettings(
            Self.hashingPassword(
                in: firstValues(beside: ClusterSettings(), clusterVersion: version, &context),
                clusterVersion: version)
        ).deferringLargeUsers
        let policies = (try? PlacementPolicies(parsing: settings.values)) ?? PlacementPolicies()
        let groups =
            PlacementPlanner.found(
                ranges, on: holders, replicationFactor: context.configuration.replicationFactor,
                policies: policies)
        do throws(DecodeError) {
            let map = try ClusterMap(
                clusterID: (context.random.next(), context.random.next()),
                hashSeed: SipHash(key0: context.random.next(), key1: context.random.next()),
                clusterVersion: version, members: founders, groups: groups,
                replicationFactor: context.configuration.replicationFactor,
                settings: settings.isSmall ? settings : ClusterSettings())
            var payload = ByteBuffer()
            map.encode(into: &payload)
            _ = control.propose(.genesis, payload.readable, context.moment)
        } catch {
            context.fail("genesis cannot be made: \(error)")
        }
    }

    /// Reacts to a change of the system group's map. At genesis, persists the map and orders the data groups to be
    /// created. Later, handles nodes that joined or left.
    public mutating func considerAdoption(
        _ replicas: borrowing LocalReplicas, _ peers: inout Peers, _ context: inout NodeContext
    ) {
        guard replicas.contains(.system), replicas[.system].state.mapVersion != examinedVersion
        else { return }
        examinedVersion = replicas[.system].state.mapVersion
        guard let genesis = replicas[.system].state.map else { return }
        do throws(DecodeError) {
            let map = try ClusterMap(decoding: genesis.span)
            if let known = self.map {
                // A replay of the log passes through older maps, and after a recovery through the
                // old cluster's.
                guard map.clusterID == known.clusterID, map.isNewer(than: known) else {
                    return
                }
                changeNodes(to: map, genesis, &peers, &context)
                return
            }
            guard map.member(id.raw)?.storeID == identity.storeID.raw else {
                context.fail("genesis names another data directory for this node")
                return
            }
            orders.append(.record(.bound(genesis)))
            status.bind()
            adopt(map, &context)
            orders.append(.arrangeGroups(former: nil))
            context.reconcile(at: context.now.boot)
            // Later changes may have been applied together with genesis, so there may be new
            // members.
            if map.epoch > 0 { arrangePeers(&peers, &context) }
            // From now on, liveness accepts the cluster's id.
            peers.announce()
            // Note the starts of peers that were admitted before there was a map: they may not send
            // another hello for a long time.
            for at in peers.indices {
                if let hello = peers[at].hello { noteStart(hello) }
            }
            context.log(.notice, "genesis groups=\(map.groups.count) members=\(map.members.count)")
        } catch {
            context.fail("genesis cannot be read: \(error)")
        }
    }

    /// Why the founders cannot bootstrap; nil if they can. Requires a hello from every founder.
    func objectionToWitnesses(_ peers: borrowing Peers, _ context: borrowing NodeContext) -> String?
    {
        let hellos = peers.all.compactMap(\.hello) + [hello(peers, context)]
        let count = hellos.count { ClusterMap.isWitness(storeID: $0.storeID.raw) }
        return count == hellos.count ? "all nodes of initial-cluster are witnesses" : nil
    }
}

/// While a node is blocked on other nodes, it logs which ones it is waiting for, and why.
extension Membership {
    /// Called once a second.
    func tellAwaited(
        now: Instant, _ replicas: borrowing LocalReplicas, _ peers: inout Peers,
        _ context: inout NodeContext
    ) {
        guard identity.isStarted, !context.isShuttingDown, let reason = reasonToWait(replicas)
        else {
            peers.awaitNobody()
            return
        }
        guard peers.mustTellAwaited(now: now) else { return }
        // A node that is waiting to join logs only its reason: it has no peer to name.
        let awaited = status.muteReason != nil ? [] : peers.all.filter { isAwaited($0, peers) }
        guard status.muteReason != nil || !awaited.isEmpty else { return }
        let names = awaited.map {
            "\($0.name) at \($0.host):\($0.port) (\(connectionProblem(of: $0, peers)))"
        }
        let whom = names.isEmpty ? "" : " for=\"\(names.joined(separator: ", "))\""
        context.log(.warning, "waiting reason=\"\(reason)\"\(whom)")
    }

    /// nil when this node waits for nobody.
    private func reasonToWait(_ replicas: borrowing LocalReplicas) -> String? {
        switch status.membership {
        case .empty:
            guard status.mayEnter else { return nil }
            return status.muteReason ?? "founding needs every node in initial-cluster"
        case .bootstrapping, .bound:
            guard status.muteReason == nil, replicas.contains(.system),
                replicas[.system].core.leader == nil
            else {
                return nil
            }
            return "there is no leader without a majority"
        case .mute: return nil
        }
    }

    private func isAwaited(_ peer: PeerState, _ peers: borrowing Peers) -> Bool {
        !peers.isLinked(peer.id)
            || status.membership == .empty && peer.hello?.membership != .empty
    }

    private func connectionProblem(of peer: PeerState, _ peers: borrowing Peers) -> String {
        // Such a link is kept open because the peer could add this node to its cluster.
        let isElsewhere = peers.links.openIndices.contains {
            peers.links[$0].applicant?.name == peer.name
                && peers.links[$0].applicant?.membership == .bound
        }
        if isElsewhere { return "it has data: it belongs to a cluster already" }
        if peers.isLinked(peer.id), peer.hello?.membership == .mute {
            return "it is running, but refuses to take part: its log has the reason"
        }
        return peer.connectionError.isEmpty ? "not reachable" : peer.connectionError
    }
}
