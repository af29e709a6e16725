internal import CScripting

/// The memory of all interpreters on one node. A script that would exceed a limit is aborted.
@safe
public final class ScriptMemory {
    /// C updates it with each allocation.
    let account: UnsafeMutablePointer<skein_memory>

    /// - Parameters:
    ///   - scriptBytesMax: the limit for one interpreter.
    ///   - guaranteedBytes: what an interpreter may use even while the node's limit is exceeded.
    public init(scriptBytesMax: Int = 256 << 20, guaranteedBytes: Int = 4 << 20) {
        unsafe account = .allocate(capacity: 1)
        unsafe account.initialize(
            to: skein_memory(
                used: 0, each_max: scriptBytesMax, total_max: 1 << 30, guaranteed: guaranteedBytes))
    }

    deinit { unsafe account.deallocate() }

    public var usedBytes: Int { unsafe account.pointee.used }

    /// The limit for all interpreters together.
    public var bytesMax: Int {
        get { unsafe account.pointee.total_max }
        set { unsafe account.pointee.total_max = newValue }
    }

    /// Whether an idle interpreter of this size may be kept. Idle ones must leave memory for those that run.
    func mayStayIdle(_ bytes: Int) -> Bool {
        unsafe bytes <= account.pointee.guaranteed || usedBytes <= bytesMax / 2
    }

    /// The limit for one interpreter at present.
    var scriptBytesMax: Int {
        unsafe max(account.pointee.guaranteed, min(account.pointee.each_max, bytesMax))
    }
}
