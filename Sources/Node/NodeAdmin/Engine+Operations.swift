internal import Bytes
internal import Commands
@_spi(Admin) internal import Engine
internal import Groups
internal import Membership
internal import NodeCore
internal import PeerProtocol
internal import Peers
internal import RESP
internal import Raft
internal import Replication
internal import Sessions
internal import Snapshotting

/// DEBUG, SAVE, BGSAVE, SHUTDOWN and FAILOVER.
extension Engine {
    /// DEBUG, with the subcommands that the tests of client libraries use.
    mutating func debug(_ index: Int, _ request: NodeRequest) -> NodeCommandStep? {
        switch (request.word(1), request.count) {
        case ("sleep", 3):
            // It blocks the whole node after this turn, as in Redis. Invalid and negative numbers count as 0.
            let text = request.arguments[2]
            let seconds = min(max(0, FloatText.parseBound(text.span) ?? 0), 86_400)
            outbox.sleep = .microseconds(Int64(seconds * 1_000_000))
            return reply(index, nil)
        case ("error", 3):
            let text = request.arguments[2]
            return reply(index) { $0.error("", text.span) }
        case ("protocol", 3):
            return reply(index) { NodeReplies.sample(of: request.word(2), to: &$0) }
        case ("object", 3...), ("digest", 2), ("digest-value", _), ("populate", 3...5):
            return clients.debugKeys(index, request, &router, &context)
        case ("set-active-expire", 3):
            return setConfiguration(
                index,
                NodeRequest(words: [
                    "CONFIG", "SET", "active-expire", request.integer(2) ?? 0 == 0 ? "no" : "yes",
                ]))
        case ("reload", _): return save(index)
        case ("help", 2): return reply(index) { $0.help(Self.debugHelp) }
        default:
            let name = request.arguments[1]
            return reply(index) {
                $0.error(
                    "ERR unknown subcommand or wrong number of arguments for '",
                    CommandTable.clipped(name.span), "'. Try DEBUG HELP.")
            }
        }
    }

    private static let debugHelp = [
        "DEBUG <subcommand>:",
        "DIGEST", "    A digest of all keys, equal for clusters with equal contents.",
        "DIGEST-VALUE <key> [<key> ...]", "    A digest of each key's value.",
        "ERROR <text>", "    Reply with this error.",
        "OBJECT <key>", "    The encoding, dumped size and idle time of a key.",
        "POPULATE <count> [<prefix>] [<size>]",
        "    Create the strings key:0, key:1 and so on, unless they exist.",
        "PROTOCOL <type>", "    Reply with a sample of a RESP type.",
        "RELOAD", "    Like SAVE. The keys stay in memory.",
        "SET-ACTIVE-EXPIRE (0|1)", "    Like CONFIG SET active-expire.",
        "SLEEP <seconds>", "    Block this node.",
    ]

    /// SAVE: writes snapshots of this node's groups, and replies when they are on disk. Other clients continue meanwhile.
    mutating func save(_ index: Int) -> NodeCommandStep? {
        _ = clients.takeRefusal(index)
        if clients.markBegun(index) { groups.snapshots.wantAll() }
        if groups.snapshots.taking == nil, groups.snapshots.hasFailed,
            !groups.snapshots.isDue(now: context.now.boot)
        {
            return reply(index, "ERR this node could not write a snapshot; its log says why")
        }
        return groups.snapshots.isBusy ? clients.retryLater(index, context) : reply(index, nil)
    }

    /// `SHUTDOWN [NOSAVE | SAVE] [NOW] [FORCE] [ABORT]`: stops this node as SIGTERM does. The options change nothing, because
    /// all data is in the log. As in Redis, success has no reply.
    mutating func requestShutdown(_ index: Int, _ request: NodeRequest) -> NodeCommandStep? {
        let options = Set((1..<request.count).map { request.word($0) })
        if options == ["abort"] { return reply(index, "ERR No shutdown in progress.") }
        guard options.isSubset(of: ["nosave", "save", "now", "force"]),
            !options.isSuperset(of: ["nosave", "save"])
        else {
            return reply(index, "ERR syntax error")
        }
        _ = clients.takeRefusal(index)
        _ = clients.askHost(index, .shutdown)
        return clients.retryLater(index, context)
    }

    /// `FAILOVER [TO host port [FORCE]] [ABORT] [TIMEOUT ms]`: begins to transfer the leadership of this node's groups. Those that
    /// the target does not hold stay.
    mutating func handOverLeaderships(_ index: Int, _ request: NodeRequest) -> NodeCommandStep? {
        if request.count == 2, request.word(1) == "abort" {
            return reply(index, "ERR No failover in progress.")
        }
        var target: NodeID?
        var at = 1
        while at < request.count {
            switch request.word(at) {
            case "force": at += 1
            case "timeout" where at + 1 < request.count:
                guard request.integer(at + 1) ?? 0 > 0 else {
                    return reply(index, "ERR FAILOVER timeout must be greater than 0")
                }
                at += 2
            case "to" where at + 2 < request.count:
                target =
                    peers.all.first {
                        $0.hello?.clientHost.utf8.elementsEqual(request.arguments[at + 1]) == true
                            && $0.hello.map { Int64($0.clientPort) } == request.integer(at + 2)
                    }?.id
                guard target != nil else {
                    return reply(index, "ERR FAILOVER target HOST and PORT is not a replica.")
                }
                at += 3
            default: return reply(index, "ERR syntax error")
            }
        }
        let led = groups.replicas.ids.data.filter {
            groups.replicas[$0].isLeader && !groups.replicas[$0].state.holdsTenants
        }
        guard !led.isEmpty else {
            return reply(index, "ERR FAILOVER is not valid: this node leads no group.")
        }
        var hasBegun = false
        for group in led {
            let voters = groups.replicas.holders(of: group, context)
            let heirs = groups.replicas[group].followersWithKeys.filter {
                voters.contains($0.id) && context.reaches($0.id) && (target ?? $0.id) == $0.id
            }
            guard let heir = heirs.max(by: { $0.match < $1.match }) else { continue }
            groups.replicas.withControl {
                membership.requestTransfer(group, to: heir.id, &$0, &peers, context)
            }
            hasBegun = true
        }
        return reply(
            index,
            hasBegun
                ? nil
                : target == nil
                    ? "ERR FAILOVER requires connected replicas."
                    : "ERR FAILOVER target replica is not online.")
    }

    /// `BGSAVE [SCHEDULE]`: writes snapshots of all groups, one after the other. As in Redis,
    /// SCHEDULE avoids the error if a save is already in progress.
    mutating func backgroundSave(_ index: Int, _ request: NodeRequest) -> NodeCommandStep? {
        let isScheduled = request.count == 2 && request.word(1) == "schedule"
        guard request.count == 1 || isScheduled else { return reply(index, "ERR syntax error") }
        if groups.snapshots.saveAll() {
            return reply(index) { $0.simple("Background saving started") }
        }
        guard isScheduled else { return reply(index, "ERR Background save already in progress") }
        return reply(index) { $0.simple("Background saving scheduled") }
    }
}
