internal import ArchiveFormat
internal import Cluster
internal import Glibc
internal import ObjectStorage
internal import Raft
internal import Synchronization

/// Changes an archive under one claim: see `Manifest.swift`. Several threads share it.
///
/// Once a manifest has failed, the writer does not know the catalog any more, and all its calls throw.
final class ArchiveWriter: Sendable {
    /// The archive as of the writer's last manifest.
    struct State {
        var archive: ArchiveReader
        /// Objects that a future manifest may name.
        var uploads: Set<String> = []
        var damage: DamageList
        /// A verification has found damage that it cannot pin on one object.
        var wantsBackup = false
        /// History would expire if a newer backup had been verified.
        var wantsVerification = false
        /// When a shorter retention will apply, in milliseconds since 1970; 0 if none is pending.
        var retentionFallsAt: Int64 = 0
        fileprivate var failure: ArchiveError?
    }

    /// The number of its first manifest.
    let claim: UInt64
    /// Whether the archive had nothing to restore when it was claimed.
    let wasEmpty: Bool
    private let state: Mutex<State>

    /// Takes the archive over from any other writer.
    ///
    /// - Parameters:
    ///   - mayCreate: whether to begin an archive if the storage has none.
    ///   - systemIndex: how far the cluster's system group has come.
    ///   - admit: throws if another cluster is writing the archive. Otherwise it returns the new owner, if one is to be recorded.
    convenience init(
        _ store: any ObjectStore, of map: ClusterMap, keys: [[UInt8]], mayCreate: Bool,
        systemIndex: LogIndex = .max, runtime: any ArchiveRuntime = SystemRuntime(),
        admit: (ArchiveObjects) throws -> ArchiveOwner? = { _ in nil }
    ) throws {
        let absence = ArchiveError.refused(
            "the cluster's archive is not at \(store.url) on this node: bring its storage back, and share it with all nodes. To begin a new archive, set archive-url to another place"
        )
        if try ArchiveReader.identity(in: store) == nil {
            guard mayCreate else { throw absence }
            try store.probeConditionalCreate(nonce: runtime.random())
            let identity = ArchiveIdentity(of: map, keys: keys, seed: freshSeed())
            if try store.create(ArchiveFolder.identity, identity.encoded) {
                try store.put(ArchiveFolder.identityCopy, identity.encoded)
            }
        }
        let archive = try ArchiveReader(store, keys: keys, salvages: true, runtime: runtime)
        try archive.identity.check(owner: map)
        // Only its identity is left.
        guard mayCreate || archive.link.number > 0 else { throw absence }
        // An archive that has ended is not even probed.
        _ = try archive.catalog.applying(.claim)
        let owner = try admit(archive.objects)
        guard systemIndex >= archive.catalog.timelines.last?.newest?.sequence ?? 0 else {
            throw ArchiveError.refused(
                "the archive is ahead of this cluster. Its directories were set back or copied; to resume archiving at once, set archive-url to an empty place"
            )
        }
        // First, so that a writer that is fenced finds out by whom.
        if let owner { try archive.objects.transfer(to: owner, after: archive.catalog.latest?.cut) }
        try self.init(claiming: archive)
    }

    /// Takes the archive over without checking who may write to it. The archive's store must be writable.
    init(claiming opened: ArchiveReader) throws {
        var (archive, damage) = (opened, try opened.knownDamage())
        if archive.manifestLoss != nil {
            // Before the claim, after which nothing else would show the loss.
            damage.found[ArchiveFolder.manifests.name(archive.link.number)] = 0
            try archive.objects.write(damage.encoded, as: ArchiveFolder.damage)
        }
        try Self.claim(&archive)
        claim = archive.link.number
        wasEmpty = archive.catalog.latest == nil
        state = Mutex(State(archive: archive, damage: damage))
    }

    private static func claim(_ archive: inout ArchiveReader) throws {
        try archive.objects.store.probeConditionalCreate(nonce: archive.objects.runtime.random())
        if archive.link.number == 0 { try archive.objects.writeHead(0) }
        for _ in 0..<ArchiveReader.racesMax {
            do { return try archive.commit(.claim) } catch {
                guard error == .superseded else { throw error }
            }
            try archive.refresh()
        }
        throw ArchiveError.superseded
    }

    /// Waits for a manifest that is being written.
    var current: State {
        get throws {
            let copy = state.withLock { $0 }
            if let failure = copy.failure { throw failure }
            return copy
        }
    }

    var catalog: Catalog { get throws { try current.archive.catalog } }

    var isOpen: Bool { state.withLock { $0.failure == nil } }

    func close() { state.withLock { $0.failure = $0.failure ?? .superseded } }

    /// Stores a new object, and returns its name. It is safe from garbage collection until `release`.
    func upload(_ contents: [UInt8], to folder: ArchiveFolder) throws -> String {
        let objects = try current.archive.objects
        let name = folder.name(claim, random: objects.runtime.random())
        state.withLock { _ = $0.uploads.insert(name) }
        do {
            try objects.retrying { () throws(ArchiveError) in try objects.write(contents, as: name)
            }
        } catch {
            release([name])
            throw error
        }
        return name
    }

    /// Deletes a new object, and throws, if it is not intact.
    func readBack(_ name: String) throws {
        let objects = try current.archive.objects
        do { _ = try objects.read(name) } catch {
            try? objects.store.delete(name)
            throw ArchiveError.storage("a new object cannot be read back: \(error)")
        }
    }

    /// Ends uploads, whether they were committed or not.
    func release(_ names: [String]) { state.withLock { $0.uploads.subtract(names) } }

    /// Changes what the tasks tell each other, such as `State.damage`.
    func note(_ body: (inout State) -> Void) { state.withLock { body(&$0) } }

    /// Records that a chunk or a part of a base is damaged or missing.
    func note(damaged name: String) {
        note {
            $0.damage.found[name] =
                $0.damage.found[name] ?? $0.archive.catalog.latest?.cut.time ?? 0
        }
    }

    func commit(_ change: CatalogChange) throws {
        try write { (archive) throws(ArchiveError) in try archive.commit(change) }
    }

    /// Commits the whole catalog, after a change that has no `CatalogChange`, or none.
    func commitCheckpoint(_ change: (Catalog) throws(ArchiveError) -> Catalog = { $0 }) throws {
        try write { (archive) throws(ArchiveError) in
            try archive.commit(change(archive.catalog), by: nil)
        }
    }

    private func write(_ commit: (inout ArchiveReader) throws(ArchiveError) -> Void) throws {
        let failure: ArchiveError? = state.withLock { state in
            if let failure = state.failure { return failure }
            do throws(ArchiveError) { try commit(&state.archive) } catch {
                if case .refused = error { return error }
                state.failure = error
            }
            return state.failure
        }
        if let failure { throw failure }
    }

    /// Uploads a chunk, and commits the change that names it.
    func commit(_ chunk: Chunk, level: Int = 0, as change: (ChunkSummary) -> CatalogChange) throws {
        let name = try upload(chunk.encoded, to: .chunks)
        defer { release([name]) }
        // A compacted chunk replaces intact ones, which are then deleted.
        if level > 0 { try readBack(name) }
        try commit(change(chunk.summary(name: name, level: level)))
    }
}
