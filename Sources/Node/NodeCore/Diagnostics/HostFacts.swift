public import Bytes

/// Facts for INFO that only the host knows. It refreshes them about once a second.
public struct HostFacts: Sendable {
    public var processID: Int32 = 0
    public var executable = ""
    /// The commit that the program was built from; empty when the build did not know it.
    public var commit = ""
    /// Whether the sources differed from that commit.
    public var isModified = false
    /// System, release and machine, as reported by uname.
    public var system = ""
    /// The most clients that the process's open-file limit allows; 0 when unknown.
    public var clientsMax = 0
    /// The threads that serve clients, including the loop thread.
    public var ioThreads = 1
    public var configurationFile = ""
    /// Resident memory of the process in bytes, now and at its peak.
    public var residentBytes = 0
    public var peakBytes = 0
    /// Resident memory in bytes just after the process started: what an empty node takes.
    public var startBytes = 0
    /// Bytes of RAM in the machine, and bytes that this process may use, which are fewer under a
    /// limit.
    public var systemBytes = 0
    public var memoryBytes = 0
    /// Bytes that can still be allocated in the data directory's file system, its size, and the size
    /// of the file that the node keeps there as a reserve.
    public var diskFreeBytes = 0
    public var diskTotalBytes = 0
    public var diskReserveBytes = 0
    /// Bytes that the files in the data directory take; and the part of it in snapshots and the value store.
    public var diskUsedBytes = 0
    public var diskDataBytes = 0
    /// The value store's part of `diskDataBytes`.
    public var diskStoreBytes = 0
    /// Bytes of the file system that were neither free nor in the data directory, when that was last measured.
    public var diskOtherBytes = 0
    /// Whether somebody has deleted the WAL's open file since the start.
    public var isLogDeleted = false
    /// The WAL's files are preallocated, so a disk can be full long before a write fails.
    public var isDiskNearlyFull: Bool { diskFreeBytes < min(diskTotalBytes / 64, 16 << 20) }

    /// The size to which the data directory can expect to grow.
    ///
    /// Nodes cannot tell whether they share a file system, as containers on one machine do. So if other files take as much space
    /// as one or two more nodes would, the free space is divided as if they were such nodes.
    public func diskShare(peerCount: Int) -> Int {
        // `diskUsedBytes` is some seconds old, and the node's own growth must not look like another node.
        let own = max(1, diskTotalBytes - diskFreeBytes - diskOtherBytes)
        let others = (diskOtherBytes + own / 2) / own
        return own + diskFreeBytes / (1 + min(others, peerCount, 2))
    }
    /// Since the start: how often and how long the storage engine has stalled writes, and its errors.
    public var storeStalls = 0
    public var storeStallMicroseconds = 0
    public var storeErrors = 0
    /// The names of the peers that this node reaches only through another member.
    public var relayedPeers: [String] = []
    /// Lines that the audit log has lost since the start.
    public var auditLinesLost = 0
    /// WAL sync latencies.
    public var syncTimes = LatencyHistogram()
    /// For how much of the time since the last facts the loop has had work.
    public var busyPercent = 0
    /// CPU time in microseconds.
    public var userTime: Int64 = 0
    public var systemTime: Int64 = 0

    public init() {}
}

/// Rates over about the last second, computed from the counters.
public struct Rates {
    private var at = Instant(nanoseconds: 0)
    private var commands: Int64 = 0
    private var input = 0
    private var output = 0
    public private(set) var operationsPerSecond: Int64 = 0
    public private(set) var inputKilobytes = "0.00"
    public private(set) var outputKilobytes = "0.00"

    public mutating func update(_ counts: EventCounts, calls: Int64, now: Instant) {
        let elapsed = Double((now - at).nanoseconds) / 1e9
        guard elapsed >= 1 else { return }
        operationsPerSecond = Int64(Double(calls - commands) / elapsed)
        inputKilobytes = Rates.kilobytes(counts[.clientBytesReceived] - input, elapsed)
        outputKilobytes = Rates.kilobytes(counts[.clientBytesSent] - output, elapsed)
        at = now
        commands = calls
        (input, output) = (counts[.clientBytesReceived], counts[.clientBytesSent])
    }

    /// The counters were reset.
    public mutating func restart() { (commands, input, output) = (0, 0, 0) }

    private static func kilobytes(_ bytes: Int, _ elapsed: Double) -> String {
        IntegerText.fixedPoint(Int(Double(max(0, bytes)) / elapsed / 1024 * 100), places: 2)
    }
}

extension IntegerText {
    /// Formats microseconds as seconds with six decimals.
    public static func seconds(_ microseconds: Int64) -> String {
        fixedPoint(Int(microseconds), places: 6)
    }

    /// A number whose last `places` digits are its fraction: 1205 with two places is "12.05".
    public static func fixedPoint(_ scaled: Int, places: Int) -> String {
        let scale = repeatElement(10, count: places).reduce(1, *)
        let fraction = String(scaled % scale)
        return
            "\(scaled / scale).\(String(repeating: "0", count: places - fraction.count))\(fraction)"
    }
}
