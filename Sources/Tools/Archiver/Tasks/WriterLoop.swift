internal import ArchiveFormat
internal import Cluster
internal import Glibc
internal import ObjectStorage

/// The archiver's main duty: claims the archive, copies the logs until the writer or its storage fails, and starts over.
final class WriterLoop {
    private enum Phase {
        case claiming
        case copying(ArchiveWriter)
        /// Another writer has fenced this one. `changedAt` is when its last manifest was seen.
        case yielding(ArchiveReader?, changedAt: Int64)
    }

    private let archiver: Archiver
    private let cluster: any ArchivedCluster
    private var phase = Phase.claiming
    private var copier: LogCopier?
    private var probe = OwnerProbe()
    private var defeats = 0

    init(_ archiver: Archiver, _ cluster: any ArchivedCluster) {
        self.archiver = archiver
        self.cluster = cluster
    }

    private var environment: Archiver.Environment { archiver.environment }
    private var now: Int64 { environment.runtime.now }

    /// See `Archiver.Worker`.
    func step() -> Int64 {
        do {
            switch phase {
            case .claiming: try claim()
            case .copying(let writer): return try copy(with: writer) ? 0 : 100
            case .yielding(let archive, let changedAt):
                try watchOtherWriter(of: archive ?? open(), changedAt: changedAt)
                return Archiver.retryMilliseconds
            }
            return 0
        } catch {
            archiver.note(error, in: .logs)
            if case .copying(let writer) = phase {
                guard error is ArchiveError else { return 100 }
                writer.close()
            }
            phase = .claiming
            if error as? ArchiveError == .superseded {
                defeats += 1
                phase = .yielding(nil, changedAt: now)
            }
            return Archiver.retryMilliseconds
        }
    }

    private func openStore() throws -> any ObjectStore {
        archiver.storageWatch.watching(try environment.openStore())
    }

    private func open() throws -> ArchiveReader {
        try ArchiveReader(openStore(), keys: environment.readKeys(), runtime: environment.runtime)
    }

    private func claim() throws {
        let facts = try cluster.facts()
        // A standby that starts first would take the place from its primary.
        guard facts.map.settings.values["standby-of"] != Array(archiver.url.utf8) else {
            throw ArchiveError.refused(
                "archive-url is the same as standby-of; unset it with CONFIG SET")
        }
        try refuseNesting()
        let isFull = archiver.isOutOfSpace
        let writer = try ArchiveWriter(
            openStore(), of: facts.map, keys: environment.readKeys(), mayCreate: !facts.hasArchive,
            systemIndex: facts.systemIndex, runtime: environment.runtime
        ) { objects in
            if isFull { try? open().releaseSpareObjects() }
            let processes = try cluster.processes()
            try probe.check(objects, processes: processes)
            return ArchiveOwner(processes: processes)
        }
        if isFull {
            // New writes matter more than a restore that may have to be repeated.
            var collector = GarbageCollector(graceMilliseconds: 0)
            try collector.collect(writer, now: now)
        }
        (phase, copier) = (.copying(writer), LogCopier(writer, cluster))
        archiver.adopt(writer)
    }

    /// A directory with the name of another archive's object would block that archive until somebody removes it.
    private func refuseNesting() throws {
        guard archiver.url.hasPrefix("file://") else { return }
        var parent = ""
        for name in archiver.url.split(separator: "/").dropFirst() {
            if ArchiveFolder.isReserved(String(name)),
                access("\(parent)/\(ArchiveFolder.identity)", F_OK) == 0
            {
                throw ArchiveError.refused(
                    "\(parent)/\(name) belongs to another archive; choose another archive-url")
            }
            parent += "/\(name)"
        }
    }

    /// Returns whether there is more to do at once.
    private func copy(with writer: ArchiveWriter) throws -> Bool {
        let state = try writer.current
        archiver.show(state.archive.catalog, state.damage, retentionFallsAt: state.retentionFallsAt)
        let hasMore = try copier?.step(now: now) ?? false
        // Fetching entries says nothing about the storage that has just failed.
        if try !hasMore || writer.current.archive.link != state.archive.link {
            archiver.note(nil, in: .logs)
        }
        return hasMore
    }

    /// Of two archivers, the one that was fenced stays out until the other falls silent. A large base takes long without a
    /// manifest, so it waits longer each time during a backup, up to an hour.
    private func watchOtherWriter(of known: ArchiveReader, changedAt: Int64) throws {
        var archive = known
        let changedAt = try archive.refresh() ? now : changedAt
        phase = .claiming
        // The progress of a copy says nothing about this cluster's writes.
        if try archive.objects.readOwner().isForeign(to: cluster.processes()) { return }
        archiver.show(archive.catalog, try archive.knownDamage())
        let isBackingUp = archive.catalog.timelines.last?.isBackingUp ?? false
        if !isBackingUp { defeats = 1 }
        if now - changedAt < Int64(1000) << min(defeats, 12) {
            phase = .yielding(archive, changedAt: changedAt)
        }
    }
}
