public import Commands
public import NodeCore
public import RESP
public import Raft

/// The replies to SENTINEL and ROLE.
extension SentinelView {
    /// The message on `+switch-master`; nil if the master is that of the `old` view.
    public func switchOfMaster(since old: SentinelView) -> [UInt8]? {
        guard old.master.id != master.id else { return nil }
        return Array(
            "\(name) \(old.master.host) \(old.master.port) \(master.host) \(master.port)".utf8)
    }

    /// Writes the reply to a SENTINEL subcommand.
    ///
    /// - Parameter view: nil on a node outside the cluster. It knows no master, so that clients ask the next Sentinel.
    public static func write(
        _ command: NodeCommand.SentinelCommand, _ request: NodeRequest, in view: SentinelView?,
        to reply: inout ReplyWriter
    ) {
        let view = view.flatMap {
            request.count != 3 || request.arguments[2].elementsEqual($0.name.utf8) ? $0 : nil
        }
        switch (command, view) {
        case (.help, _): reply.help(help)
        case (.masters, _): write(all: view.map { [$0.masterFacts] } ?? [], to: &reply)
        case (.address, nil): reply.nullArray()
        case (_, nil): reply.error("ERR No such master with that name")
        case (.address, let view?):
            guard view.hasMaster else { return reply.nullArray() }
            reply.array(2)
            reply.bulk(view.master.host)
            reply.bulk("\(view.master.port)")
        case (.master, let view?): reply.map(view.masterFacts)
        case (.replicas, let view?): write(all: view.replicas.map(view.replicaFacts), to: &reply)
        case (.sentinels, let view?): write(all: view.sentinels.map(view.sentinelFacts), to: &reply)
        case (.id, let view?): reply.bulk(view.own.id)
        case (.quorum, let view?):
            guard view.usable >= view.majority else {
                return reply.error(
                    text:
                        "NOQUORUM \(view.usable) usable Sentinels. Not enough available Sentinels: a failover needs a majority"
                )
            }
            let text = Array(
                "OK \(view.usable) usable Sentinels. Quorum and failover authorization can be reached"
                    .utf8)
            reply.simple(text.span)
        }
    }

    private static let help = [
        "SENTINEL <subcommand>:", "CKQUORUM <master-name>", "GET-MASTER-ADDR-BY-NAME <master-name>",
        "MASTER <master-name>", "MASTERS", "MYID", "REPLICAS <master-name>",
        "SENTINELS <master-name>", "SLAVES <master-name>",
    ]

    private static func write(all servers: [[(String, String)]], to reply: inout ReplyWriter) {
        reply.array(servers.count)
        for facts in servers { reply.map(facts) }
    }

    /// ROLE: every node is a master, because it takes writes. Its replicas are the other nodes.
    public static func writeRole(
        in view: SentinelView?, offset: LogIndex, to reply: inout ReplyWriter
    ) {
        let others = view?.sentinels.filter(\.isUp) ?? []
        reply.array(3)
        reply.bulk("master")
        reply.integer(Int64(clamping: offset))
        reply.array(others.count)
        for place in others {
            reply.array(3)
            reply.bulk(place.host)
            reply.bulk("\(place.port)")
            reply.bulk("\(offset)")
        }
    }
}
