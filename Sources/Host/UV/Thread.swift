internal import Bytes
internal import CLibuv
internal import Glibc

/// An operating system thread with a name that `top -H` and `perf` show.
public final class Thread {
    private var identifier = uv_thread_t()
    private var isJoined = false

    /// Runs `body` on a new thread. `name` is truncated to 15 bytes, the kernel's limit.
    public init(name: String, _ body: @escaping @Sendable () -> Void) throws(UVError) {
        let start = Unmanaged.passRetained(ThreadStart(name: name, body: body))
        let status = uv_thread_create(&identifier, onThreadStarted, start.toOpaque())
        guard status == 0 else {
            start.release()
            throw UVError(code: status, operation: "start thread \(name)")
        }
    }

    deinit { invariant(isJoined, "a thread was started and never joined") }

    /// Waits for the end of `body`. Call it once.
    public func join() {
        invariant(!isJoined, "a thread joined twice")
        isJoined = true
        uv_thread_join(&identifier)
    }

    /// Lets the thread end by itself or with the process. Replaces `join`.
    public func detach() {
        invariant(!isJoined, "a thread detached that was joined")
        isJoined = true
        pthread_detach(identifier)
    }
}

private final class ThreadStart: Sendable {
    let name: String
    let body: @Sendable () -> Void

    init(name: String, body: @escaping @Sendable () -> Void) {
        self.name = name
        self.body = body
    }
}

@c func onThreadStarted(_ argument: UnsafeMutableRawPointer?) {
    let start = Unmanaged<ThreadStart>.fromOpaque(argument!).takeRetainedValue()
    nameCurrentThread(start.name)
    start.body()
}

/// Swift cannot call pthread_setname_np (a GNU extension) or prctl (a variadic function), so this
/// writes the name to the kernel's file for it. Errors are ignored.
private func nameCurrentThread(_ name: String) {
    let descriptor = open("/proc/thread-self/comm", O_WRONLY | O_CLOEXEC)
    guard descriptor >= 0 else { return }
    let text = Array(name.utf8.prefix(15))
    _ = write(descriptor, text, text.count)
    close(descriptor)
}

/// The number of CPUs that this process may run on.
public func availableProcessors() -> Int { Int(uv_available_parallelism()) }
