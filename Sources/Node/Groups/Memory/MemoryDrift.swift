/// Decides when the node's memory must be divided again: once the keys have changed by a small part of the headroom, and so
/// after every change near a limit.
public struct MemoryDrift {
    private static let toleranceBytesMax = 1 << 20

    private var changedBytes = 0
    private var toleranceBytes = 0

    public var isExcessive: Bool { changedBytes > toleranceBytes }

    mutating func add(changedBytes bytes: Int) { changedBytes += bytes }

    /// Call it when the memory has been divided.
    ///
    /// - Parameter headroomBytes: see `MemoryLimits.headroomBytes`.
    public mutating func reset(headroomBytes: Int) {
        (changedBytes, toleranceBytes) = (0, min(headroomBytes / 64, Self.toleranceBytesMax))
    }
}
