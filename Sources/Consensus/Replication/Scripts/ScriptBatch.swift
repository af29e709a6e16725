internal import Bytes
internal import Commands
internal import RESP

/// Commands, some of which run scripts or have undecided conditions of WATCH, that a leader executes
/// speculatively before it logs them.
///
/// The commands run in order on the leader's own keyspace, as a speculative execution (`Keyspace.beginSpeculation`). Scripts
/// leave a `ScriptRun` in the log, all others are logged as they came. A long script spans several
/// turns; nothing else touches the state meanwhile.
///
/// A cold value that a script has not declared is loaded with a blocking read. Suspending the script would still block its group.
struct ScriptBatch: ~Copyable {
    let time: LogTime
    /// When the oldest command was queued.
    let queuedAt: Instant?
    /// The commands, as runs.
    var runs: ByteBuffer
    /// Where the next command is in them.
    var position = 0
    /// The current run, and how many of its commands are done.
    var header: RunHeader?
    var done = 0
    /// How many commands with scripts are still to come.
    var scriptsLeft: Int
    /// The commands in front of this position are executed, to decide the conditions of WATCH behind them.
    var lastCondition: Int
    /// Its commands have filled keys that clients wait for. It ends before a command that may take the elements.
    var owesWaiters = false
    /// Transaction steps that came in front of scripts, as runs. The speculative execution cannot include a step, so they
    /// are logged behind the scripts instead of ending the batch.
    var deferredSteps = ByteBuffer()
    /// What is left of the commands while `runs` holds those steps.
    var remainder = ByteBuffer()
    var admitted = AdmittedCommands()
    var entries: BatchEntries
    /// The script in progress.
    var task: ScriptTask?
    // Reused from one script to the next.
    var spareBuffers = ScriptTask.Buffers()
    var spareDecoder = ArgumentDecoder()
    var spareRecord = ByteBuffer()
    /// The client sessions of SKEIN.ONCE that have sent one of the scripts.
    var onceSessions: [OnceSession] = []
    /// What the speculative execution changes besides the keys, as it was before.
    let scripts: ScriptRegistry
    let allocation: AllocationBudget

    /// The next command's header and number; nil at the end of the batch.
    mutating func nextHeader(_ table: borrowing DeduplicationTable) throws(DecodeError)
        -> RunHeader?
    {
        if let header, done < header.count { return header }
        guard position < runs.count else { return nil }
        var reader = ByteReader(runs.readable.extracting(position..<runs.count))
        let header = try RunHeader(from: &reader)
        position += reader.offset
        admitted.confirm(header, table)
        self.header = header
        done = 0
        return header
    }

    /// What is left of the commands, as runs.
    func rest() -> ByteBuffer {
        var rest = ByteBuffer()
        if var header, done < header.count {
            header.first += UInt64(done)
            header.count -= done
            header.encode(into: &rest)
        }
        rest.append(runs.readable.extracting(position..<runs.count))
        rest.append(remainder.readable)
        return rest
    }

    /// Puts a step aside.
    ///
    /// - Parameter bytes: the encoded command.
    mutating func deferStep(_ bytes: Span<UInt8>, number: UInt64, of run: RunHeader) {
        RunHeader(origin: run.origin, replied: run.replied, first: number, count: 1)
            .encode(into: &deferredSteps)
        deferredSteps.append(bytes)
    }

    /// Makes the deferred steps the last commands of the batch. False if there are none.
    mutating func beginDeferredSteps() -> Bool {
        guard !deferredSteps.isEmpty else { return false }
        remainder = rest()
        runs = deferredSteps.take()
        position = 0
        header = nil
        done = 0
        scriptsLeft = 0
        lastCondition = 0
        return true
    }

    /// The number of commands with scripts in some runs.
    static func scriptCount(in runs: Span<UInt8>) -> Int {
        var count = 0
        LoggedCommand.forEach(inRuns: runs) { command, _, _ in
            if command.flags.contains(.scripted) { count += 1 }
        }
        return count
    }
}
