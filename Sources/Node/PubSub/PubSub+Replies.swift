internal import Bytes
public import Commands
public import NodeCore
public import RESP

/// PUBSUB: the subscriptions of the whole cluster.
extension PubSub {
    /// Writes the reply to a subcommand.
    public func write(
        _ command: NodeCommand.PubSubCommand, _ request: NodeRequest, to reply: inout ReplyWriter
    ) {
        switch command {
        case .channels(let kind): listChannels(kind, request, to: &reply)
        case .subscriberCounts(let kind):
            reply.array(2 * (request.count - 2))
            for name in request.arguments[2...] {
                reply.bulk(name.span)
                reply.integer(
                    Int64(self[kind].find(name.span).map { self[kind].topics[$0].count } ?? 0))
            }
        case .patternCount: reply.integer(Int64(self[.pattern].count))
        case .help: reply.help(Self.help)
        }
    }

    private func listChannels(
        _ kind: TopicKind, _ request: NodeRequest, to reply: inout ReplyWriter
    ) {
        guard request.count <= 3 else {
            return reply.error(
                text:
                    "ERR unknown subcommand or wrong number of arguments for '\(request.shown(1))'. Try PUBSUB HELP."
            )
        }
        let wanted = request.count == 3 ? request.arguments[2] : Array("*".utf8)
        let pattern = Glob(wanted.span)
        let isAll = Glob.matchesAll(wanted.span)
        var names: [[UInt8]] = []
        for topic in self[kind].topics where !topic.isIdle {
            let name = topic.name
            if isAll || pattern.matchesAlone(name.span) { names.append(name) }
        }
        reply.array(names.count)
        for name in names { reply.bulk(name.span) }
    }

    private static let help = [
        "PUBSUB <subcommand>:",
        "CHANNELS [<pattern>]",
        "    List the channels that have a subscriber on any node, optionally filtered by",
        "    a glob pattern.",
        "NUMPAT",
        "    Count the distinct PSUBSCRIBE patterns across the cluster.",
        "NUMSUB [<channel> ...]",
        "    Count each channel's SUBSCRIBE clients across the cluster.",
        "SHARDCHANNELS [<pattern>]",
        "    Like CHANNELS, for SSUBSCRIBE.",
        "SHARDNUMSUB [<channel> ...]",
        "    Like NUMSUB, for SSUBSCRIBE.",
        "HELP",
        "    Show this text.",
    ]
}
