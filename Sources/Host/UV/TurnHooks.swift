internal import CLibuv

/// Runs once per turn, just before the loop sleeps, to flush what the turn has gathered.
public final class Prepare: Handle {
    private var body: (() -> Void)?

    public init(_ loop: Loop, _ body: @escaping () -> Void) {
        self.body = body
        super.init(loop: loop, type: UV_PREPARE)
        uv_prepare_init(loop.raw, pointer())
        opened()
        uv_prepare_start(pointer(), onPrepare)
    }

    override func dropOwner() { body = nil }

    fileprivate func run() { body?() }
}

/// An idle handle: while active, it keeps the loop from sleeping.
public final class IdleHandle: Handle {
    public init(_ loop: Loop) {
        super.init(loop: loop, type: UV_IDLE)
        uv_idle_init(loop.raw, pointer())
        opened()
    }

    /// Whether the handle is active.
    public var isActive: Bool {
        get { uv_is_active(pointer()) != 0 }
        set {
            guard newValue != isActive, !isClosing else { return }
            if newValue {
                uv_idle_start(pointer(), onIdle)
            } else {
                uv_idle_stop(pointer())
            }
        }
    }
}

@c func onPrepare(_ prepare: UnsafeMutablePointer<uv_prepare_t>?) {
    Prepare.recover(prepare?.pointee.data).run()
}

@c func onIdle(_: UnsafeMutablePointer<uv_idle_t>?) {}
