public import ArchiveFormat
public import ObjectStorage

/// An archive as of one manifest. Its calls block; copies can be used on other threads.
///
/// Objects that a later manifest drops stay readable for the `GarbageCollector`'s grace period.
public struct ArchiveReader: Sendable {
    /// How often a manifest may lose the race for its number before giving up.
    static let racesMax = 32

    public let identity: ArchiveIdentity
    public private(set) var catalog = Catalog()
    let objects: ArchiveObjects
    private(set) var link = Manifest.Link()

    /// Opens an archive in a way that cannot change it.
    public init(url: String, keys: [[UInt8]]) throws(ArchiveError) {
        let store = try storage { try ObjectStores.open(url, readOnly: true) }
        try self.init(store, keys: keys)
    }

    /// Reads the newest catalog.
    ///
    /// - Parameter keys: the operator's; ignored unless the archive is encrypted.
    public init(_ store: any ObjectStore, keys: [[UInt8]]) throws(ArchiveError) {
        guard let identity = try Self.identity(in: store) else {
            throw .refused("there is no archive at \(store.url)")
        }
        self.identity = identity
        objects = ArchiveObjects(store: store, envelope: try identity.envelope(keys: keys))
        try advance(toAtLeast: objects.head())
    }

    /// Nil if the storage holds no archive.
    static func identity(in store: any ObjectStore) throws(ArchiveError) -> ArchiveIdentity? {
        if let object = try storage({ try store.get(ArchiveFolder.identity) }) {
            return try ArchiveIdentity(decoding: object)
        }
        guard try storage({ try store.list(ArchiveFolder.manifests.rawValue) }).isEmpty else {
            throw .damaged("\(ArchiveFolder.identity) is missing")
        }
        return nil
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
        guard number >= known else {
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
        case .checkpoint(let whole): catalog = whole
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

    /// A reader that outlasts the grace period misses objects although the archive is whole.
    private func read(_ name: String) throws(ArchiveError) -> [UInt8] {
        if let contents = try objects.find(name) { return contents }
        var present = self
        try present.refresh()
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
        let manifest = Manifest(after: link, change, catalog: next, nonce: .random(in: 1 ... .max))
        try retrying { () throws(ArchiveError) in try objects.publish(manifest) }
        catalog = next
        link = manifest.link
    }
}
