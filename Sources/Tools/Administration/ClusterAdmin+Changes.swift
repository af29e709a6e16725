/// A change that the cluster has accepted, and carries out by itself. Nothing is undone if nobody follows it to its end.
public struct ClusterChange: Sendable {
    public struct Progress: Sendable, Equatable {
        /// Steps, such as groups. `total` is at least 1.
        public let done, total: Int
        /// What it waits for, or its result.
        public let text: String
        public let isComplete: Bool

        public init(_ done: Int, of total: Int, _ text: String) {
            self.total = max(1, total)
            self.done = min(max(0, done), self.total)
            self.text = text
            isComplete = false
        }

        public init(result: String) {
            done = 1
            total = 1
            text = result
            isComplete = true
        }
    }

    /// Such as `drain n2`.
    public let title: String
    /// What the operator should know, although the change goes ahead.
    public var warning: String?
    let poll: @Sendable () async throws -> Progress

    /// Calls `body` whenever the progress changes, and returns the result. It waits through failovers.
    ///
    /// - Throws: `AdminError` if the change has failed or is not complete in time; `CancellationError`.
    public func follow(for seconds: Int, _ body: (Progress) -> Void) async throws -> String {
        let deadline = ContinuousClock.now + .seconds(seconds)
        var last = Progress(0, of: 1, "")
        while true {
            var progress = last
            do { progress = try await poll() } catch let error as AdminError
                where error.kind == .unavailable
            {
                progress = Progress(last.done, of: last.total, error.description)
            }
            if progress.isComplete { return progress.text }
            if progress != last { body(progress) }
            last = progress
            guard ContinuousClock.now < deadline else {
                throw AdminError(
                    .unavailable,
                    "not done after \(plural(seconds, "second")), but the cluster keeps trying: \(progress.text)"
                )
            }
            try await Task.sleep(for: .milliseconds(250))
        }
    }
}

/// Each method returns once the cluster has accepted the change. If it throws, nothing has changed, unless the error is
/// `unavailable`.
extension ClusterAdmin {
    /// Makes a node a member that waits with `join yes` and an empty directory.
    ///
    /// - Parameters:
    ///   - address: `HOST:PORT` of its port for clients.
    ///   - clusterPort: its port for nodes; by default 10000 higher.
    public func addNode(_ address: String, clusterPort: Int? = nil) async throws -> ClusterChange {
        guard let place = NodePlace(address) else {
            throw AdminError(.invalid, "'\(address)' is not HOST:PORT")
        }
        let port = clusterPort ?? place.port + 10_000
        guard (1...65535).contains(port) else {
            throw AdminError(.invalid, "the cluster port must be from 1 to 65535")
        }
        _ = try await link.call(["SKEIN.MEET", place.host, "\(place.port)", "\(port)"])
        return ClusterChange(title: "add \(address)") {
            let found = try await nodeLines().first {
                $0.host == place.host && $0.clusterPort == port && $0.state != "leaving"
            }
            guard let found else {
                throw AdminError(
                    .refused, "\(address) is no longer being added: it may have been removed")
            }
            let votes =
                "\(address): \(found.state), votes in \(found.voting) of \(plural(found.groups, "group")), counting the system group"
                + (found.reading > 0 ? ", is a read replica of \(found.reading)" : "")
            switch found.state {
            case "refused":
                throw AdminError(.refused, "\(address) cannot be added: \(found.joinError)")
            case "met":
                return .init(
                    0, of: 1,
                    "\(address): "
                        + (found.joinError.isEmpty ? "waiting for a connection" : found.joinError))
            case "member":
                // A node that has moved is a member at once, even if it does not accept the others yet.
                let member = try await memberStatus().members.filter { $0.number == found.number }
                for outcome in try await link.ask(member, ["SKEIN.STATUS"]) {
                    guard let status = try? NodeStatus(outcome.get()) else { continue }
                    // The member may be the former owner of the address, which the new node has yet to replace.
                    guard status.reason.isEmpty else {
                        return .init(0, of: 1, "\(address) is not a member: \(status.reason)")
                    }
                    let peers = status.members.filter { $0.number != found.number }
                    if !peers.isEmpty, !peers.contains(where: \.isHeard) {
                        return .init(
                            0, of: 1, "\(address) cannot reach any of its peers: see its log")
                    }
                }
                return .init(result: votes)
            default: return .init(found.voting, of: found.groups + 1, votes)
            }
        }
    }

    /// What the cluster would lose by `removeNode`, and what to do instead; nil if other nodes take the node's place. It changes
    /// nothing.
    public func risk(ofRemoving name: String) async throws -> (loss: String, remedy: String)? {
        let node = try await node(name)
        let own = try await memberStatus()
        let remedy = "Start it, follow docs/operating/recovery.md if it is lost"
        if let group = own.groupWithoutMajority(awaiting: node) {
            return ("group \(group) has no majority, and is waiting for \(node.name)", remedy)
        }
        // Only a witness lets a majority outlive the last current copy. Asking all nodes is slow while one is frozen.
        if own.members.contains(where: { $0.flags.contains("witness") }),
            let group = try? await status().groups.first(where: { group in
                group.lacksCurrentDataNode
                    && group.replicas.contains { $0.node == node.name && $0.problem == "down" }
            })
        {
            return (
                "\(node.name) may have the only copy of the latest writes to group \(group.number)",
                remedy
            )
        }
        return own.risk(ofRemoving: node).map { ($0, "Add a node first") }
    }

