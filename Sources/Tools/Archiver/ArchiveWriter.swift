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
        fileprivate var failure: ArchiveError?
    }

    /// The number of its first manifest.
    let claim: UInt64
    private let state: Mutex<State>

    /// Takes the archive over from any other writer.
    ///
    /// - Parameters:
    ///   - mayCreate: whether to begin an archive if the storage has none.
    ///   - systemIndex: how far the cluster's system group has come.
    ///   - admit: throws if another cluster is writing the archive. Otherwise it returns the new owner, if one is to be recorded.
    init(
        _ store: any ObjectStore, of map: ClusterMap, keys: [[UInt8]], mayCreate: Bool,
        systemIndex: LogIndex = .max, admit: (ArchiveObjects) throws -> ArchiveOwner? = { _ in nil }
    ) throws {
        if try ArchiveReader.identity(in: store) == nil {
            guard mayCreate else {
                throw ArchiveError.refused(
                    "the cluster's archive is not at \(store.url) on this node: all nodes must share the storage. To begin a new archive, set archive-url to another place"
                )
            }
            try store.probeConditionalCreate()
            let identity = ArchiveIdentity(of: map, keys: keys, seed: freshSeed())
            _ = try store.create(ArchiveFolder.identity, identity.encoded)
        }
        var archive = try ArchiveReader(store, keys: keys)
        try archive.identity.check(owner: map)
        guard archive.identity.isEncrypted || keys.isEmpty else {
            throw ArchiveError.refused(
                "the archive is not encrypted, but this node has a key; set archive-url to an empty place"
            )
        }
        // An archive that has ended is not even probed.
        _ = try archive.catalog.applying(.claim)
        let owner = try admit(archive.objects)
        guard systemIndex >= archive.catalog.timelines.last?.newest?.sequence ?? 0 else {
            throw ArchiveError.refused(
                "the archive is ahead of this cluster. If its directories were set back or copied, set archive-url to an empty place"
            )
        }
        // First, so that a writer that is fenced finds out by whom.
        if let owner { try archive.objects.write(owner) }
        try Self.claim(&archive)
        claim = archive.link.number
        state = Mutex(State(archive: archive))
    }

    private static func claim(_ archive: inout ArchiveReader) throws {
        try archive.objects.store.probeConditionalCreate()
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
        let name = folder.name(claim, random: .random(in: 0 ... .max))
        state.withLock { _ = $0.uploads.insert(name) }
        do {
            try retrying { () throws(ArchiveError) in try objects.write(contents, as: name) }
        } catch {
            release([name])
            throw error
        }
        return name
    }

    /// Ends uploads, whether they were committed or not.
    func release(_ names: [String]) { state.withLock { $0.uploads.subtract(names) } }

    func commit(_ change: CatalogChange) throws {
        let failure: ArchiveError? = state.withLock { state in
            if let failure = state.failure { return failure }
            do throws(ArchiveError) { try state.archive.commit(change) } catch {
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
        try commit(change(chunk.summary(name: name, level: level)))
    }
}

/// Tries a write up to three times while the storage fails, since giving up discards a base that may have taken hours.
func retrying(_ write: () throws(ArchiveError) -> Void) throws(ArchiveError) {
    for _ in 0..<2 {
        do { return try write() } catch {
            guard case .storage = error else { throw error }
            usleep(100_000)
        }
    }
    try write()
}
