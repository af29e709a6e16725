public import ArchiveFormat
internal import Cluster
internal import DataFiles
internal import Glibc
internal import NodeCore
public import ObjectStorage
internal import Raft
internal import Snapshot
internal import ToolSupport
internal import UV

/// One of the archiver's duties. It has a thread of its own, and lives as long as its `ArchiveWriter`.
protocol ArchiverTask {
    /// Returns whether there is more to do at once. After an error it is called again.
    ///
    /// - Parameter now: milliseconds of a monotonic clock.
    mutating func step(now: Int64) throws -> Bool
}

/// Keeps a cluster's archive up to date: `skein archive run`.
///
/// All its state is in the archive, so it may be killed at any moment. It never gives up: errors go to the nodes, which also
/// measure the lag by themselves.
public final class Archiver: Sendable {
    /// What the `archive-` directives say.
    public struct Schedule: Sendable {
        let baseMilliseconds, verifyMilliseconds: Int64
        private(set) var retention: Retention

        public init(baseMilliseconds: Int64, verifyMilliseconds: Int64, retention: Retention) {
            self.baseMilliseconds = baseMilliseconds
            self.verifyMilliseconds = verifyMilliseconds
            self.retention = retention
            self.retention.spacingMilliseconds = baseMilliseconds / 2
            self.retention.keepsVerified = verifyMilliseconds > 0
        }
    }

    /// The archiver's access to everything outside it.
    public struct Environment: Sendable {
        let connect: @Sendable () -> any ArchivedCluster
        let openStore: @Sendable () throws -> any ObjectStore
        let readKeys: @Sendable () throws -> [[UInt8]]
        let verify: @Sendable (ArchiveReader) throws -> [String]
        var runtime: any ArchiveRuntime = SystemRuntime()
        /// A fault of the archive's location, which is reported as an error while archiving continues; empty if there is none.
        public var locationProblem = ""

        /// - Parameters:
        ///   - connect: called once for each task.
        ///   - readKeys: reads the operator's key file; empty without encryption.
        ///   - verify: replays the archive, and returns the problems.
        public init(
            connect: @escaping @Sendable () -> any ArchivedCluster,
            openStore: @escaping @Sendable () throws -> any ObjectStore,
            readKeys: @escaping @Sendable () throws -> [[UInt8]],
            verify: @escaping @Sendable (ArchiveReader) throws -> [String]
        ) {
            self.connect = connect
            self.openStore = openStore
            self.readKeys = readKeys
            self.verify = verify
        }
    }

    /// The archiver's threads. If several fail, the first one's error is reported.
    enum ThreadRole: String, CaseIterable {
        case logs, keys, owner, heartbeat, bases, scrubbing, pruning, verification

        /// Whether its failure means that nothing can be archived from this machine.
        fileprivate var isEssential: Bool { [.logs, .owner, .heartbeat].contains(self) }
    }

    /// Does the next piece of a duty's work, and returns how many milliseconds to wait before the one after it.
    typealias Worker = () -> Int64

    private struct State {
        var writer: ArchiveWriter?
        var progress: ArchiveProgress
        var failures: [ThreadRole: (error: any Error, since: Int64)] = [:]
    }

    /// Shorter failures, as during an election, are not reported.
    private static let failureMilliseconds: Int64 = 3000
    static let retryMilliseconds: Int64 = 500

    let url: String
    let environment: Environment
    let storageWatch: StorageWatch
    private let schedule: Schedule
    private let state: Monitor<State>

    public init(url: String, _ schedule: Schedule, _ environment: Environment) {
        self.url = url
        self.schedule = schedule
        self.environment = environment
        storageWatch = StorageWatch(environment.runtime)
        var progress = ArchiveProgress(url: url)
        progress.isStarting = true
        state = Monitor(State(progress: progress))
    }

    /// Runs until the process exits. Throws only if it cannot start its threads.
    public func run() throws -> Never {
        for duty in ThreadRole.allCases {
            try Thread(name: duty.rawValue) { [self] in
                let step = worker(for: duty)
                while true { environment.runtime.sleep(milliseconds: step()) }
            }.detach()
        }
        // After each change, and every second. This thread never waits for the storage.
        let cluster = environment.connect()
        var shown: ArchiveProgress?
        while true {
            let deadline = monotonicNanoseconds() + 1_000_000_000
            shown =
                state.wait(deadline: deadline) { $0.progress == shown ? nil : $0.progress } ?? shown
            try? cluster.report(report)
        }
    }

    // MARK: Workers

    func worker(for duty: ThreadRole) -> Worker {
        let (cluster, readKeys, schedule, url) = (
            environment.connect(), environment.readKeys, schedule, url
        )
        switch duty {
        case .logs: return WriterLoop(self, cluster).step
        case .keys:
            return worker(duty, every: 1000) { KeyRotation($0, cluster, readKeys: readKeys) }
        case .owner:
            return worker(duty, every: OwnerResponder.intervalMilliseconds) {
                OwnerResponder(writer: $0, cluster: cluster)
            }
        case .heartbeat:
            return worker(duty, every: 1000) { Heartbeat(writer: $0, cluster: cluster, url: url) }
        case .bases:
            return worker(duty, every: 100) {
                BaseCopier($0, cluster, intervalMilliseconds: schedule.baseMilliseconds)
            }
        case .scrubbing: return worker(duty, every: 1000) { Scrubber($0, readKeys: readKeys) }
        case .pruning: return worker(duty, every: 250) { Pruner($0, cluster, schedule) }
        case .verification:
            return worker(duty, every: 1000) { [verify = environment.verify] in
                ScheduledVerification(
                    writer: $0, intervalMilliseconds: schedule.verifyMilliseconds,
                    readKeys: readKeys, verify: verify)
            }
        }
    }

