internal import Commands

/// SUBSCRIBE, PUBLISH and the like. The client's node serves them, so this file has only their
/// facts, which are those of redis-server 7.0.
enum PubSub {
    private static let own: CommandFlags = [.pubsub, .noscript, .loading, .stale]
    private static let asking: CommandFlags = [.pubsub, .loading, .stale]
    private static let publishing: CommandFlags = [
        .pubsub, .loading, .stale, .fast, .mayReplicate,
    ]

    static let commands: [CommandSpec] = [
        CommandSpec("subscribe", arity: -2, own, scope: .node(.subscribe(.channel))),
        CommandSpec("unsubscribe", arity: -1, own, scope: .node(.unsubscribe(.channel))),
        CommandSpec("psubscribe", arity: -2, own, scope: .node(.subscribe(.pattern))),
        CommandSpec("punsubscribe", arity: -1, own, scope: .node(.unsubscribe(.pattern))),
        CommandSpec(
            "ssubscribe", arity: -2, own, scope: .node(.subscribe(.shardChannel)),
            keys: .one(.from(1, to: -1, .notKey))),
        CommandSpec(
            "sunsubscribe", arity: -1, own, scope: .node(.unsubscribe(.shardChannel)),
            keys: .one(.from(1, to: -1, .notKey))),
        CommandSpec("publish", arity: 3, publishing, scope: .node(.publish(.channel))),
        CommandSpec(
            "spublish", arity: 3, publishing, scope: .node(.publish(.shardChannel)),
            keys: .one(.at(1, .notKey))),
        .container("pubsub"),
        .help("pubsub|help", .pubsub(.help)),
        CommandSpec(
            "pubsub|channels", arity: -2, asking, scope: .node(.pubsub(.channels(.channel)))),
        CommandSpec("pubsub|numpat", arity: 2, asking, scope: .node(.pubsub(.patternCount))),
        CommandSpec(
            "pubsub|numsub", arity: -2, asking, scope: .node(.pubsub(.subscriberCounts(.channel)))),
        CommandSpec(
            "pubsub|shardchannels", arity: -2, asking,
            scope: .node(.pubsub(.channels(.shardChannel)))),
        CommandSpec(
            "pubsub|shardnumsub", arity: -2, asking,
            scope: .node(.pubsub(.subscriberCounts(.shardChannel)))),
    ]
}
