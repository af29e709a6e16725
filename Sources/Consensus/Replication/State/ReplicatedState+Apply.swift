internal import Bytes
internal import Cluster
internal import Commands
internal import PeerProtocol
internal import RESP
internal import Raft
internal import Store

/// How far a replica has come in an entry of slow commands that it continues in a later turn.
///
/// Replicas stop at different places, so nothing may change the replicated state meanwhile. Whatever needs the state as of one
/// index must wait, too: images, digests, and the reads that report an index.
struct EntrySuspension {
    /// The bytes of the payload from the current run on.
    let bytesLeft: Int
    /// The commands that were applied: of that run, and of the whole entry.
    let commands: Int
    let ordinal: UInt64
}

// Only committed entries change the state, in log order.
extension ReplicatedState {
    /// Applies a committed entry. What it means for this node goes to `delivery`. If `delivery.time` runs out, this leaves a
    /// `suspension`, and must be called again with the same entry.
    mutating func apply(
        kind: UInt8, version: UInt8, index: LogIndex, payload: Span<UInt8>,
        _ delivery: inout Delivery
    ) {
        invariant(index == applied + 1, "entry \(index) applied behind \(applied)")
        applied = index
        CrashContext.note(entry: index, ofGroup: group.raw)
        defer { CrashContext.note(entry: 0, ofGroup: 0) }
        context.events?.entry = index
        context.watched?.entry = index
        if let history = context.history {
            history.entry = index
            let idle = context.keyspace.logTime - history.usedAt
            if idle > ReplicationLimits.historyIdleMilliseconds { context.history = nil }
        }
        if let journal = context.journal,
            context.keyspace.logTime - journal.usedAt > DirtyKeyJournal.idleMilliseconds
        {
            context.journal = nil
        }
        if suspension == nil {
            context.keyspace.sweepEditLogs()
            if context.retained.isOn { context.retained.expire(now: context.keyspace.logTime) }
        }
        guard version == EntryRecord.formatVersion, let kind = EntryKind(rawValue: kind) else {
            failure =
                "entry \(index) of \(group) has kind \(kind), format \(version): newer than this program"
            return
        }
        if kind.changesData { delivery.lastChange = index }
        if isWitness, kind != .split, kind != .retire { return }
        do throws(DecodeError) {
            switch kind {
            // Only the entry that begins a term is empty.
            case .noop: if payload.isEmpty { context.keyspace.notifyParts(.elected) }
            case .genesis: if map == nil { map = payload.copied }
            case .refoundation: map = payload.copied
            case .nodes: try applyNodes(payload)
            // The consensus core has used the new members since the entry was appended.
            case .membership: break
            case .commands:
                try applyCommands(payload, &delivery)
                if suspension != nil { applied = index - 1 }
            case .time: advance(to: try TimePayload(decoding: payload).time)
            case .expire: try applyExpiry(payload)
            case .evict: try applyEviction(payload)
            case .fragment: try applyFragment(payload, &delivery)
            case .consistencyCheck:
                delivery.checkDigests.append(
                    (index, consistencyCheck(try ConsistencyCheckPayload(decoding: payload))))
            case .configuration: try applySettings(payload)
            case .split: try applySplit(payload, &delivery)
            case .closing: try applyClosing(payload)
            case .retire: try applyRetire(payload)
            case .affinity: try applyAffinity(payload)
            case .cut, .missedCut: break
            // A retired replica writes no snapshots.
            case .mark:
                if !isRetired { delivery.isAtMark = payload.copied == delivery.expectedMark }
            case .restored:
                var reader = ByteReader(payload)
                let date = Int64(clamping: try reader.read(UInt64.self))
                let version = reader.remaining > 0 ? try reader.read(UInt32.self) : 0
                context.keyspace.notifyParts(
                    .restored(unixMilliseconds: date, clusterVersion: version))
            }
        } catch {
            failure = "entry \(index) of \(group) cannot be read: \(error)"
        }
    }

