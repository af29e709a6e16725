internal import Bytes
internal import Commands
internal import RESP

/// PUBSUB: the subscriptions of the whole cluster.
extension Engine {
    mutating func pubsub(
        _ index: Int, _ command: NodeCommand.PubSubCommand, _ request: NodeRequest
    ) -> NodeCommandStep? {
        switch command {
        case .channels(let kind): return listChannels(index, kind, request)
        case .subscriberCounts(let kind):
            let names = request.arguments[2...]
            let counts = names.map { name in
                node.pubsub[kind].find(name.span).map { node.pubsub[kind].topics[$0].count } ?? 0
            }
            return reply(index) { reply in
                reply.array(2 * names.count)
                for (name, count) in zip(names, counts) {
                    reply.bulk(name.span)
                    reply.integer(Int64(count))
                }
            }
        case .patternCount:
            let count = node.pubsub[.pattern].count
            return reply(index) { $0.integer(Int64(count)) }
        case .help: return reply(index) { NodeReplies.help(Self.pubsubHelp, to: &$0) }
        }
    }

    private mutating func listChannels(
        _ index: Int, _ kind: TopicKind, _ request: NodeRequest
    ) -> NodeCommandStep? {
        guard request.count <= 3 else {
            let name = request.shown(1)
            return reply(index) {
                $0.error(
                    text:
                        "ERR unknown subcommand or wrong number of arguments for '\(name)'. Try PUBSUB HELP."
                )
            }
        }
        let wanted = request.count == 3 ? request.arguments[2] : Array("*".utf8)
        let (pattern, isAll) = (Glob(wanted.span), Glob.matchesAll(wanted.span))
        var names: [[UInt8]] = []
        for topic in node.pubsub[kind].topics where !topic.isIdle {
            let name = topic.name
            if isAll || pattern.matchesAlone(name.span) { names.append(name) }
        }
        return reply(index) { reply in
            reply.array(names.count)
            for name in names { reply.bulk(name.span) }
        }
    }

    private static let pubsubHelp = [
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
