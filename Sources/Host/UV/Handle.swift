internal import Bytes
internal import CLibuv

/// A libuv handle and its lifetime. Loop thread only.
///
/// The memory of a libuv handle may be freed only after the close callback, which comes in a later
/// turn. So an open handle keeps itself alive, by these rules:
///
/// 1. From `opened()` to libuv's close callback the handle holds a reference to itself, in libuv's
///    `data` field. So no callback can reach a freed object, whatever its owner releases.
/// 2. `close()` may be called repeatedly, and from the handle's own callbacks.
/// 3. `close()` releases the owner's closures and delegates at once (`dropOwner`). That breaks
///    reference cycles through them, and no event reaches an owner after it called `close()`.
/// 4. A handle that is never closed is never freed; `Loop.closeAllHandles` closes forgotten ones.
public class Handle {
    /// The loop that runs this handle; it outlives the handle.
    public let loop: Loop
    /// Whether `close()` was called.
    public private(set) var isClosing = false

    private let memory: UnsafeMutableRawPointer
    private var isOpen = false

    init(loop: Loop, type: uv_handle_type) {
        self.loop = loop
        memory = .allocate(byteCount: uv_handle_size(type), alignment: 16)
    }

    deinit { memory.deallocate() }

    /// The handle as libuv's struct `T`.
    func pointer<T>(as _: T.Type = T.self) -> UnsafeMutablePointer<T> {
        memory.assumingMemoryBound(to: T.self)
    }

    private var handle: UnsafeMutablePointer<uv_handle_t> { pointer() }

    /// Call this right after a successful `uv_*_init`: libuv knows the handle from then on.
    func opened() {
        invariant(!isOpen, "a handle opened twice")
        isOpen = true
        uv_handle_set_data(handle, Unmanaged.passRetained(self).toOpaque())
    }

    /// Closes the handle; its memory is freed when libuv is done with it, in a later turn.
    public final func close() {
        guard !isClosing else { return }
        isClosing = true
        willClose()
        dropOwner()
        if isOpen { uv_close(handle, onHandleClosed) }
    }

    /// Called before `uv_close`, for handles that need another libuv call.
    func willClose() {}

    /// Releases closures and delegates; see rule 3.
    func dropOwner() {}

    /// The object behind a C callback's pointer.
    static func recover(_ data: UnsafeMutableRawPointer?) -> Self {
        guard let data else { invariantFailed("a libuv callback without its object") }
        return unsafeDowncast(
            Unmanaged<Handle>.fromOpaque(data).takeUnretainedValue(), to: Self.self)
    }

    fileprivate func closed() { isOpen = false }
}

@c func onHandleClosed(_ handle: UnsafeMutablePointer<uv_handle_t>?) {
    Unmanaged<Handle>.fromOpaque(handle!.pointee.data).takeRetainedValue().closed()
}

@c func onWalked(
    _ handle: UnsafeMutablePointer<uv_handle_t>?, _ argument: UnsafeMutableRawPointer?
) {
    Handle.recover(handle?.pointee.data).close()
}
