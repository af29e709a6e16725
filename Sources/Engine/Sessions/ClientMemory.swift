internal import Bytes
internal import Configuration

// Limits the memory that clients use on a node.
//
// A client uses memory for its input that is not executed yet, the commands queued in a
// transaction, and its answers until the kernel has taken them. Answers in transit between nodes
// count as well. If all clients together exceed `maxmemory-clients`, the one that uses most is
// closed first, as in Redis.
//
// The size of an answer is limited while it is written, since a request of 200 bytes can ask for
// gigabytes. An answer may take what is left of `maxmemory-clients`, and no more than the client's
// `client-output-buffer-limit`. If it exceeds that, the connection is closed.
extension NodeState {
    /// The size limit of the next answer, in bytes.
    var answerRoom: Int {
        let hard = configuration.clientOutputBufferLimit.normal.hardBytes
        return hard > 0 ? min(clients.answerRoom, hard) : clients.answerRoom
    }

    /// Recomputes, once per turn, how much memory clients may use and how much the answers to and
    /// from peers use. The directive or the host's memory size may have changed.
    ///
    /// - Parameter spare: what the keys leave for clients, in bytes.
    mutating func checkClientMemory(atMost spare: Int) {
        var answers = 0
        for at in 0..<peers.links.slotCount { answers += peers.links[at].answerBytes }
        for group in routes.awake { answers += routes[group].partialReplyBytes }
        clients.renew(
            bytesMax: min(
                configuration.maxMemoryClients.bytes(of: diagnostics.host.memoryBytes), spare),
            peerAnswerBytes: answers)
    }

    /// Closes a connection at once and discards all that its client holds here. Commands in flight
    /// go on.
    mutating func drop(_ session: inout Session, reason: DropReason) {
        guard !session.isClosing else { return }
        log(
            .warning,
            "client-closed addr=\(session.address) reason=\"\(reason.rawValue)\" bytes=\(session.heldBytes) all-clients=\(clients.bytes)"
        )
        diagnostics.count(reason == .clientMemory ? .clientsEvicted : .outputLimitDisconnections)
        clients.drop(&session)
    }
}

/// Why a client's connection is closed at once.
enum DropReason: String {
    case clientMemory = "maxmemory-clients"
    case outputLimit = "client-output-buffer-limit"
    case longAnswer = "the answer is longer than what clients may still hold"
}

extension Session {
    /// Output that the kernel has not taken yet.
    var unsentBytes: Int { output.count + queuedInHost }

    var heldBytes: Int {
        input.count + unsentBytes + order.earlyBytes + (transaction?.byteCount ?? 0)
            + watched.byteCount + (gather?.byteCount ?? 0) + (subscriptions?.heldBytes ?? 0)
    }
}

extension Engine {
    /// Closes clients, the largest first, until all together are within the limit.
    mutating func boundClientMemory() {
        while node.clients.isOverLimit {
            var largest: Int?
            for index in sessions.openIndices
            where !sessions[index].isClosing && !sessions[index].noEvict
                && sessions[index].countedBytes > largest.map({ sessions[$0].countedBytes }) ?? 0
            {
                largest = index
            }
            guard let largest else { return }
            node.drop(&sessions[largest], reason: .clientMemory)
        }
    }
}
