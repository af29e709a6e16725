internal import Glibc
internal import UV

/// Time and randomness for the code that writes an archive, so that a simulation can repeat a run.
public protocol ArchiveRuntime: Sendable {
    /// Milliseconds of a monotonic clock.
    var now: Int64 { get }
    func sleep(milliseconds: Int64)
    /// For names and nonces, not for keys.
    func random() -> UInt64
}

/// The machine's clock and random numbers.
public struct SystemRuntime: ArchiveRuntime {
    public init() {}

    public var now: Int64 { Int64(monotonicNanoseconds() / 1_000_000) }
    public func sleep(milliseconds: Int64) { usleep(UInt32(clamping: milliseconds * 1000)) }
    public func random() -> UInt64 { .random(in: 0 ... .max) }
}
