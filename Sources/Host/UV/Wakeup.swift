internal import CLibuv

/// Wakes a loop from any thread. Several wakes may arrive as one.
///
/// `wake` is the only call in this target that other threads may make, and only before the handle
/// is closed: `Mailbox` ensures both with its lock.
public final class Wakeup: Handle {
    private var onWake: (() -> Void)?

    /// Throws if the loop cannot get a descriptor.
    public init(_ loop: Loop, onWake: @escaping () -> Void) throws(UVError) {
        self.onWake = onWake
        super.init(loop: loop, type: UV_ASYNC)
        try check(uv_async_init(loop.raw, pointer(), onWoken), "create a wakeup")
        opened()
    }

    /// Makes `onWake` run on the loop thread, in this turn or the next.
    public func wake() { uv_async_send(pointer()) }

    override func dropOwner() { onWake = nil }

    fileprivate func woken() { onWake?() }
}

@c func onWoken(_ wakeup: UnsafeMutablePointer<uv_async_t>?) {
    Wakeup.recover(wakeup?.pointee.data).woken()
}
