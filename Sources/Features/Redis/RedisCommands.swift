public import Commands
public import RESP

/// Redis's command families, and the commands with which Skein is administered. Every program needs them.
public enum RedisCommands: Feature {
    public static let commands = families.flatMap { $0 }

    private static let families: [[CommandSpec]] = [
        Strings.commands, Keys.commands, Expiry.commands, WholeKeyspace.commands,
        Lists.commands, Hashes.commands, FieldExpiry.commands, Sets.commands, SortedSets.commands,
        Sorting.commands, Wait.commands,
        Bitmaps.commands, HyperLogLogs.commands, Geo.commands, Connection.commands,
        ClusterMode.commands, Memory.commands, Once.commands, Watch.commands, Blocking.commands,
        Streams.commands, PubSub.commands, Readiness.commands, Sentinel.commands, Scripts.commands,
        Operations.commands, Feed.commands,
    ]

    public static func requestValues(
        of request: Request, _ context: borrowing CommandContext, in database: Int
    ) -> Int { Feed.requestValues(of: request, context, in: database) }
}
