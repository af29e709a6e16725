internal import Commands
internal import Groups
internal import NodeCore
internal import PeerProtocol
internal import Peers
internal import RESP
public import Raft
internal import Replication
internal import Sessions
internal import Settings

/// Runs the roles of `Cuts`, and the commands that wait for them.
extension Engine {
    private var logsCuts: Bool { context.configuration.archive.isOn }

    /// The last cut that this node has proposed as the system group's current leader.
    public var newestCut: Cut? { cuts.logger?.newest?.cut }

    /// Asks for a cut that is logged even if nothing has changed. The request may be lost.
    mutating func requestCut() {
        guard let leader = groups.replicas.leader(of: .system, context) else { return }
        cuts.outbox.append((leader, CutMessage(kind: .wanted)))
    }

    // MARK: The end of a turn

    /// Messages to this node itself arrive at once. So if it leads all groups, their commits do not pause at all.
    mutating func proceedCuts() {
        guard logsCuts || !cuts.isIdle else { return }
        var mail = exchange(&cuts.outbox, with: [])
        updateCutRoles(&mail)
        repeat {
            for (node, message) in exchange(&cuts.inbox, with: []) {
                deliver(message, from: node, &mail)
            }
            cuts.participant.proceed(&groups.replicas, context, &mail)
            cuts.logger?.proceed(&groups.replicas, &context, &cuts.counts, &mail)
            cuts.backup?.proceed(groups.replicas, &context, &mail)
            for (node, message) in exchange(&mail, with: []) {
                if node == context.id {
                    cuts.inbox.append((node, message))
                } else {
                    peers.send(.cut, to: node) { message.encode(into: &$0) }
                }
            }
        } while !cuts.inbox.isEmpty
        if let backup = cuts.backup, backup.result != nil { clients.wake(backup.session) }
    }

    /// Follows changes of the leader, the settings and the clients.
    private mutating func updateCutRoles(_ mail: inout CutMail) {
        var term: Term?
        if logsCuts, groups.replicas.contains(.system), groups.replicas[.system].isLeader {
            term = groups.replicas[.system].core.term
        }
        if cuts.logger?.term != term {
            cuts.logger?.attempt?.fail(&mail)
            cuts.logger = term.map { CutLogger(term: $0) }
        }
        if let session = cuts.backup?.session, !clients.isRetrying(session) {
            cuts.backup?.attempt?.fail(&mail)
            cuts.backup = nil
        }
        guard !cuts.labels.isIdle else { return }
        if logsCuts {
            let leader = groups.replicas.leader(of: .system, context)
            cuts.labels.proceed(leader: leader, &context, &cuts.counts, &mail)
        } else {
            cuts.labels = FlushLabels()
        }
    }

    private mutating func deliver(_ message: CutMessage, from node: NodeID, _ mail: inout CutMail) {
        switch message.kind {
        case .probe, .hold, .confirm, .release:
            cuts.participant.receive(
                message, from: node, waiting: cuts.labels.waiting, groups.replicas, context, &mail)
        case .ready, .held, .confirmed, .refused:
            cuts.logger?.attempt?.receive(message, from: node, context, &mail)
            cuts.backup?.attempt?.receive(message, from: node, context, &mail)
        case .wanted: cuts.logger?.request(by: node)
        case .missed:
            cuts.logger?.logMissed(
                message.labels, of: node, &groups.replicas[.system], context.moment)
        case .logged:
            for session in cuts.labels.logged(message.labels) { clients.wake(session) }
        }
    }

    // MARK: Commands

    /// Whether the command flushes, and must be retried later because the archive has no cut before it yet.
    mutating func awaitsCut(_ index: Int, _ spec: CommandSpec) -> Bool {
        guard logsCuts, let text = clients.flushLabel(index, spec) else { return false }
        context.needsFullTurn = true
        let session = clients.sessions[index].id
        if clients.markBegun(index) { cuts.labels.add(text, of: session, &context) }
        guard cuts.labels.isWaiting(session) else { return false }
        _ = clients.retryLater(index, context)
        return true
    }

    /// `SKEIN.SNAPSHOT MARK name`: a map from each data group to the index of its mark. Clients take turns.
    mutating func markAllGroups(_ index: Int, name: [UInt8]) -> NodeCommandStep? {
        guard 1...CutMessage.markBytesMax ~= name.count else {
            return reply(index, "ERR The name must have 1 to \(CutMessage.markBytesMax) bytes")
        }
        let session = clients.sessions[index].id
        if clients.markBegun(index), cuts.backup?.session == session { cuts.backup = nil }
        if clients.takeRefusal(index) != nil {
            return reply(index, "TRYAGAIN Not all groups have confirmed a cut in time")
        }
        if cuts.backup == nil { cuts.backup = BackupCut(mark: name, for: session) }
        guard cuts.backup?.session == session, let cut = cuts.backup?.result else {
            return clients.retryLater(index, context)
        }
        cuts.backup = nil
        return reply(index) { writer in
            writer.map(cut.positions.count)
            for position in cut.positions {
                writer.field("\(position.group.raw)", integer: Int64(clamping: position.index))
            }
        }
    }
}
