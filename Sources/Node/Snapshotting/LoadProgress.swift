internal import Bytes

/// How far a node is in loading snapshots, and in replaying the log that follows them.
public struct LoadProgress {
    /// In seconds since 1970.
    public let startTime: Int64
    /// Uncompressed bytes of snapshots, and bytes of WAL. The total grows while a leader sends new entries.
    public private(set) var loadedBytes = 0, remainingBytes: Int
    /// Net progress in bytes per second, smoothed; 0 during the first second.
    private var rate = 0
    private var sample: (at: Instant, remainingBytes: Int)

    init(remainingBytes: Int, now: ClockReading) {
        startTime = now.wall / 1000
        self.remainingBytes = remainingBytes
        sample = (now.boot, remainingBytes)
    }

    public var totalBytes: Int { loadedBytes + remainingBytes }
    /// In hundredths of a percent.
    public var share: Int { 10_000 * loadedBytes / max(1, totalBytes) }
    /// At the recent rate; nil while there is no progress.
    public var secondsLeft: Int? { rate > 0 ? remainingBytes / rate + 1 : nil }

    /// Returns whether a second has passed, and the estimate is new.
    mutating func update(remainingBytes: Int, now: Instant) -> Bool {
        loadedBytes += max(0, self.remainingBytes - remainingBytes)
        self.remainingBytes = remainingBytes
        let elapsed = Int((now - sample.at).milliseconds)
        guard elapsed >= 1000 else { return false }
        let recent = (sample.remainingBytes - remainingBytes) * 1000 / elapsed
        // Slow commands can be a thousand times slower than the snapshot before them.
        rate = rate > 0 && recent > rate / 8 ? (3 * rate + recent) / 4 : recent
        sample = (now, remainingBytes)
        return true
    }
}
