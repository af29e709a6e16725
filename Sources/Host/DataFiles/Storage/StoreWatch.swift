public import Logging
public import Tiering
internal import UV

/// Counts and logs a storage engine's stalls and errors. Any thread.
///
/// An engine tells only of the stalls that it causes on purpose, and only once they are over. So puts are timed, too.
public final class StoreWatch: Sendable {
    /// A put that takes longer is stalled. It writes a few megabytes at most, and does not sync.
    private static let slowPutMicroseconds = 1_000_000
    /// A stall ends after this many checks without one, so that a long series makes two lines.
    private static let quietChecks = 3

    /// Since the start.
    public struct Counts {
        public var stalls = 0, stallMicroseconds = 0, errors = 0
    }

    private struct State {
        /// When each put in progress began, in nanoseconds.
        var puts: [UInt64] = []
        /// The time of the slow puts that have ended.
        var slowMicroseconds = 0
        /// Both measures at the last check.
        var checked = (timed: 0, reported: 0)
        var failedCalls = 0
        var lastError = ""
        var counts = Counts()
        /// The stall that was logged last, unless it is over.
        var stall: (microsecondsBefore: Int, quietChecks: Int)?
        var nextErrorLineAt: UInt64 = 0
        var loggedErrors = 0
    }

    private let engine: String
    private let state = Monitor(State())

    init(engine: String) { self.engine = engine }

    public var counts: Counts { state.withLock { $0.counts } }

    /// Runs a call into the engine, and counts its error.
    func call<Result>(_ body: () throws(ValueStoreError) -> Result) throws(ValueStoreError)
        -> Result
    {
        do { return try body() } catch {
            state.withLock {
                $0.failedCalls += 1
                $0.lastError = "\(error)"
            }
            throw error
        }
    }

    /// Runs a put in the engine, times it, and counts its error.
    func put(_ body: () throws(ValueStoreError) -> Void) throws(ValueStoreError) {
        let start = monotonicNanoseconds()
        state.withLock { $0.puts.append(start) }
        defer {
            state.withLock { state in
                if let at = state.puts.firstIndex(of: start) { state.puts.remove(at: at) }
                state.slowMicroseconds += Self.stalledTime(since: start)
            }
        }
        try call(body)
    }

    private static func stalledTime(since start: UInt64) -> Int {
        let microseconds = Int((monotonicNanoseconds() - start) / 1000)
        return microseconds < slowPutMicroseconds ? 0 : microseconds
    }

    /// Updates `counts`, and logs what has changed. Call about once a second.
    public func check(_ condition: StoreCondition, _ log: Logger) {
        state.withLock { state in
            checkStalls(condition, &state, log)
            state.counts.errors = state.failedCalls + condition.backgroundErrors
            // A full disk fails every retry.
            let now = monotonicNanoseconds()
            guard state.counts.errors > state.loggedErrors, now >= state.nextErrorLineAt else {
                return
            }
            let error =
                state.lastError.isEmpty ? "a flush or compaction has failed" : state.lastError
            log.warning(
                "store-error engine=\(engine) count=\(state.counts.errors - state.loggedErrors) error=\"\(error)\""
            )
            state.loggedErrors = state.counts.errors
            state.lastError = ""
            state.nextErrorLineAt = now + 60_000_000_000
        }
    }

    private func checkStalls(_ condition: StoreCondition, _ state: inout State, _ log: Logger) {
        let before = state.counts.stallMicroseconds
        let timed = state.puts.reduce(state.slowMicroseconds) { $0 + Self.stalledTime(since: $1) }
        // A long stall is in both measures.
        let reported = condition.stallMicroseconds - state.checked.reported
        let total =
            before
            + (timed > state.checked.timed
                ? timed - state.checked.timed : max(0, min(reported, Self.slowPutMicroseconds)))
        state.checked = (timed, condition.stallMicroseconds)
        state.counts.stallMicroseconds = total
        if total > before {
            if state.stall == nil {
                state.counts.stalls += 1
                log.warning(
                    "store-stalled engine=\(engine) waits-for=\(condition.stallCause ?? "disk") effect=\"values are spilled late, and writes may wait\""
                )
            }
            state.stall = (state.stall?.microsecondsBefore ?? before, 0)
        } else if let stall = state.stall {
            state.stall?.quietChecks += 1
            guard stall.quietChecks + 1 == Self.quietChecks else { return }
            state.stall = nil
            log.notice(
                "store-resumed engine=\(engine) stalled-ms=\((total - stall.microsecondsBefore) / 1000)"
            )
        }
    }
}