    /// Log time never goes back, even if a new leader's clock does.
    mutating func advance(to next: LogTime) {
        guard next.time >= context.keyspace.logTime else { return }
        context.keyspace.logTime = next.time
        if context.keyspace.ahead != next.ahead { context.noteChangeOfDate() }
        context.keyspace.ahead = next.ahead
        sessions.expire(at: next.time)
    }

    /// Changes the cluster's nodes. A change that no longer applies is ignored.
    private mutating func applyNodes(_ payload: Span<UInt8>) throws(DecodeError) {
        let change = try NodeChange(decoding: payload)
        guard let map else { throw .invalid("nodes before genesis") }
        guard let changed = try ClusterMap(decoding: map.span).applying(change) else { return }
        var bytes = ByteBuffer()
        changed.encode(into: &bytes)
        self.map = bytes.copyBytes()
    }

    private mutating func applyExpiry(_ payload: Span<UInt8>) throws(DecodeError) {
        let expiry = try ExpirePayload(decoding: payload)
        advance(to: expiry.time)
        if let age = expiry.outageAge {
            context.keyspace.notifyParts(.outage(endedAt: context.keyspace.logTime - Int64(age)))
        }
        context.keyspace.notifyParts(.timePassed(logTime: context.keyspace.logTime))
        let time = min(context.keyspace.logTime, transactions.expiryLimit)
        let count = expiry.atMost
        let events = context.events
        let journal = context.journal
        let entry = applied
        guard events != nil || journal != nil || context.retained.isOn else {
            context.keyspace.expire(upTo: time, atMost: count)
            return
        }
        var watched: [(event: StaticString, key: [UInt8], database: Int)] = []
        let isWatched = context.retained.isOn
        context.keyspace.expire(upTo: time, atMost: count) {
            let (kind, event): (KeyspaceEvents.Kind, StaticString) =
                switch $0 {
                case .key: (.expired, "expired")
                case .fields: (.hash, "hexpired")
                case .emptyHash: (.generic, "del")
                }
            journal?.add($2, in: $1, by: 0, entry: entry)
            events?.add(kind, event, $2, in: $1)
            if isWatched { watched.append((event, $2.copied, $1)) }
        }
        for (event, key, database) in watched { context.retain(event, key.span, in: database) }
    }

    private mutating func applyFragment(
        _ payload: Span<UInt8>, _ delivery: inout Delivery
    ) throws(DecodeError) {
        let fragment = try FragmentPayload(decoding: payload)
        advance(to: fragment.time)
        let there = reassembly.add(
            fragment.bytes, origin: fragment.origin, command: fragment.command,
            offset: fragment.offset, time: context.keyspace.logTime)
        // Leaders do not wait for their own fragments.
        guard fragment.command < ScriptRun.recordNumbers else { return }
        delivery.fragments.append(
            AppliedFragment(origin: fragment.origin, command: fragment.command, upTo: there))
    }

    private mutating func applyCommands(
        _ payload: Span<UInt8>, _ delivery: inout Delivery
    ) throws(DecodeError) {
        var reader = ByteReader(payload)
        let (time, seed, ceilings, allowance) = try CommandPayload.readHeader(from: &reader)
        var (done, ordinal): (Int, UInt64) = (0, 0)
        if let resumed = suspension.take() {
            _ = try reader.readBytes(reader.remaining - resumed.bytesLeft)
            (done, ordinal) = (resumed.commands, resumed.ordinal)
        } else {
            advance(to: time)
            retention = ReplyRetention(allowance: allowance)
        }
        context.allocation.beginEntry(with: ceilings)
        let hasSkips = !skipList.isEmpty
        while reader.remaining > 0 {
            let bytesLeft = reader.remaining
            let run = try RunHeader(from: &reader)
            if done == 0 { deduplication.confirm(run.replied, by: run.origin) }
            if run.origin.isOfWaiters {
                try meetWaiters(run, &reader, in: payload, &delivery)
                continue
            }
            for _ in 0..<done { _ = try LoggedCommand(from: &reader) }
            for offset in exchange(&done, with: 0)..<run.count {
                if offset % Keyspace.expectedKeysMax == 0 {
                    prefetchKeys(of: min(run.count - offset, Keyspace.expectedKeysMax), reader)
                }
                let command = try LoggedCommand(from: &reader)
                let number = run.first + UInt64(offset)
                ordinal += 1
                CrashContext.note(position: ordinal)
                let isOwn = run.origin == delivery.here
                if isOwn {
                    delivery.placed.meet(number)
                    executePlacedReads(seed: seed ^ ordinal, &delivery)
                }
                context.random = CommandPayload.random(seed: seed, ordinal: ordinal)
                try apply(
                    command, sequence: number, origin: run.origin,
                    isOnSkipList: hasSkips && isOnSkipList(ordinal), &delivery)
                if !present.isEmpty { try serveWritten(in: payload, &delivery) }
                // Execute the reads that were waiting for this particular command.
                if isOwn { executePlacedReads(seed: ~(seed ^ ordinal), &delivery) }
                if reader.remaining > 0, delivery.time.isUsedUp {
                    suspension = EntrySuspension(
                        bytesLeft: bytesLeft, commands: offset + 1, ordinal: ordinal)
                    return
                }
            }
        }
        if !present.isEmpty { present.removeAll() }
    }

