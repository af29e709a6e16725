internal import Bytes
internal import Commands
internal import DequeModule
internal import RESP
internal import Raft
internal import Store
internal import Tiering

/// Requests the cold values of entries as soon as they are in the log, so that the loads overlap with the sync and the
/// replication. An entry is applied once its loads have ended.
///
/// Nothing waits twice. A value that has left memory again by then, or that an earlier entry has moved to another key,
/// is loaded by the command itself.
/// Waiting again could go on for ever, and pinning the values would leave memory unbounded.
struct LoadAhead {
    /// The values of the entries up to here were requested.
    private var scanned: LogIndex = 0
    /// The scanned entries that are not applied yet and had something to load.
    private var entries = Deque<(index: LogIndex, ticket: LoadTicket, bytes: Int)>()
    private var bytes = 0
    /// Covers the reads that are executed between entries (`PlacedReads`).
    var placedTicket: LoadTicket = 0
    /// Covers the scripts of the next batch; nil until their values are requested.
    private var scriptTicket: LoadTicket?

    /// Forgets the entries that were applied or truncated.
    private mutating func trim(applied: LogIndex, lastIndex: LogIndex) {
        scanned = max(applied, min(scanned, lastIndex))
        while !entries.isEmpty, entries[0].index <= applied { bytes -= entries.removeFirst().bytes }
        while let last = entries.last, last.index > scanned { bytes -= entries.removeLast().bytes }
    }

    private func hasCapacity(_ tier: ColdTier) -> Bool { bytes < tier.limits.readAheadBytes }

    /// Notes that the values of the entry after `scanned` were requested.
    private mutating func add(awaiting awaited: Int, _ tier: ColdTier) {
        scanned += 1
        guard awaited > 0 else { return }
        entries.append((scanned, tier.lastTicket, awaited))
        bytes += awaited
    }

    /// Whether the first entry that is not applied must wait.
    func holds(_ index: LogIndex, _ tier: ColdTier, isLeader: Bool) -> Bool {
        let ticket = !entries.isEmpty && entries[0].index == index ? entries[0].ticket : 0
        return tier.pressure.holdsWrites || tier.pressure.holdsFollowers && !isLeader
            || max(ticket, placedTicket) > tier.completedTicket
    }

    /// Requests values for the entries in memory, and returns whether the next entry must wait before it is applied.
    mutating func scanLog(
        _ tier: ColdTier, isLeader: Bool, _ core: borrowing RaftCore,
        _ state: borrowing ReplicatedState
    ) -> Bool {
        trim(applied: state.applied, lastIndex: core.lastIndex)
        while scanned < core.lastIndex, hasCapacity(tier),
            let awaited = Self.requestValues(in: core.log, at: scanned + 1, state)
        {
            add(awaiting: awaited, tier)
        }
        return holds(state.applied + 1, tier, isLeader: isLeader)
    }

    private static func requestValues(
        in log: borrowing RaftLog, at index: LogIndex, _ state: borrowing ReplicatedState
    ) -> Int? {
        guard let entry = log.entry(at: index) else { return nil }
        return state.requestValues(ofEntry: entry.payload, kind: entry.kindRaw)
    }

    /// Requests values for entries that were read back from disk, and returns whether the next entry must wait before
    /// it is applied.
    mutating func scan(
        _ records: Span<UInt8>, _ tier: ColdTier, isLeader: Bool, _ core: borrowing RaftCore,
        _ state: borrowing ReplicatedState
    ) -> Bool {
        trim(applied: state.applied, lastIndex: core.lastIndex)
        if scanned == state.applied {
            var records = EntryRecords(records)
            while hasCapacity(tier), let entry = try? records.next() {
                guard entry.index == scanned + 1 else { continue }
                let awaited = state.requestValues(ofEntry: entry.payload, kind: entry.kindRaw)
                add(awaiting: awaited, tier)
            }
        }
        return holds(state.applied + 1, tier, isLeader: isLeader)
    }

    /// Requests the values that the waiting scripts declare, and returns whether their batch must wait for them.
    mutating func scanScripts(in runs: borrowing ByteBuffer, _ state: borrowing ReplicatedState)
        -> Bool
    {
        guard let tier = state.tier else { return false }
        if scriptTicket == nil {
            let awaited = state.requestValues(ofRuns: runs.readable)
            scriptTicket = awaited > 0 ? tier.lastTicket : 0
        }
        guard scriptTicket ?? 0 <= tier.completedTicket else { return true }
        scriptTicket = nil
        return false
    }
}

