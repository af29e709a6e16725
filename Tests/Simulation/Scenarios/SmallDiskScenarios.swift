internal import Bytes
internal import NodeCore
internal import RESP

@testable import Simulator

/// Disks that are far smaller than `wal-max-size`. All sizes are a sixteenth of those on a disk of 256 MB.
extension Scenario {
    static let smallDiskScenarios: [Scenario] = [
        Scenario(
            "small-disk-overwrites",
            "little data is overwritten again and again: the WAL stays within a fraction of the disk",
            options: SmallDisks.options, play: overwriteLittleData),
        Scenario(
            "small-disk-slow-followers",
            "both followers write their snapshots slowly: the leader's clients wait, and no disk fills",
            options: SmallDisks.options, play: outrunFollowers),
        Scenario(
            "small-disk-flush",
            "FLUSHALL on a full disk: a new snapshot replaces the large one at once, even after a failed attempt",
            options: SmallDisks.options, play: flushFullDisk),
        Scenario(
            "small-disk-merge",
            "a group splits and merges again under overwrites: the logs of the parents do not fill the disk",
            options: SmallDisks.options, play: splitAndMergeUnderWrites),
    ]

    private static func overwriteLittleData(_ stage: Stage) throws(ScenarioError) {
        var disks = try SmallDisks(stage, dataBytes: SmallDisks.bytes / 256)
        try disks.write(bytes: SmallDisks.bytes / 2)
        try stage.expect(disks.peakBytes < SmallDisks.bytes / 2, "\(disks.peakBytes) bytes in use")
    }

    private static func outrunFollowers(_ stage: Stage) throws(ScenarioError) {
        var disks = try SmallDisks(stage, dataBytes: SmallDisks.bytes / 4)
        try disks.write(bytes: SmallDisks.bytes / 2)
        let followers = stage.others(than: try stage.waitForLeader())
        let end = stage.simulation.now + .seconds(3)
        for node in followers { stage.simulation.nodes[node].snapshotsStalledUntil = end }
        try disks.write(bytes: SmallDisks.bytes / 4 * 3)
        try stage.expect(stage.simulation.now >= end, "the writes have not waited")
    }

    private static func splitAndMergeUnderWrites(_ stage: Stage) throws(ScenarioError) {
        var disks = try SmallDisks(stage, dataBytes: SmallDisks.bytes / 4)
        try disks.write(bytes: SmallDisks.bytes / 2)
        try disks.write(repeating: "SKEIN.SPLIT 1 8192") { stage.leader(of: 2) != nil }
        stage.simulation.operations.merged.formUnion([1, 2])
        try disks.write(repeating: "SKEIN.MERGE 1 2") { stage.simulation.isMerged(1) }
        try disks.write(bytes: SmallDisks.bytes)
        try stage.awaitMergesEnd()
    }

    private static func flushFullDisk(_ stage: Stage) throws(ScenarioError) {
        var disks = try SmallDisks(stage, dataBytes: SmallDisks.bytes / 16)
        try disks.write(bytes: SmallDisks.bytes / 16)
        let leader = try stage.waitForLeader()
        let node = stage.simulation.nodes[leader]
        try stage.expect(try stage.call(1, ClientCommand("SAVE")) == .simple("OK"), "SAVE failed")
        try stage.call(1, ClientCommand("SET", "a", "1"))
        node.snapshots.unwritableGroups = [1]
        try stage.call(1, ClientCommand("BGSAVE"))
        try stage.wait("the snapshot to fail") { node.eventCounts["snapshot-failed"] != nil }
        node.snapshots.unwritableGroups = []
        stage.simulation.deliver(.logSpace(.low), to: leader, life: node.life)
        let reply = try stage.call(1, ClientCommand("FLUSHALL"))
        try stage.expect(reply == .simple("OK"), "FLUSHALL: \(reply.summary)")
        try stage.wait("the space to be freed", within: .seconds(5)) {
            node.snapshots.usedBytes < SmallDisks.bytes / 64
        }
        stage.simulation.deliver(.logSpace(.ample), to: leader, life: node.life)
    }
}

/// Plays the hosts' part, which is to report the disk space, and fails if a node would have to use its reserve.
private struct SmallDisks {
    static let bytes = 16 << 20
    private static let segmentBytes = bytes / 128
    private static let reserveBytes = bytes / 16
    private static let valueBytes = 16 << 10

    private let stage: Stage
    private let keyCount: Int
    private var written = 0
    private var reportAt = Moment.zero
    /// The most that any node's files have taken.
    private(set) var peakBytes = 0

    static func options() -> SwarmOptions {
        var options = Scenario.threeNodes()
        options.segmentBytes = segmentBytes
        options.logCacheBytes = bytes / 16
        options.limits.inflightBytes /= 16
        options.directives["disk-stall-limit"] = "10000"
        return options
    }

    /// Connects client 1 to the leader.
    init(_ stage: Stage, dataBytes: Int) throws(ScenarioError) {
        self.stage = stage
        keyCount = dataBytes / Self.valueBytes
        try stage.connect(1, to: try stage.waitForLeader())
    }

    /// Cycles through the keys, with values that do not compress.
    mutating func write(bytes: Int) throws(ScenarioError) {
        for _ in 0..<bytes / Self.valueBytes / 8 {
            try measure()
            stage.send(1, (0..<8).map { _ in nextWrite() })
            let error = try stage.awaitReplies(1).first(where: \.isError)
            try stage.expect(error == nil, "a write: \(error?.summary ?? "")")
        }
        stage.met("snapshots", times: stage.simulation.snapshotsDurable)
    }

    /// Keeps writing while an operator repeats a command until it has had its effect.
    mutating func write(repeating command: String, until isDone: () -> Bool) throws(ScenarioError) {
        for _ in 0..<32 where !isDone() {
            stage.simulation.operate(command)
            try write(bytes: Self.bytes / 16)
        }
        try stage.expect(isDone(), "\(command) has no effect")
    }

    private mutating func nextWrite() -> ClientCommand {
        written += 1
        var command = ClientCommand("SET", "key:\(written % keyCount)")
        var random = SeededGenerator(seed: UInt64(written))
        command.arguments.append(
            (0..<Self.valueBytes).map { _ in UInt8(truncatingIfNeeded: random.next()) })
        return command
    }

    private mutating func measure() throws(ScenarioError) {
        let isDue = stage.simulation.now >= reportAt
        if isDue { reportAt = stage.simulation.now + .seconds(1) }
        for number in stage.nodes {
            let node = stage.simulation.nodes[number]
            // A server also prepares the next segment, and keeps space for one more.
            let walBytes = node.disk.segments.reduce(2 * Self.segmentBytes) {
                $0 + node.disk.size(of: $1)
            }
            let used = walBytes + node.snapshots.usedBytes + Self.reserveBytes
            peakBytes = max(peakBytes, used)
            try stage.expect(used <= Self.bytes, "the disk of node \(number) is full")
            guard isDue else { continue }
            var facts = HostFacts()
            facts.diskTotalBytes = Self.bytes
            facts.diskFreeBytes = Self.bytes - used
            facts.diskReserveBytes = Self.reserveBytes
            facts.diskDataBytes = node.snapshots.usedBytes
            node.process?.newFacts = facts
        }
    }
}