    /// Loads the first keys of the next commands into the CPU's caches. What it cannot read,
    /// it leaves to `apply`.
    private mutating func prefetchKeys(of count: Int, _ reader: ByteReader) {
        guard count > 1 else { return }
        var reader = reader
        for _ in 0..<count {
            guard (try? addNextKey(&reader)) != nil else { break }
        }
        context.keyspace.prefetchExpected()
    }

    private mutating func addNextKey(_ reader: inout ByteReader) throws(DecodeError) {
        let command = try LoggedCommand(from: &reader)
        guard command.kind == .command, command.flags.isSubset(of: .resp3) else { return }
        try addNextKey(of: command.arguments, in: Int(command.database))
    }

    /// Adds the first argument of an encoded command, which usually is its key, to the expected keys.
    mutating func addNextKey(of encoded: Span<UInt8>, in database: Int) throws(DecodeError) {
        var arguments = ByteReader(encoded)
        guard try arguments.readCount() > 1 else { return }
        _ = try arguments.readLengthPrefixed()
        context.keyspace.expect(try arguments.readLengthPrefixed(), in: database)
    }

    private mutating func apply(
        _ command: borrowing LoggedCommand, sequence: UInt64, origin: Origin, isOnSkipList: Bool,
        _ delivery: inout Delivery
    ) throws(DecodeError) {
        let start = context.reply.bytes.count
        let limit = limitReply(of: origin, isPipelined: command.after > 0, delivery)
        context.lookedAt = 0
        var status = ReplyStatus.complete
        let previous = command.after == 0 ? 0 : sequence - min(command.after, sequence)
        let id = LockQueue.CommandID(origin: origin, number: sequence)
        switch deduplication.arrival(of: sequence, after: previous, origin: origin) {
        case .early:
            if lockQueue.contains(LockQueue.CommandID(origin: origin, number: previous)),
                queue(command, id, behind: previous)
            {
                return
            }
            status = .skipped
        case .forgotten:
            status = .evicted
        case .repeated
        where !delivery.replies(origin) && deduplication.hasOverflowed(sequence, origin: origin):
            // The origin's own replica has it. A copy here would only be discarded.
            status = .evicted
        case .repeated:
            deduplication.appendReply(of: sequence, origin: origin, to: &context.reply.bytes)
            // Only a command that was not executed has no reply.
            if context.reply.bytes.count == start, !command.flags.contains(.abandoned) {
                status = returned.contains(sequence, of: origin) ? .returned : .moved
            }
        case .fresh:
            defer { context.nondeterministicReads = .refused }
            if command.kind == .returned || returned.contains(previous, of: origin) {
                status = .returned
                try dropFragments(of: command, from: origin)
            } else if command.flags.contains(.abandoned) {
                try dropFragments(of: command, from: origin)
            } else if isOnSkipList {
                try skip(command, from: origin)
            } else if let keys = try awaitedKeys(of: command, sequence, from: origin) {
                if queue(command, id, for: keys) { return }
                status = .skipped
                break
            } else {
                if command.kind == .command || command.kind == .transaction {
                    context.nondeterministicReads = .allowed
                }
                status = try execute(command, origin: origin)
            }
            if status == .returned || status == .moved && returned.includesMoved {
                returned.add(sequence, of: origin)
            }
            finish(sequence, of: origin, replyFrom: start)
        }
        if !lockQueue.isEmpty { lockQueue.remove(id) }
        // The coordinator needs the reply to a step to end its transaction.
        if context.reply.bytes.count - start > limit, status == .complete, command.kind != .step,
            context.reply.bytes.count - start - messageBytes(from: start) > limit
        {
            status = .tooLong
        }
        respond(sequence, of: origin, .writes, status, from: start, &delivery)
    }

