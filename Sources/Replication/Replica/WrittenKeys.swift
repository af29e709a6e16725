internal import Bytes
internal import Commands
internal import RESP
internal import Raft

/// Which keys a leader's entries write, so that it can tell whether watched keys are unchanged.
///
/// The leader decides when it forms an entry, and marks the transactions that may run. So replicas
/// need not know anything about watched keys, and a new leader, which knows nothing of earlier
/// writes, lets no transaction run that began to watch before.
///
/// Keys are remembered in 65,536 classes, each with the last entry that wrote one of them. So a write
/// to another key is taken for one to the watched key once in 65,536 times. Commands that write a key
/// without changing it count, too. In both cases the client repeats the transaction, as it would after
/// a real change. Nothing is recorded unless someone has watched in the last ten minutes.
struct WrittenKeys: ~Copyable {
    private static let classes = 1 << 16
    private static let idleTime = Interval.seconds(600)

    private let hash: SipHash
    /// By class, the lower half of the index. Empty while nothing is recorded.
    private var entries: [UInt32] = []
    /// All later entries are recorded.
    private var start: LogIndex = 0
    /// The last entry that may have written any key: FLUSHALL.
    private var lastOfAll: LogIndex = 0
    private var watchedAt = Instant(nanoseconds: 0)
    /// The log time of the last entry that was recorded. The clock may fall behind it.
    private var time: Int64 = 0

    init(hash: SipHash) { self.hash = hash }

    var isRecording: Bool { !entries.isEmpty }

    /// Someone watches keys as of entry `index`, which is the last one.
    mutating func watch(from index: LogIndex, now: Instant) {
        watchedAt = now
        guard !isRecording else { return }
        entries = Array(repeating: UInt32(truncatingIfNeeded: index), count: Self.classes)
        (start, lastOfAll) = (index, index)
    }

    /// Leadership was gained or lost.
    mutating func forget() { entries = [] }

    /// Stops if nobody has watched for long, and before indexes can be mistaken for older ones.
    mutating func stopIfIdle(at index: LogIndex, now: Instant) {
        if now - watchedAt > Self.idleTime || index - start > 1 << 30 { forget() }
    }

    /// Records what a command of entry `index` writes.
    ///
    /// - Returns: whether it is a transaction whose watched keys are unchanged.
    mutating func record(
        _ request: Request, _ kind: CommandKind, in index: LogIndex, term: Term, time: Int64
    ) -> Bool {
        self.time = max(self.time, time)
        switch kind {
        case .sessionOpening, .effects, .step, .returned: return false
        case .command: record(request, in: index)
        case .once: record(OnceCall.command(of: request), in: index)
        case .transaction: return recordQueued(request, in: index, term: term)
        case .onceTransaction:
            return recordQueued(OnceCall.command(of: request), in: index, term: term)
        }
        return false
    }

    private mutating func recordQueued(
        _ request: Request, in index: LogIndex, term: Term
    ) -> Bool {
        var decoder = ArgumentDecoder()
        var isWatching = false
        for position in 1..<request.count {
            let encoded = request[position]
            guard (try? decoder.decode(encoded)) != nil else {
                invariantFailed("a queued command that cannot be read")
            }
            let command = decoder.request(over: encoded)
            guard let mark = WatchMark(of: command) else {
                record(command, in: index)
                continue
            }
            // Without this condition none of its commands is executed.
            guard holds(mark, of: command, term: term, time: time) else { return false }
            isWatching = true
        }
        return isWatching
    }

    /// Whether the condition of a logged WATCH is met at log time `time`.
    func holds(_ mark: WatchMark, of watch: Request, term: Term, time: Int64) -> Bool {
        mark.term == term && max(time, self.time) < mark.dueAt
            && isUnchanged(watch, since: mark.index)
    }

    /// Records a write to unknown keys.
    mutating func recordAll(in index: LogIndex) { lastOfAll = index }

    mutating func record(_ command: Request, in index: LogIndex) {
        guard case .found(let spec) = CommandTable.resolve(command), spec.isWrite else { return }
        if case .everyGroup(.scripts) = spec.scope { return }
        if case .everyGroup = spec.scope { recordAll(in: index) }
        let hash = hash
        var written: [Int] = []
        spec.keys.forEachKey(of: command) { written.append(Self.place(of: command[$0], hash)) }
        for place in written { entries[place] = UInt32(truncatingIfNeeded: index) }
    }

    private func isUnchanged(_ watch: Request, since index: LogIndex) -> Bool {
        guard index >= start, index >= lastOfAll else { return false }
        for position in WatchMark.firstKey..<watch.count {
            let last = entries[Self.place(of: watch[position], hash)]
            let ahead = Int32(bitPattern: last &- UInt32(truncatingIfNeeded: index))
            if ahead > 0 { return false }
        }
        return true
    }

    /// A key's class. The database is left out, because commands such as MOVE write to two.
    private static func place(of key: Span<UInt8>, _ hash: SipHash) -> Int {
        Int(truncatingIfNeeded: hash.hash(key)) & (classes - 1)
    }

    func checkInvariants(isLeader: Bool) {
        invariant(isLeader || !isRecording, "a follower records what is written")
        invariant(entries.isEmpty || entries.count == Self.classes, "classes of keys are missing")
        invariant(lastOfAll >= start, "a write before the record begins")
    }
}

extension Replica {
    /// Records the writes of the commands that are about to be proposed, and marks the transactions
    /// whose watched keys are unchanged.
    mutating func recordWrites(at time: LogTime, now: Instant) {
        written.stopIfIdle(at: core.lastIndex, now: now)
        guard written.isRecording else { return }
        var runs = proposals.runs.take()
        var unchanged: [Int] = []
        do throws(DecodeError) {
            var reader = ByteReader(runs.readable)
            while reader.remaining > 0 {
                let header = try RunHeader(from: &reader)
                for _ in 0..<header.count {
                    let start = reader.offset
                    let command = try LoggedCommand(from: &reader)
                    if try record(
                        command, from: header.origin, time: max(time.time, proposals.time))
                    {
                        unchanged.append(start + LoggedCommand.flagsOffset)
                    }
                }
            }
        } catch {
            invariantFailed("a checked run cannot be read: \(error)")
        }
        for place in unchanged {
            let flags = runs.readable[place] | LoggedCommand.Flags.unchanged.rawValue
            runs.overwrite(littleEndian: flags, at: place)
        }
        proposals.runs = runs
    }

    mutating func record(
        _ command: borrowing LoggedCommand, from origin: Origin, time: Int64
    ) throws(DecodeError) -> Bool {
        guard command.flags.isDisjoint(with: [.abandoned, .growthRefused]) else { return false }

        guard command.flags.contains(.large) else {
            var decoder = ArgumentDecoder()
            _ = try decoder.decode(command.arguments)
            return record(decoder.request(over: command.arguments), command.kind, time: time)
        }
        let reference = try LargeReference(decoding: command.arguments)
        let (kind, reassembly) = (command.kind, state.reassembly)
        let isUnchanged = reassembly.lend(origin: origin, reference) { request in
            guard kind.version(for: request) != nil else { return false }
            return record(request, kind, time: time)
        }
        // Its origin may have applied fragments that this leader has not applied yet.
        if isUnchanged == nil { written.recordAll(in: core.lastIndex + 1) }
        return isUnchanged ?? false
    }

    private mutating func record(_ request: Request, _ kind: CommandKind, time: Int64) -> Bool {
        if kind == .step { return record(step: request[0], time: time) }
        return written.record(request, kind, in: core.lastIndex + 1, term: core.term, time: time)
    }
}
