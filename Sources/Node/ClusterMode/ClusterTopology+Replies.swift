internal import Bytes
public import NodeCore
internal import PeerProtocol
public import Peers
public import RESP
public import Raft
internal import Replication
internal import Settings
internal import Slots

/// Replies to CLUSTER subcommands, in the formats of redis-server 7.0.
extension ClusterTopology {
    /// CLUSTER SLOTS
    public func writeSlots(to reply: inout ReplyWriter) {
        reply.array(rows.count)
        for row in rows {
            reply.array(2 + row.nodes.count)
            reply.integer(Int64(row.slots.first.raw))
            reply.integer(Int64(row.slots.last.raw))
            for at in row.nodes { writePlace(of: nodes[at], to: &reply) }
        }
    }

    private func writePlace(of node: Node, to reply: inout ReplyWriter) {
        reply.array(4)
        if preferred == .unknown {
            reply.null()
        } else {
            reply.bulk(node.address.endpoint(preferred))
        }
        reply.integer(Int64(node.address.port))
        reply.bulk(node.id)
        var others: [(String, String)] = []
        if preferred != .ip { others.append(("ip", node.address.ip)) }
        if preferred != .hostname, !node.address.hostname.isEmpty {
            others.append(("hostname", node.address.hostname))
        }
        reply.map(others)
    }

    /// CLUSTER SHARDS
    public func writeShards(
        _ local: borrowing LocalReplicas, _ context: borrowing NodeContext,
        to reply: inout ReplyWriter
    ) {
        let masters = nodes.indices.filter {
            nodes[$0].master == nil && nodes[$0].address.port != 0
        }
        reply.array(masters.count)
        for master in masters {
            reply.map(2)
            reply.bulk("slots")
            reply.array(2 * nodes[master].slots.count)
            for range in nodes[master].slots {
                reply.integer(Int64(range.first.raw))
                reply.integer(Int64(range.last.raw))
            }
            let replicas = nearestFirst.filter {
                nodes[$0].master == master && nodes[$0].address.port != 0
            }
            reply.bulk("nodes")
            reply.array(1 + replicas.count)
            for at in [master] + replicas {
                let group = nodes[master].groups.first
                write(
                    nodes[at],
                    offset: group.map {
                        local.offset(of: nodes[at].number, in: $0, context)
                    } ?? 0,
                    to: &reply)
            }
        }
    }

    private func write(_ node: Node, offset: LogIndex, to reply: inout ReplyWriter) {
        let address = node.address
        let hasName = !node.address.hostname.isEmpty
        reply.map(hasName ? 8 : 7)
        reply.field("id", node.id)
        reply.field("port", integer: Int64(address.port))
        reply.field("ip", address.ip)
        reply.field("endpoint", address.endpoint(preferred))
        if hasName { reply.field("hostname", address.hostname) }
        reply.field("role", node.master == nil ? "master" : "replica")
        reply.field("replication-offset", integer: Int64(clamping: offset))
        reply.field("health", node.isLinked ? "online" : "fail")
    }

    /// A node's line in CLUSTER NODES and CLUSTER REPLICAS.
    public func line(_ at: Int, _ context: borrowing NodeContext) -> String {
        let node = nodes[at]
        var flags = at == own ? ["myself"] : []
        flags.append(node.master == nil ? "master" : "slave")
        if !node.isLinked { flags.append("fail") }
        if node.address.port == 0 { flags.append("noaddr") }
        let heard =
            at == own
            ? context.now.wall
            : context.liveness.lastHeard(from: node.number)
                .map { context.now.wall - (context.now.boot - $0).milliseconds } ?? 0
        let name = node.address.hostname.isEmpty ? "" : ",\(node.address.hostname)"
        let words =
            [
                node.id, "\(node.address.ip):\(node.address.port)@\(node.address.busPort)\(name)",
                flags.joined(separator: ","), node.master.map { nodes[$0].id } ?? "-", "0",
                "\(heard)", "\(epoch(of: node))", node.isLinked ? "connected" : "disconnected",
            ]
            + node.slots.map {
                $0.count == 1 ? "\($0.first.raw)" : "\($0.first.raw)-\($0.last.raw)"
            }
        return words.joined(separator: " ")
    }

    /// CLUSTER INFO
    public func info(_ context: borrowing NodeContext) -> String {
        let assigned = rows.reduce(0) { $0 + $1.slots.count }
        let counts = context.diagnostics.counts
        return [
            "cluster_state:\(ledSlots == HashSlot.count ? "ok" : "fail")",
            "cluster_slots_assigned:\(assigned)", "cluster_slots_ok:\(ledSlots)",
            "cluster_slots_pfail:0", "cluster_slots_fail:\(assigned - ledSlots)",
            "cluster_known_nodes:\(nodes.count)",
            "cluster_size:\(nodes.count { !$0.slots.isEmpty })",
            "cluster_current_epoch:\(nodes.map(\.epoch).max() ?? 0)",
            "cluster_my_epoch:\(epoch(of: nodes[own]))",
            "cluster_stats_messages_sent:\(counts[.peerWrites])",
            "cluster_stats_messages_received:\(counts[.peerReads])",
            "total_cluster_links_buffer_limit_exceeded:0",
        ].map { $0 + "\r\n" }.joined()
    }

    /// CLUSTER LINKS. Redis has two links for each pair of nodes, Skein one.
    public func writeLinks(
        _ peers: borrowing Peers, _ context: borrowing NodeContext, to reply: inout ReplyWriter
    ) {
        let links = peers.links.openIndices.filter { index in
            nodes.contains { $0.number == peers.links[index].peer }
        }
        reply.array(links.count)
        for index in links {
            let node = nodes.first { $0.number == peers.links[index].peer }
            let age = (context.now.boot - peers.links[index].openedAt).milliseconds
            let waiting =
                peers.links[index].sendBuffer.used
            reply.map(6)
            reply.field("direction", peers.links[index].dialed == nil ? "from" : "to")
            reply.field("node", node?.id ?? "")
            reply.field("create-time", integer: context.now.wall - age)
            reply.field("events", waiting > 0 ? "rw" : "r")
            reply.field(
                "send-buffer-allocated", integer: Int64(peers.links[index].sendBuffer.capacity))
            reply.field("send-buffer-used", integer: Int64(waiting))
        }
    }
}

extension LocalReplicas {
    /// How much of a group's log a node has, as far as this one knows.
    public func offset(of node: NodeID, in group: GroupID, _ context: borrowing NodeContext)
        -> LogIndex
    {
        guard self.contains(group) else { return 0 }
        if node == context.id { return self[group].state.applied }
        if node == self[group].core.leader { return self[group].core.commit }
        return self[group].core.followers.first { $0.id == node }?.match ?? 0
    }
}
