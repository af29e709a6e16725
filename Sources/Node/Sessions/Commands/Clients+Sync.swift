public import Bytes
internal import ChangeConsumers
public import NodeCore
internal import Routing

/// SYNC, PSYNC and REPLCONF: a replica of Redis follows this node. `Export` writes its stream.
extension Clients {
    /// REPLCONF.
    public mutating func configureReplica(
        _ index: Int, _ request: NodeRequest, _ context: inout NodeContext
    ) -> NodeCommandStep? {
        guard request.count % 2 == 1 else { return reply(index, "ERR syntax error", &context) }
        for at in stride(from: 1, to: request.count, by: 2) {
            // These two have no reply.
            if request.word(at) == "ack" || request.word(at) == "getack" {
                let session = sessions[index].id
                if let offset = request.integer(at + 1), offset >= 0 {
                    dispatcher.consumers.exports.first { $0.session == session }?.acknowledge(
                        Int(offset))
                }
                return .done(.success)
            }
            if let error = sessions[index].migration.options.set(
                request.shown(at), to: request.text(at + 1))
            {
                return reply(index, error, &context)
            }
        }
        return reply(index, nil, &context)
    }

    /// SYNC and PSYNC. There is no partial resynchronization.
    public mutating func beginExport(
        _ index: Int, _ request: NodeRequest, _ context: inout NodeContext
    ) -> NodeCommandStep? {
        guard !sessions[index].migration.isReplica else { return .done(.success) }
        if let reason = context.whyNoMember {
            return reply(index, "CLUSTERDOWN \(reason)", &context)
        }
        if let error = dispatcher.consumers.beginExport(
            to: sessions[index].id, at: sessions[index].info.address,
            sessions[index].migration.options,
            isPartial: request.count > 1, &context)
        {
            return reply(index, error, &context)
        }
        // A reply or a message would damage the stream.
        dispatcher.consumers.tracker.end(&sessions[index].tracking)
        dispatcher.monitors.remove(sessions[index].id)
        unsubscribeAll(index)
        sessions[index].migration.isReplica = true
        sessions[index].replyMode = .off
        return .done(.success)
    }

    /// Lets each export write to its connection.
    mutating func advanceExports(_ router: inout Router, _ context: inout NodeContext) {
        for export in dispatcher.consumers.exports {
            guard let index = sessions.index(of: export.session), !sessions[index].isClosing else {
                dispatcher.consumers.end(export)
                continue
            }
            sessions[index].migration.pendingBytes = export.changedBytes
            let queuedBytes = sessions[index].flow.queuedInHost
            export.advance(
                into: &sessions[index].output, queuedBytes: queuedBytes, &router, &context)
            sessions[index].isClosing = export.isEnded
            if !sessions[index].output.isEmpty || export.isEnded {
                sessions.markFlushing(index)
                context.clientMemory.account(&sessions[index])
            }
        }
    }

    /// For INFO: a line for each replica of Redis that follows this node.
    public func exportSummaries(now: Instant) -> [String] {
        dispatcher.consumers.exports.compactMap { export in
            sessions.index(of: export.session).map {
                "addr=\(sessions[$0].info.address),\(export.summary(now: now))"
            }
        }
    }
}
