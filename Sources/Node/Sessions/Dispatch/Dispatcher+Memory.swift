internal import Bytes
internal import ChangeConsumers
internal import CommandTasks
internal import NodeCore
internal import PubSub
internal import RESP

/// Why a client's connection is closed at once.
enum DropReason: String {
    case noLogin = "no login"
    case clientMemory = "maxmemory-clients"
    case outputLimit = "client-output-buffer-limit"
    case longReply = "a reply exceeds maxmemory-clients or client-output-buffer-limit"
}

extension Session {
    /// Output that the kernel has not taken yet.
    var unsentBytes: Int { output.count + flow.queuedInHost }

    /// The session's memory usage in bytes, as counted against `maxmemory-clients`.
    var heldBytes: Int { input.bytes.count + unsentBytes + stateBytes }

    /// What it holds besides its input and output buffers.
    var stateBytes: Int {
        var bytes = pipeline.order.earlyBytes + info.nameBytes + watched.heldBytes
        bytes += pipeline.blockedBytes + migration.pendingBytes
        if input.parser.ranges.count > Self.freeArguments {
            bytes += input.parser.ranges.count * MemoryLayout<ArgumentRange>.stride
        }
        if let transaction { bytes += transaction.heldBytes }
        if let completing = pipeline.completing { bytes += completing.heldBytes }
        if let subscriptions { bytes += subscriptions.heldBytes }
        if let task = pipeline.task { bytes += task.heldBytes }
        if let tracking { bytes += tracking.heldBytes }
        // Even a look at an absent gather would copy it.
        return pipeline.wait == .gather ? bytes + (pipeline.gather?.byteCount ?? 0) : bytes
    }

    /// Frees the input of a closing session, which is never executed and counts against no limit.
    mutating func discardInput() {
        invariant(isClosing, "input of an open session is discarded")
        input.bytes.removeAll(keepingCapacityUpTo: 0)
        input.cursor = 0
        input.parser = RequestParser()
        input.isParsed = false
    }

    /// Discards the output of a session that is about to close. `Clients.flush` discards the replies that arrive later.
    mutating func discardOutput() {
        output.removeAll(keepingCapacityUpTo: 0)
        flow.isDiscarding = true
    }

    /// The parser's index of a request's arguments is negligible up to this many.
    private static let freeArguments = 64
}

extension ByteBuffer {
    /// Consumes executed requests. Only unexecuted input counts against `maxmemory-clients`, so this frees a large buffer
    /// that is mostly empty.
    @inline(__always)
    mutating func consume(requests count: Int) {
        consume(count)
        if isEmpty {
            removeAll(keepingCapacityUpTo: EngineLimits.idleBufferBytes)
        } else if capacity > EngineLimits.idleBufferBytes, self.count < capacity / 8 {
            var smaller = ByteBuffer(copying: readable)
            swap(&self, &smaller)
        }
    }
}

extension ClientMemory {
    /// Updates the total with the session's current memory usage.
    mutating func account(_ session: inout Session) {
        let held =
            session.flow.isDiscarding
            ? 0 : session.isClosing ? session.unsentBytes : session.heldBytes
        update(from: session.flow.countedBytes, to: held)
        session.flow.countedBytes = held
    }
}

extension Dispatcher {
    /// Closes a connection immediately, discarding its output and open transaction. In-flight commands continue.
    mutating func drop(_ session: inout Session, reason: DropReason, _ context: inout NodeContext) {
        // The output of a closing session still counts, so eviction must be able to free it.
        guard !session.isClosing || reason == .clientMemory else { return }
        context.log(
            reason == .noLogin ? .verbose : .warning,
            "client-closed addr=\(session.info.address) reason=\"\(reason.rawValue)\" bytes=\(session.heldBytes) all-clients=\(context.clientMemory.bytes)"
        )
        context.diagnostics.count(
            reason == .noLogin
                ? .connectionsRejected
                : reason == .clientMemory ? .clientsEvicted : .outputLimitDisconnections)
        session.isClosing = true
        session.discardOutput()
        session.endTransaction()
        context.clientMemory.account(&session)
        dropped.append(session.id)
    }
}
