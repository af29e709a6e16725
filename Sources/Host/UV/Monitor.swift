internal import Bytes
internal import Glibc

/// State shared by threads: a lock, and a condition that is signalled when the state changes.
///
/// All state that I/O threads share is in a monitor; other classes there are `Sendable` because
/// they contain one. `@unchecked` because `state` is only accessed under `lock`. It uses pthread's
/// lock instead of Swift's `Mutex`, because that has a condition and the thread sanitizer
/// understands it.
public final class Monitor<State: ~Copyable>: @unchecked Sendable {
    private let lock: UnsafeMutablePointer<pthread_mutex_t>
    private let changed: UnsafeMutablePointer<pthread_cond_t>
    @usableFromInline var state: State

    public init(_ state: consuming State) {
        self.state = state
        lock = .allocate(capacity: 1)
        changed = .allocate(capacity: 1)
        var attributes = pthread_condattr_t()
        pthread_condattr_init(&attributes)
        // Deadlines must not depend on the wall clock.
        pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC)
        let status =
            pthread_mutex_init(lock, nil) | pthread_cond_init(changed, &attributes)
        pthread_condattr_destroy(&attributes)
        invariant(status == 0, "a lock could not be created")
    }

    deinit {
        pthread_cond_destroy(changed)
        pthread_mutex_destroy(lock)
        changed.deallocate()
        lock.deallocate()
    }

    /// Reads or changes the state without waking waiting threads.
    @inlinable
    public func withLock<R: ~Copyable>(_ body: (inout State) -> R) -> R {
        acquire()
        defer { release() }
        return body(&state)
    }

    /// Changes the state and wakes all waiting threads.
    @inlinable
    public func update<R: ~Copyable>(_ body: (inout State) -> R) -> R {
        acquire()
        defer {
            // In this order, or a woken thread would find the lock taken, and sleep again.
            release()
            wakeAll()
        }
        return body(&state)
    }

    /// Changes the state and wakes one waiting thread, for a change that any one of them can consume.
    public func updateForOne(_ body: (inout State) -> Void) {
        withLock(body)
        pthread_cond_signal(changed)
    }

    /// Waits until `body` returns a value. Calls it again after every change and at `deadline`
    /// (nanoseconds of CLOCK_MONOTONIC). Returns nil if there is still no value at the deadline.
    @inlinable
    public func wait<R: ~Copyable>(deadline: UInt64? = nil, for body: (inout State) -> R?) -> R? {
        acquire()
        defer { release() }
        while true {
            let result = body(&state)
            if result != nil { return result }
            guard awaitChange(until: deadline) else { return nil }
        }
    }

    @usableFromInline func acquire() { pthread_mutex_lock(lock) }
    @usableFromInline func release() { pthread_mutex_unlock(lock) }
    @usableFromInline func wakeAll() { pthread_cond_broadcast(changed) }

    /// Returns false at once if the deadline has passed.
    @usableFromInline
    func awaitChange(until deadline: UInt64?) -> Bool {
        guard let deadline else {
            pthread_cond_wait(changed, lock)
            return true
        }
        if monotonicNanoseconds() >= deadline { return false }
        var time = timespec(
            tv_sec: Int(deadline / 1_000_000_000), tv_nsec: Int(deadline % 1_000_000_000))
        pthread_cond_timedwait(changed, lock, &time)
        return true
    }
}

/// CLOCK_MONOTONIC, for durations and deadlines within this process.
public func monotonicNanoseconds() -> UInt64 {
    var time = timespec()
    let status = clock_gettime(CLOCK_MONOTONIC, &time)
    invariant(status == 0, "the clock cannot be read")
    return UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_nsec)
}
