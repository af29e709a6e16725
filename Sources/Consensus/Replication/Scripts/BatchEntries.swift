internal import Bytes
internal import Commands
internal import Raft

/// The log entries of a batch with scripts, which are proposed together when the batch is complete.
struct BatchEntries: ~Copyable {
    private let time: LogTime
    private let ceilings: AllocationBudget.Ceilings?
    /// See `ReplyRetention`.
    private let allowance: Int
    /// Of commands in one entry, unless a single one is longer.
    private let entryBytes: Int
    private var seeds: SeededGenerator
    private(set) var entries: [(kind: EntryKind, payload: [UInt8])] = []
    private(set) var byteCount = 0

    // The entry to which commands are being added.
    private var payload = ByteBuffer()
    private var seed: UInt64 = 0
    private var ordinal: UInt64 = 0
    // The last run in it.
    private var header: RunHeader?
    private var commands = ByteBuffer()

    init(
        time: LogTime, ceilings: AllocationBudget.Ceilings?, allowance: Int, entryBytes: Int,
        seed: UInt64
    ) {
        self.allowance = allowance
        self.ceilings = ceilings
        self.time = time
        self.entryBytes = entryBytes
        seeds = SeededGenerator(seed: seed)
    }

    /// Frees space for a command, and returns the generator that it will get when it is applied.
    mutating func random(forCommandOf bytes: Int) -> SeededGenerator {
        if payload.count + commands.count + bytes > entryBytes { closeEntry() }
        if payload.isEmpty {
            seed = seeds.next()
            CommandPayload.appendHeader(
                time: time, seed: seed, ceilings: ceilings, allowance: allowance, to: &payload)
        }
        return CommandPayload.random(seed: seed, ordinal: ordinal + 1)
    }

    /// Adds a command, for which `random(forCommandOf:)` has freed space.
    ///
    /// - Parameter run: the header of the run in which it came.
    mutating func add(
        _ command: borrowing LoggedCommand, kind: CommandKind, flags: LoggedCommand.Flags,
        _ arguments: Span<UInt8>, number: UInt64, of run: RunHeader
    ) {
        if let header, header.origin != run.origin || header.first + UInt64(header.count) != number
        {
            closeRun()
        }
        if header == nil {
            header = RunHeader(
                origin: run.origin, replied: run.replied, first: number, count: 0)
        }
        header?.count += 1
        ordinal += 1
        LoggedCommand.encodeHead(
            kind, flags: flags, database: Int(command.database), slotsEnd: command.slotsEnd,
            after: command.after,
            argumentBytes: arguments.count, into: &commands)
        commands.append(arguments)
    }

    /// Adds the fragments of a long record, which must come before the command that refers to them.
    mutating func add(fragmentsOf record: Span<UInt8>, origin: Origin, command: UInt64) {
        var offset = 0
        while offset < record.count {
            let end = min(record.count, offset + ReplicationLimits.recordFragmentBytes)
            var payload = ByteBuffer()
            FragmentPayload.encode(
                time: time, origin: origin, command: command, offset: UInt64(offset),
                piece: record.extracting(offset..<end), into: &payload)
            append(.fragment, payload.copyBytes())
            offset = end
        }
    }

    private mutating func append(_ kind: EntryKind, _ payload: [UInt8]) {
        entries.append((kind, payload))
        byteCount += payload.count
    }

    private mutating func closeRun() {
        guard let header else { return }
        header.encode(into: &payload)
        let run = commands.take()
        payload.append(run.readable)
        self.header = nil
    }

    /// Ends the entry; call this once more at the end of the batch.
    mutating func closeEntry() {
        closeRun()
        guard ordinal > 0 else { return payload.removeAll() }
        append(.commands, payload.copyBytes())
        payload.removeAll()
        ordinal = 0
    }
}
