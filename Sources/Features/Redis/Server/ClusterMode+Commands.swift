internal import Commands

/// CLUSTER and ASKING, with the facts of Redis 7.4. Only clients of `redirect-port` may use them: to all
/// others, INFO and these commands say that cluster mode is off.
enum ClusterMode {
    static let commands: [CommandSpec] =
        [
            CommandSpec("asking", arity: 1, [.fast], .connection, scope: .node(.asking)),
            .container("cluster"),
            .help("cluster|help", .cluster(.help)),
            CommandSpec(
                "cluster|reset", arity: -2, [.admin, .noscript, .stale],
                scope: .node(.cluster(.reset))),
        ]
        + rows(
            [
                ("cluster|countkeysinslot", 3, .slotKeys), ("cluster|keyslot", 3, .keySlot),
                ("cluster|myid", 2, .id),
            ], [.stale])
        + rows(
            [
                ("cluster|getkeysinslot", 4, .slotKeys), ("cluster|info", 2, .info),
                ("cluster|links", 2, .links),
                ("cluster|nodes", 2, .nodes), ("cluster|shards", 2, .shards),
                ("cluster|slots", 2, .slots), ("cluster|myshardid", 2, .shardID),
                ("cluster|slot-stats", -4, .slotStatistics),
            ], [.stale], tips: [.nondeterministicOutput])
        + rows(
            [
                ("cluster|count-failure-reports", 3, .failureReports),
                ("cluster|replicas", 3, .replicas), ("cluster|slaves", 3, .replicas),
            ], [.admin, .stale], tips: [.nondeterministicOutput])
        + rows(
            [("cluster|bumpepoch", 2, .changeEpoch)], [.admin, .noAsyncLoading, .stale],
            tips: [.nondeterministicOutput])
        + rows(
            [
                ("cluster|addslots", -3, .changeSlots), ("cluster|delslots", -3, .changeSlots),
                ("cluster|addslotsrange", -4, .changeSlotRanges),
                ("cluster|delslotsrange", -4, .changeSlotRanges),
                ("cluster|flushslots", 2, .changeSlots), ("cluster|setslot", -4, .setSlot),
                ("cluster|set-config-epoch", 3, .changeEpoch),
                ("cluster|failover", -2, .failover), ("cluster|forget", 3, .forget),
                ("cluster|meet", -4, .meet), ("cluster|replicate", 3, .replicate),
                ("cluster|saveconfig", 2, .saveConfiguration),
            ], [.admin, .noAsyncLoading, .stale])

    private static func rows(
        _ rows: [(name: StaticString, arity: Int, command: NodeCommand.ClusterCommand)],
        _ flags: CommandFlags, tips: CommandTips = []
    ) -> [CommandSpec] {
        rows.map {
            CommandSpec(
                $0.name, arity: $0.arity, flags, scope: .node(.cluster($0.command)), tips: tips)
        }
    }
}
