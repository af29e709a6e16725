public import ArchiveFormat
internal import Bytes
public import ObjectStorage

/// An archive as of one manifest. Its calls block; copies can be used on other threads.
///
/// Objects that a later manifest drops stay readable for the `GarbageCollector`'s grace period.
public struct ArchiveReader: Sendable {
    /// How often a manifest may lose the race for its number before giving up.
    static let racesMax = 32

    public let identity: ArchiveIdentity
    public private(set) var catalog = Catalog()
    /// Why `catalog` may lack the last changes; nil unless it was salvaged.
    public private(set) var manifestLoss: String?
    private(set) var objects: ArchiveObjects
    /// Whether the chain is broken, so that the next manifest must be a checkpoint.
    private var isSalvaged = false
    private(set) var link = Manifest.Link()

    /// Opens an archive in a way that cannot change it.
    public init(url: String, keys: [[UInt8]], salvages: Bool = false) throws(ArchiveError) {
        let store = try storage { try ObjectStores.open(url, readOnly: true) }
        try self.init(store, keys: keys, salvages: salvages)
    }

    /// Reads the newest catalog.
    ///
    /// - Parameters:
    ///   - keys: the operator's; empty exactly if the archive is not encrypted.
    ///   - salvages: whether to settle for the newest catalog that can be read, if manifests are damaged.
    public init(
        _ store: any ObjectStore, keys: [[UInt8]], salvages: Bool = false,
        runtime: any ArchiveRuntime = SystemRuntime()
    ) throws(ArchiveError) {
        guard let identity = try Self.identity(in: store) else {
            throw .refused("there is no archive at \(store.url)")
        }
        self.identity = identity
        objects = ArchiveObjects(
            store: store, envelope: try identity.envelope(keys: keys), runtime: runtime)
        do { try advance(toAtLeast: objects.head()) } catch {
            guard salvages, case .damaged(let problem) = error else { throw error }
            try salvage(after: problem)
        }
    }

    /// Nil if the storage holds no archive.
    public static func identity(in store: any ObjectStore) throws(ArchiveError) -> ArchiveIdentity?
    {
        var isPresent = false
        for name in [ArchiveFolder.identity, ArchiveFolder.identityCopy] {
            guard let object = try storage({ try store.get(name) }) else { continue }
            isPresent = true
            if let identity = try unlessDamaged({ () throws(ArchiveError) in
                try ArchiveIdentity(decoding: object)
            }) {
                return identity
            }
        }
        guard !isPresent, try storage({ try store.list(ArchiveFolder.manifests.rawValue) }).isEmpty
        else {
            throw .damaged("\(ArchiveFolder.identity) is \(isPresent ? "damaged" : "missing")")
        }
        return nil
    }

    /// Opens the archive again from nothing but its storage and the keys, as a restore does.
    func reopened(keys: [[UInt8]]) throws(ArchiveError) -> ArchiveReader {
        try ArchiveReader(objects.store, keys: keys, runtime: objects.runtime)
    }

    /// Continues with another connection to the same storage, for example one that may write.
    public mutating func use(_ store: any ObjectStore) {
        objects = ArchiveObjects(store: store, envelope: objects.envelope, runtime: objects.runtime)
    }

    /// Takes the newest intact checkpoint and the changes that follow it without a break.
    private mutating func salvage(after problem: String) throws(ArchiveError) {
        let objects = objects
        let copy = try unlessDamaged { () throws(ArchiveError) in
            try Manifest(
                decoding: objects.read(ArchiveFolder.checkpointCopy),
                of: ArchiveFolder.checkpointCopy)
        }
        let known =
            try [objects.head(), copy?.link.number ?? 0] + objects.list(.manifests).map(\.number)
        var chain: [Manifest] = []
        for number in Set(known).sorted(by: >) {
            let found = try unlessDamaged { () throws(ArchiveError) in try objects.manifest(number)
            }
            guard let manifest = found ?? (copy?.link.number == number ? copy : nil) else {
                continue
            }
            if chain.last?.previous != manifest.link.nonce { chain = [] }
            chain.append(manifest)
            guard manifest.link.checkpoint == number else { continue }
            for manifest in chain.reversed() { try apply(manifest) }
            break
        }
        let last = known.max() ?? 0
        if link.number < last { manifestLoss = problem }
        link.number = last
        isSalvaged = true
    }