    /// Removes a node from every group and from the cluster, dead or alive. It does not check `risk(ofRemoving:)`.
    public func removeNode(_ name: String) async throws -> ClusterChange {
        let found = try await node(name)
        let own = try await memberStatus()
        // A node closes its clients' connections when it is removed, so another one must tell.
        let observer =
            found.link == "myself"
            ? own.members.first { $0.isHeard && $0.number != own.number } : nil
        let held = own.groupCount(on: found.number)
        _ = try await link.call(["SKEIN.FORGET", found.id])
        let result = ClusterChange.Progress(
            result: "\(found.name) (\(found.number)) is no longer a member")
        return ClusterChange(title: "remove \(found.name)") {
            let status: NodeStatus
            do {
                if let observer {
                    status = try NodeStatus(
                        try await link.ask([observer], ["SKEIN.STATUS"])[0].get())
                } else {
                    status = try await ownStatus()
                }
            } catch {
                // The way to the observer may have led through the removed node.
                guard observer != nil, try await ownStatus().state == "outside" else { throw error }
                return result
            }
            guard status.members.contains(where: { $0.number == found.number }) else {
                return result
            }
            let left = status.groupCount(on: found.number)
            let down = status.members.filter { !$0.isHeard && $0.number != found.number }
            return .init(
                held - left, of: held + 1,
                "\(found.name) is still in "
                    + (left == 0 ? "the system group" : plural(left, "group"))
                    + (down.isEmpty ? "" : "; down: " + down.map(\.name).joined(separator: ", ")))
        }
    }

    /// Moves all data off a node, which stays a member; or with `undo` lets it hold groups again.
    public func drain(_ name: String, undo: Bool = false) async throws -> ClusterChange {
        let found = try await node(name)
        let held = try await memberStatus().groupCount(on: found.number)
        _ = try await link.call(["SKEIN.DRAIN", found.id, undo ? "OFF" : "ON"])
        return ClusterChange(title: "\(undo ? "undrain" : "drain") \(found.name)") {
            let line = try await node(found.id)
            if line.state == (undo ? "member" : "drained") {
                return .init(
                    result:
                        "\(found.name) (\(found.number)) is \(undo ? "in use again" : "drained")")
            }
            if undo {
                return .init(
                    line.voting, of: line.groups + 1,
                    "\(found.name) votes in \(line.voting) of \(plural(line.groups, "group"))")
            }
            let left = try await memberStatus().groupCount(on: found.number)
            return .init(
                held - left, of: held,
                "\(found.name) still holds \(plural(left, "group"))")
        }
    }

    private func requireGroup(_ number: Int) async throws {
        guard try await memberStatus().groups.contains(where: { $0.number == number }) else {
            throw AdminError(.notFound, "there is no group \(number)")
        }
    }

    /// Gives a group's slots from `slot` on, or their upper half, to a new group.
    public func split(_ group: Int, at slot: Int? = nil) async throws -> ClusterChange {
        guard group != 0 else { throw AdminError(.invalid, "the system group has no slots") }
        guard (0..<16384).contains(slot ?? 0), (slot ?? 0).isMultiple(of: 128) else {
            throw AdminError(.invalid, "the slot must be a multiple of 128 below 16384")
        }
        try await requireGroup(group)
        let first = try await link.call(
            ["SKEIN.SPLIT", "\(group)"] + (slot.map { ["\($0)"] } ?? [])
        ).integer
        return ClusterChange(title: "split group \(group)") {
            let new = try await groupLines().first {
                $0.integer("first-slot") == first && $0.integer("number") != group
            }
            guard let new else {
                // Repeated, because the group's leader may have died with the request. It is refused if the map has
                // changed since the listing.
                _ = try? await link.call(["SKEIN.SPLIT", "\(group)", "\(first)"])
                return .init(
                    0, of: 2, "group \(group) is waiting for its replicas and transactions")
            }
            guard new["state"] != "new", new.integer("leader") > 0 else {
                return .init(1, of: 2, "group \(new["number"]) is electing a leader")
            }
            return .init(
                result: "group \(new["number"]) has the slots \(first) to \(new["last-slot"])")
        }
    }

    /// Lets a node lead a group; 0 is the system group. The change is complete when this returns.
    public func transfer(_ group: Int, to name: String) async throws -> ClusterChange {
        try await requireGroup(group)
        let found = try await node(name)
        _ = try await link.call(["SKEIN.TRANSFER", "\(group)", found.id])
        return ClusterChange(title: "transfer group \(group) to \(found.name)") {
            .init(result: "\(found.name) (\(found.number)) leads group \(group)")
        }
    }
}

extension NodeStatus {
    /// The groups with keys that a node has a replica of.
    fileprivate func groupCount(on node: Int) -> Int {
        groups.count { $0.number > 0 && ($0.voters + $0.readers).contains(node) }
    }
}
