import Dispatch
import Synchronization
internal import ToolSupport

/// Blocking work that runs on another thread.
struct BackgroundJob<Value: Sendable> {
    private let outcome = Shared<Result<Value, any Error>?>(nil)
    private let isDone = DispatchSemaphore(value: 0)

    /// - Parameter queue: runs its jobs one after the other; by default the job has its own.
    init(
        on queue: DispatchQueue = DispatchQueue(label: "job"),
        _ work: @escaping @Sendable () throws -> Value
    ) {
        queue.async { [outcome, isDone] in
            let result = Result { try work() }
            outcome.value.withLock { $0 = result }
            isDone.signal()
        }
    }

    /// Blocks until the work has ended. Call this once.
    func wait() throws -> Value {
        isDone.wait()
        return try outcome.value.withLock { try $0.unsafelyUnwrapped.get() }
    }
}