    /// Runs a new task for each writer.
    private func worker(
        _ duty: ThreadRole, every milliseconds: Int64,
        _ makeTask: @escaping (ArchiveWriter) -> any ArchiverTask
    ) -> Worker {
        var running: (writer: ArchiveWriter, task: any ArchiverTask)?
        var backoff = Self.retryMilliseconds
        return { [self] in
            guard let writer = state.withLock({ $0.writer }), writer.isOpen else { return 100 }
            if running?.writer !== writer { running = (writer, makeTask(writer)) }
            do {
                let hasMore = try running?.task.step(now: environment.runtime.now) ?? false
                note(nil, in: duty)
                backoff = Self.retryMilliseconds
                return hasMore ? 0 : milliseconds
            } catch {
                note(error, in: duty)
                return exchange(&backoff, with: min(2 * backoff, 4000))
            }
        }
    }

    /// Lets the other duties work with a new writer.
    func adopt(_ writer: ArchiveWriter) { state.withLock { $0.writer = writer } }

    // MARK: Reports

    /// Records whether a duty's last step has failed. Losing the archive to another archiver is not a failure.
    func note(_ error: (any Error)?, in duty: ThreadRole) {
        let now = environment.runtime.now
        state.withLock { state in
            let since = state.failures[duty]?.since ?? now
            state.failures[duty] =
                error as? ArchiveError == .superseded ? nil : error.map { ($0, since) }
        }
    }

    /// Whether some duty has failed because the storage is full.
    var isOutOfSpace: Bool {
        state.withLock { $0.failures.values.contains { Self.isOutOfSpace($0.error) } }
    }

    /// Errors of S3 arrive as text, and each server has its own.
    private static func isOutOfSpace(_ error: any Error) -> Bool {
        let text = "\(error)".lowercased()
        return ["no space left", "quota", "storagefull", "insufficient storage"].contains {
            text.firstRange(of: $0) != nil
        }
    }

    /// Derives the progress from what the archive holds.
    func show(_ catalog: Catalog, _ damage: DamageList, retentionFallsAt: Int64 = 0) {
        var progress = state.withLock { $0.progress }
        let obstruction = damage.obstruction(in: catalog)
        // Writes behind damage are not restorable, so they must count as lag.
        if let latest = catalog.latest, obstruction == nil {
            progress.positions = Dictionary(latest.cut.positions.map { ($0.group.raw, $0.index) }) {
                $1
            }
            progress.cutTime = latest.cut.time
            progress.baseTime = latest.timeline.backups.last?.time ?? 0
        }
        progress.isStarting = false
        progress.verifiedTime = catalog.verification.succeeded
        progress.gaps = max(0, catalog.timelines.count - 1)
        progress.error =
            obstruction.map { "\($0) is damaged or missing; a new base backup is in progress" }
            ?? problem(in: catalog, damage)
        var notices: [String] = []
        if !damage.found.isEmpty {
            notices.append(
                "some earlier times may not be restorable because of damage, which skein archive list shows"
            )
        }
        if let timeline = catalog.timelines.dropFirst().last(where: \.mayLackWrites) {
            notices.append(
                "\(timeline.reason), and may lack writes that can be restored from before that gap"
            )
        }
        if retentionFallsAt > 0 {
            notices.append(
                "a shorter retention will delete history from \(UTCTime.text(milliseconds: retentionFallsAt)) on"
            )
        }
        progress.notice = notices.joined(separator: "; ")
        if state.withLock({ $0.progress != progress }) { state.update { $0.progress = progress } }
    }

    private func problem(in catalog: Catalog, _ damage: DamageList) -> String {
        guard let oldest = catalog.timelines.first?.backups.first else {
            return damage.found.isEmpty
                ? "" : "the manifests were lost; a new base backup is in progress"
        }
        guard schedule.verifyMilliseconds > 0 else { return "" }
        let record = catalog.verification
        let isOverdue =
            record.attempted - max(record.succeeded, oldest.time) > schedule.verifyMilliseconds
            + 3_600_000
        return record.problem.isEmpty && isOverdue
            ? "verification is overdue, and has not finished" : record.problem
    }

    /// What the nodes are told.
    var report: ArchiveProgress {
        let (progress, failures) = state.withLock { ($0.progress, $0.failures) }
        var report = progress
        for duty in ThreadRole.allCases.reversed() {
            guard let (error, since) = failures[duty],
                environment.runtime.now - since >= Self.failureMilliseconds
            else { continue }
            report.error =
                "\(error)"
                + (Self.isOutOfSpace(error)
                    ? "; add space, or free some with skein archive prune" : "")
            // Another node would reach the same cluster, and would not remember that it has seen a live owner.
            report.needsOtherHost =
                duty.isEssential && !(error is ConnectionError)
                && error as? ArchiveError != OwnerProbe.refusal
                || report.needsOtherHost && duty != .logs
        }
        if storageWatch.isHung {
            (report.error, report.needsOtherHost) = ("the storage does not respond", true)
        }
        if report.error.isEmpty { report.error = environment.locationProblem }
        if !report.error.isEmpty { report.isStarting = false }
        return report
    }
}