    /// Reads newer manifests, and returns whether there were any. An error changes nothing.
    @discardableResult
    public mutating func refresh() throws(ArchiveError) -> Bool {
        let known = link.number
        try advance(toAtLeast: known)
        return link.number > known
    }

    private mutating func advance(toAtLeast known: UInt64) throws(ArchiveError) {
        let number = try objects.list(.manifests, from: known).last?.number ?? 0
        guard number >= known || isSalvaged else {
            throw .damaged("\(ArchiveFolder.manifests.name(known)) is missing")
        }
        guard number > link.number else { return }
        let newest = try objects.manifest(number)
        var next = self
        for older in max(link.number + 1, newest.link.checkpoint)..<number {
            try next.apply(objects.manifest(older))
        }
        try next.apply(newest)
        self = next
    }

    private mutating func apply(_ manifest: Manifest) throws(ArchiveError) {
        switch manifest.contents {
        case .checkpoint(let whole): (catalog, isSalvaged, manifestLoss) = (whole, false, nil)
        case .change(let change):
            guard manifest.previous == link.nonce else {
                let name = ArchiveFolder.manifests.name(manifest.link.number)
                throw .damaged("\(name) does not follow the manifest before it")
            }
            try catalog.apply(change)
        }
        link = manifest.link
    }

    /// Reads and verifies a chunk.
    public func chunk(_ summary: ChunkSummary) throws(ArchiveError) -> Chunk {
        let chunk = try Chunk(decoding: read(summary.name), of: summary.name)
        guard chunk.summary(name: summary.name, level: summary.level) == summary else {
            throw .damaged("\(summary.name) differs from what the manifest says")
        }
        return chunk
    }

    /// Reads and verifies a part of a base.
    public func part(_ name: String) throws(ArchiveError) -> [UInt8] { try read(name) }

    /// A reader that outlasts the grace period misses objects although the archive is intact.
    private func read(_ name: String) throws(ArchiveError) -> [UInt8] {
        if let contents = try objects.find(name) { return contents }
        var present = self
        _ = try unlessDamaged { () throws(ArchiveError) in try present.refresh() }
        guard present.catalog.objects.contains(name) else {
            throw .storage("\(name) has expired while the archive was read; try again")
        }
        throw .damaged("\(name) is missing")
    }

    /// Ends the archive at its latest cut, unless another standby has done so. The store must be writable.
    ///
    /// - Returns: the promotion that won, which is the caller's if it has this `record`.
    public mutating func promote(record: [UInt8]) throws(ArchiveError) -> Promotion {
        try storage { try objects.store.probeConditionalCreate() }
        for _ in 0..<Self.racesMax {
            try refresh()
            if let promotion = catalog.promotion { return promotion }
            let last = try point(named: "latest")
            let promotion = Promotion(timeline: last.timeline.id, cut: last.cut, record: record)
            do { try commit(.promote(promotion)) } catch {
                guard error == .superseded else { throw error }
            }
        }
        throw .superseded
    }

    /// Writes the next manifest. Unless the error is `refused`, a failed one may count all the same.
    mutating func commit(_ change: CatalogChange) throws(ArchiveError) {
        let next = try catalog.applying(change)
        if case .expire = change {
            next.checkInvariants()
            invariant(next.latest?.cut == catalog.latest?.cut, "the latest cut has expired")
        }
        try commit(next, by: isSalvaged ? nil : change)
    }

    /// Writes the manifest for the catalog `next`. If no change that leads to it is given, the manifest is a
    /// checkpoint.
    mutating func commit(_ next: Catalog, by change: CatalogChange?) throws(ArchiveError) {
        invariant(catalog.promotion == nil, "a manifest follows a promotion")
        let manifest = Manifest(
            after: link, change, catalog: next, nonce: max(1, objects.runtime.random()))
        if manifest.link.checkpoint == manifest.link.number { next.checkInvariants() }
        try objects.retrying { () throws(ArchiveError) in try objects.publish(manifest) }
        (catalog, link, isSalvaged, manifestLoss) = (next, manifest.link, false, nil)
    }
}
