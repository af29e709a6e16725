internal import Bytes
internal import Cluster
public import NodeCore
internal import PeerProtocol
public import Peers
public import Planning
public import Raft
internal import Settings

/// The planner's inputs that decide over how many nodes the keys are spread.
extension Membership {
    /// The default of `split-share-size` in release 0.2.
    private static let formerShareBytes = 4 << 20
    /// How long a node takes to drop a replica that has moved away, and to report the next step of a plan.
    private static let reliefLag = Interval.seconds(3)

    public mutating func note(
        _ report: TrafficReport, of node: NodeID, _ context: borrowing NodeContext
    ) {
        guard map?.member(node.raw) != nil else { return }
        traffic.note(report, of: node.raw, now: context.now.boot)
    }

    /// Records this node's report, and sends it to the peers, which all plan alike.
    public mutating func publish(
        _ report: TrafficReport, _ peers: inout Peers, _ context: borrowing NodeContext
    ) {
        note(report, of: id, context)
        guard !report.isIdle, context.configuration.autoSplit,
            context.cluster.clusterVersion >= TrafficReport.since
        else { return }
        for peer in peers.all { peers.send(.traffic, to: peer.id) { report.encode(into: &$0) } }
    }

    /// `split-share-size`. During an upgrade all nodes must use the same default, or some would split what others merge.
    func shareBytes(_ context: borrowing NodeContext) -> Int {
        let configured = context.configuration.splitShareSize
        let usesFormer =
            context.cluster.clusterVersion < TrafficReport.since && configured == 0
            && map?.settings.values["split-share-size"] == nil
        return usesFormer ? Self.formerShareBytes : configured
    }

    /// Enters each node's `maxmemory`, or what its process can hold if that is less.
    func describeMemory(
        in conditions: inout Conditions, _ peers: borrowing Peers, _ context: borrowing NodeContext
    ) {
        let hasTenants = !context.cluster.tenantGroups.isEmpty
        func describe(_ node: NodeID, dataBytes: Int, hotBytes: Int, processBytes: Int) {
            var limits = [dataBytes]
            if hotBytes > 0 {
                conditions.hotLimits[node.raw] = hotBytes
            } else {
                let reserve = hasTenants ? MemoryLimits.tenantReserve(ofProcess: processBytes) : 0
                limits.append(MemoryLimits.capacity(ofProcess: processBytes) - reserve)
            }
            conditions.memoryLimits[node.raw] = limits.filter { $0 > 0 }.min()
        }
        describe(
            id, dataBytes: context.dataBytesMax,
            hotBytes: context.tier == nil ? 0 : context.keyBytesMax,
            processBytes: context.capacity.announcedBytes)
        for peer in peers.all {
            guard let hello = peer.hello else { continue }
            describe(
                peer.id, dataBytes: hello.maxMemory, hotBytes: hello.hotBytes,
                processBytes: hello.processBytes)
        }
    }

    /// Publishes which nodes can pass keys on. Relief outlasts its plan, because memory is freed only after a move has ended.
    mutating func adopt(_ relief: MemoryRelief, _ context: inout NodeContext) {
        let current = context.cluster.relief
        let hasEnded = current.isOwn && !relief.isOwn || current.isUnderway && !relief.isUnderway
        if !hasEnded { reliefAt = context.now.boot }
        if !hasEnded || context.now.boot - reliefAt >= Self.reliefLag {
            context.cluster.relief = relief
        }
    }
}
