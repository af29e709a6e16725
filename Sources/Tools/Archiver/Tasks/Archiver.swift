public import ArchiveFormat
internal import Cluster
internal import Glibc
internal import NodeCore
internal import ObjectStorage
internal import Raft
internal import Snapshot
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
        let retention: Retention

        public init(baseMilliseconds: Int64, verifyMilliseconds: Int64, retention: Retention) {
            self.baseMilliseconds = baseMilliseconds
            self.verifyMilliseconds = verifyMilliseconds
            self.retention = retention
        }
    }

    private struct State {
        var writer: ArchiveWriter?
        var progress: ArchiveProgress
        /// By thread.
        var failures: [String: (text: String, since: Int64)] = [:]
    }

    /// Shorter failures, as during an election, are not reported.
    private static let failureMilliseconds: Int64 = 3000
    private static let retryMilliseconds: Int64 = 500

    private let url: String
    private let schedule: Schedule
    private let connect: @Sendable () -> any ArchivedCluster
    private let readKeys: @Sendable () throws -> [[UInt8]]
    private let verify: @Sendable (ArchiveReader) throws -> [String]
    private let state: Monitor<State>

    /// - Parameters:
    ///   - connect: called once for each thread.
    ///   - readKeys: reads the operator's key file; empty without encryption.
    ///   - verify: replays the archive, and returns the problems.
    public init(
        url: String, _ schedule: Schedule, connect: @escaping @Sendable () -> any ArchivedCluster,
        readKeys: @escaping @Sendable () throws -> [[UInt8]],
        verify: @escaping @Sendable (ArchiveReader) throws -> [String]
    ) {
        self.url = url
        self.schedule = schedule
        self.connect = connect
        self.readKeys = readKeys
        self.verify = verify
        state = Monitor(State(progress: ArchiveProgress(url: url)))
    }

    /// Runs until the process ends. Throws only if it cannot start its threads.
    public func run() throws -> Never {
        try start("bases", everyMilliseconds: 100) { [self] in
            BaseCopier($0, connect(), intervalMilliseconds: schedule.baseMilliseconds)
        }
        try start("pruning", everyMilliseconds: 250) { [self] in Pruner($0, schedule.retention) }
        try start("keys", everyMilliseconds: 1000) { [self] in KeyRotation($0, readKeys: readKeys) }
        try start("presence", everyMilliseconds: 10_000) { PresenceCheck(writer: $0) }
        try start("owner", everyMilliseconds: OwnerResponder.intervalMilliseconds) { [self] in
            OwnerResponder(writer: $0, cluster: connect())
        }
        try start("heartbeat", everyMilliseconds: 10_000) { [self] in
            Heartbeat(writer: $0, cluster: connect(), url: url)
        }
        try start("verification", everyMilliseconds: 1000) { [self] in
            ScheduledVerification(
                writer: $0, intervalMilliseconds: schedule.verifyMilliseconds, verify: verify)
        }
        try Thread(name: "reports") { [self] in sendReports() }.detach()
        copyLogs()
    }

    // MARK: The writer

    private func copyLogs() -> Never {
        let cluster = connect()
        var probe = OwnerProbe()
        var defeats = 0
        var isSuperseded = false
        while true {
            do {
                if isSuperseded {
                    isSuperseded = false
                    defeats += 1
                    try waitForOtherWriter(of: cluster, defeats: defeats)
                }
                try copyLogs(of: cluster, &probe)
            } catch {
                isSuperseded = error as? ArchiveError == .superseded
                note(isSuperseded ? nil : error, in: "archive")
                pause(milliseconds: Self.retryMilliseconds)
            }
        }
    }

    /// Claims the archive, and copies until the writer or its storage fails.
    private func copyLogs(of cluster: any ArchivedCluster, _ probe: inout OwnerProbe) throws {
        let facts = try cluster.facts()
        // A standby that starts first would take the place from its primary.
        guard facts.map.settings.values["standby-of"] != Array(url.utf8) else {
            throw ArchiveError.refused(
                "archive-url is the same as standby-of; unset it with CONFIG SET")
        }
        let writer = try ArchiveWriter(
            ObjectStores.open(url), of: facts.map, keys: readKeys(), mayCreate: !facts.hasArchive,
            systemIndex: facts.systemIndex
        ) { objects in
            let processes = try cluster.processes()
            try probe.check(objects, processes: processes)
            return ArchiveOwner(processes: processes)
        }
        defer { writer.close() }
        state.update { $0.writer = writer }
        var copier = LogCopier(writer, cluster)
        while true {
            show(try writer.catalog)
            do {
                let hasMore = try copier.step(now: Self.now)
                note(nil, in: "archive")
                if !hasMore { pause(milliseconds: 100) }
            } catch  where !(error is ArchiveError) {
                note(error, in: "archive")
                pause(milliseconds: 100)
            }
        }
    }

    /// Of two archivers, the one that was fenced stays out until the other falls silent. A large base takes long without a
    /// manifest, so it waits longer each time during a backup, up to an hour.
    private func waitForOtherWriter(of cluster: any ArchivedCluster, defeats: Int) throws {
        var archive = try ArchiveReader(url: url, keys: readKeys())
        var changedAt = Self.now
        while true {
            // The progress of a copy says nothing about this cluster's writes.
            if try archive.objects.readOwner().isForeign(to: cluster.processes()) { return }
            show(archive.catalog)
            let isBackingUp = archive.catalog.timelines.last?.isBackingUp ?? false
            if Self.now - changedAt >= Int64(1000) << min(isBackingUp ? defeats : 1, 12) { return }
            pause(milliseconds: Self.retryMilliseconds)
            if try archive.refresh() { changedAt = Self.now }
        }
    }

    /// Starts a thread that runs a new task for each writer.
    private func start(
        _ name: String, everyMilliseconds interval: Int64,
        _ makeTask: @escaping @Sendable (ArchiveWriter) -> any ArchiverTask
    ) throws {
        try Thread(name: name) { [self] in
            var last: ArchiveWriter?
            while let writer = state.wait(for: { $0.writer === last ? nil : $0.writer }) {
                last = writer
                var task = makeTask(writer)
                var backoff = Self.retryMilliseconds
                while writer.isOpen {
                    do {
                        let hasMore = try task.step(now: Self.now)
                        note(nil, in: name)
                        backoff = Self.retryMilliseconds
                        if !hasMore { pause(milliseconds: interval) }
                    } catch {
                        note(error, in: name)
                        pause(milliseconds: backoff)
                        backoff = min(2 * backoff, 4000)
                    }
                }
                note(nil, in: name)
            }
        }.detach()
    }

    // MARK: Reports

    private func show(_ catalog: Catalog) {
        var progress = ArchiveProgress(url: url)
        if let latest = catalog.latest {
            for entry in latest.cut.positions { progress.positions[entry.group.raw] = entry.index }
            progress.cutTime = latest.cut.time
            progress.baseTime = latest.timeline.backups.last?.time ?? 0
        }
        progress.verifiedTime = catalog.verification.succeeded
        progress.gaps = max(0, catalog.timelines.count - 1)
        if schedule.verifyMilliseconds > 0 { progress.error = catalog.verification.problem }
        if state.withLock({ $0.progress != progress }) { state.update { $0.progress = progress } }
    }

    private func note(_ error: (any Error)?, in thread: String) {
        state.withLock { state in
            let since = state.failures[thread]?.since ?? Self.now
            state.failures[thread] = error.map { ("\($0)", since) }
        }
    }

    /// After each change, and every second. It never waits for the storage.
    private func sendReports() {
        let cluster = connect()
        var shown = ArchiveProgress(url: url)
        while true {
            let deadline = monotonicNanoseconds() + 1_000_000_000
            let changed = state.wait(deadline: deadline) {
                $0.progress == shown ? nil : $0.progress
            }
            shown = changed ?? shown
            let lasting = state.withLock { $0.failures }.values.filter {
                Self.now - $0.since >= Self.failureMilliseconds
            }
            var report = shown
            if let failure = lasting.max(by: { $0.since < $1.since }) {
                report.error = failure.text
            }
            try? cluster.report(report)
        }
    }

    static var now: Int64 { Int64(monotonicNanoseconds() / 1_000_000) }

    private func pause(milliseconds: Int64) { usleep(UInt32(milliseconds * 1000)) }
}