    /// Drops the fragments of a command that is not executed, since nothing else will use them.
    mutating func dropFragments(of command: borrowing LoggedCommand, from origin: Origin)
        throws(DecodeError)
    {
        guard command.flags.contains(.large) else { return }
        // The reason of a refusal stands in front of the reference.
        let reference = command.arguments.extracting(
            droppingFirst: command.flags.contains(.growthRefused) ? 1 : 0)
        _ = reassembly.take(origin: origin, reference: try LargeReference(decoding: reference))
    }

    /// Leaves the reply to a logged command, the reply's bytes from `start` on, for delivery.
    mutating func respond(
        _ sequence: UInt64, of origin: Origin, _ queue: OriginQueue, _ status: ReplyStatus,
        from start: Int, _ delivery: inout Delivery
    ) {
        var status = status
        if delivery.replies(origin) {
            if context.reply.isCut { status = .tooLong }
        } else if status == .evicted || isLong(from: start) || hasMessages(from: start)
            || !delivery.budget.relays(
                context.reply.bytes.count - start, after: start, isLeader: delivery.voters != nil)
        {
            // The origin finds the reply, or its absence, when its replica applies the entry. So it publishes the
            // messages of scripts in the order of the log.
            let isHuge = context.reply.bytes.count - start > ReplicationLimits.replyLimitMin
            context.reply.bytes.truncate(to: start)
            if isHuge { context.reply.bytes.trim(toCapacity: ReplicationLimits.replyLimitMin) }
            return
        }
        if status == .tooLong {
            context.reply.bytes.truncate(to: start + messageBytes(from: start))
        }
        delivery.replies.append(
            CommandReply(
                origin: origin, sequence: sequence, status: status, queue: queue, start: start,
                count: context.reply.bytes.count - start))
    }

    private func hasMessages(from start: Int) -> Bool {
        Announcement.hasMessages(context.reply.bytes.readable.extracting(droppingFirst: start))
    }

    /// How many bytes the calls and messages of scripts take in front of the reply: see `Announcement`.
    private func messageBytes(from start: Int) -> Int {
        let bytes = context.reply.bytes.readable
        return Announcement.bytes(aheadOf: bytes.extracting(start..<bytes.count))
    }

    /// Limits the reply to a logged command. Every replica writes the reply, but only the origin
    /// needs more of it than is kept. `allowLongReply` may raise the limit.
    ///
    /// - Returns: the bytes beyond which the client is disconnected. That may be less than replicas keep.
    @discardableResult
    mutating func limitReply(
        of origin: Origin, isPipelined: Bool = false, _ delivery: borrowing Delivery
    ) -> Int {
        retention.isGranted = false
        let least = retention.writerLimit
        guard delivery.replies(origin) else {
            context.reply.limitReply(to: least)
            return .max
        }
        let limit = delivery.budget.limit(
            after: context.reply.bytes.count, isPipelined: isPipelined,
            isLocal: origin == delivery.here)
        context.reply.limitReply(to: max(least, limit))
        return limit
    }

    /// Whether the reply that begins at `start` is not a short one. All replicas agree on this.
    func isLong(from start: Int) -> Bool {
        context.reply.isCut
            || context.reply.bytes.count - start > ReplicationLimits.keptReplyBytesMax
    }
}