// Each of these returns the bytes that execution would have to wait for. What they cannot read, they leave to it.
extension ReplicatedState {
    var tier: ColdTier? { context.keyspace.tier }

    fileprivate func requestValues(ofEntry payload: Span<UInt8>, kind: UInt8) -> Int {
        var reader = ByteReader(payload)
        guard kind == EntryKind.commands.rawValue, context.keyspace.mayHaveColdValues,
            (try? CommandPayload.readHeader(from: &reader)) != nil
        else { return 0 }
        return requestValues(ofRuns: payload.extracting(reader.offset..<payload.count))
    }

    fileprivate func requestValues(ofRuns runs: Span<UInt8>) -> Int {
        var reader = ByteReader(runs)
        var decoder = ArgumentDecoder()
        var bytes = 0
        do throws(DecodeError) {
            while reader.remaining > 0 {
                let run = try RunHeader(from: &reader)
                guard !run.origin.isOfWaiters else { break }
                for _ in 0..<run.count {
                    bytes += try requestValues(of: LoggedCommand(from: &reader), &decoder)
                }
            }
        } catch {}
        return bytes
    }

    private func requestValues(
        of command: borrowing LoggedCommand, _ decoder: inout ArgumentDecoder
    ) throws(DecodeError) -> Int {
        guard command.flags.isDisjoint(with: [.large, .abandoned, .growthRefused]),
            command.kind != .returned
        else { return 0 }
        guard command.kind != .effects else {
            return try requestValues(ofEffects: command.arguments, &decoder)
        }
        _ = try decoder.decode(command.arguments)
        let request = decoder.request(over: command.arguments)
        guard command.kind != .step else { return requestValues(ofStep: request[0]) }
        var bytes = 0
        command.kind.forEachCommand(of: request, database: Int(command.database)) {
            bytes += context.requestValues(of: $0, $1, in: $2)
        }
        return bytes
    }

    private func requestValues(ofEffects record: Span<UInt8>, _ decoder: inout ArgumentDecoder)
        throws(DecodeError) -> Int
    {
        var reader = ByteReader(record)
        let count = try ScriptRun.Head(from: &reader).count
        var start = reader.offset
        var bytes = 0
        for _ in 0..<count where start + ScriptRun.effectHeadBytes < record.count {
            let database = Int(record[start]) % Keyspace.databaseCount
            let arguments = record.extracting(start + ScriptRun.effectHeadBytes..<record.count)
            start += ScriptRun.effectHeadBytes + (try decoder.decode(arguments))
            let request = decoder.request(over: arguments)
            guard case .found(let spec) = CommandTable.resolve(request) else { continue }
            bytes += context.requestValues(of: request, spec, in: database)
        }
        return bytes
    }

    private func requestValues(ofStep bytes: Span<UInt8>) -> Int {
        let (step, rest) = TransactionStep.decoding(bytes)
        return step.action == .prepare ? requestValues(ofOperations: bytes.extracting(rest)) : 0
    }

    private func requestValues(ofOperations list: Span<UInt8>) -> Int {
        var bytes = 0
        Operation.forEach(in: list) { operation, command, spec, _ in
            guard operation.use != .lock else { return }
            bytes += context.requestValues(of: command, spec, in: operation.database)
        }
        return bytes
    }

    func requestValues(ofReadStep step: Span<UInt8>) -> Int {
        guard context.keyspace.mayHaveColdValues else { return 0 }
        var bytes = 0
        try? ReadStep.forEach(in: step) { action, body in
            switch action {
            case .read: bytes += requestValues(ofOperations: body)
            case .predict: bytes += requestValues(ofStep: body)
            case .validate: break
            }
        }
        return bytes
    }

    /// For a read in the backlog.
    mutating func requestValues(ofRead encoded: Span<UInt8>, _ item: ReadBacklog.Item) -> Int {
        var decoder = ArgumentDecoder()
        swap(&decoder, &arguments)
        defer { swap(&decoder, &arguments) }
        guard !item.flags.contains(.abandoned), (try? decoder.decode(encoded)) != nil else {
            return 0
        }
        let request = decoder.request(over: encoded)
        guard !item.isStep else { return requestValues(ofReadStep: request[0]) }
        guard case .found(let spec) = CommandTable.resolve(request) else { return 0 }
        return context.requestValues(of: request, spec, in: item.database)
    }
}
