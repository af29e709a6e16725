public import Access
public import Commands
public import RESP
public import Slots

/// The circumstances of a run, as the caller knows them.
public struct ScriptCall {
    /// EVAL_RO, EVALSHA_RO and FCALL_RO.
    public var isReadOnly = false
    /// The cluster is a standby or is importing data, so write commands fail with `readOnlyError`.
    public var isClusterReadOnly = false
    static let readOnlyError =
        "READONLY You can't write while the cluster is a standby or is importing data."
    /// The client's protocol.
    public var version = RESPVersion.two
    /// The client's database.
    public var database = 0
    /// Commands of later versions are unknown.
    public var clusterVersion = UInt32.max
    /// The slots whose keys the script may use.
    public var slots = SlotRange.all
    /// Takes the commands on those of these keys that are not at hand.
    public var remote: RemoteCalls?
    /// Sees each command before it is executed, and so the keys that the script has not declared.
    public var observer: ((Request, CommandSpec) -> Void)?
    /// The time of day, which TIME returns throughout the run, in microseconds.
    public var time: Int64 = 0
    /// Why nothing may grow, if that is so: the error of the first command that wants to, unless the
    /// script has written before.
    public var growthError: String?
    /// Whether the script's calls are traced for MONITOR.
    public var isMonitored = false
    /// Whose permissions `redis.call` checks; nil for a user who may do everything.
    public var user: User?
    /// The script has the flag `allow-oom`.
    private(set) var allowsOOM = false

    public init() {}

    /// Returns this call, adjusted for a script with these flags.
    func allowing(_ flags: ScriptFlags) -> ScriptCall {
        guard flags.contains(.allowOOM) else { return self }
        var copy = self
        copy.growthError = nil
        copy.allowsOOM = true
        return copy
    }
}
