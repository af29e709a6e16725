internal import Commands

extension WholeKeyspace {
    /// The commands on all keys, with the facts of Redis 7.4.
    static let commands: [CommandSpec] = [
        CommandSpec(
            "keys", arity: 2, [.readonly], [.keyspace, .dangerous], scope: .everyGroup(.keys),
            tips: [.requestAllShards, .nondeterministicOutputOrder], keys),
        CommandSpec(
            "scan", arity: -2, [.readonly], .keyspace, scope: .everyGroup(.scan),
            tips: [.nondeterministicOutput, .requestSpecial, .responseSpecial], scan),
        // From Valkey 9.1.
        CommandSpec(
            "clusterscan", arity: -2, [.readonly], .keyspace, scope: .everyGroup(.scan),
            keys: .one(.at(1, .notKey)),
            tips: [.nondeterministicOutput, .requestSpecial, .responseSpecial], clusterscan),
        CommandSpec(
            "randomkey", arity: 1, [.readonly], .keyspace, scope: .everyGroup(.randomKey),
            tips: [.requestAllShards, .responseSpecial, .nondeterministicOutput], randomkey),
        CommandSpec(
            "dbsize", arity: 1, [.readonly, .fast], .keyspace, scope: .everyGroup(.size),
            tips: [.requestAllShards, .responseSum], dbsize),
        CommandSpec(
            "flushall", arity: -1, [.write], [.keyspace, .dangerous], scope: .everyGroup(.flush),
            tips: [.requestAllShards, .responseAllSucceeded], flushall),
        CommandSpec(
            "flushdb", arity: -1, [.write], [.keyspace, .dangerous], scope: .everyGroup(.flush),
            tips: [.requestAllShards, .responseAllSucceeded], flushdb),
        // In a transaction, replicas with and without an index would have to reply alike.
        CommandSpec(
            "skein.range", arity: -3, [.readonly, .noMulti], .keyspace, scope: .everyGroup(.range),
            tips: [.requestAllShards, .responseSpecial], NameRanges.range),
        CommandSpec(
            "swapdb", arity: 3, [.write, .fast], [.keyspace, .dangerous],
            scope: .everyGroup(.swapDatabases), swapdb),
    ]
}
