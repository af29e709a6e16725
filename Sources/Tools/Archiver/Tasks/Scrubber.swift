internal import ArchiveFormat
internal import ObjectStorage

/// Looks for damage between verifications, repairs the chain of manifests, and maintains the `DamageList`.
///
/// Each round opens the archive as a restore would, looks for missing objects, and reads some others. A small archive is read
/// completely in every round. Of a large one, only the scheduled verification reads everything that the latest cut needs.
struct Scrubber: ArchiverTask {
    /// Reads the objects of a list in turn, at a limited rate, since storage providers charge for it.
    private struct Cursor {
        private static let bytesPerRound = 1 << 20
        /// What a request counts for at least.
        private static let requestBytes = 16 << 10

        private var queue: [String] = []
        private var credit = 0

        /// - Parameter read: returns the object's size.
        mutating func advance(through names: [String], read: (String) throws -> Int) rethrows {
            let present = Set(names)
            queue.removeAll { !present.contains($0) }
            if queue.isEmpty { queue = names }
            credit = min(credit, 0) + Self.bytesPerRound
            while credit > 0, let name = queue.last {
                credit -= max(Self.requestBytes, try read(name))
                queue.removeLast()
            }
        }
    }

    static let roundMilliseconds: Int64 = 10_000
    /// A listing takes one request for this many objects, and each request delays the next listing by a round.
    private static let objectsPerRequest = 1000

    private let writer: ArchiveWriter
    private let readKeys: () throws -> [[UInt8]]
    private var latest = Cursor()
    private var older = Cursor()
    private var stored: DamageList?
    private var roundAt: Int64 = 0
    private var listingAt: Int64 = 0

    init(_ writer: ArchiveWriter, readKeys: @escaping () throws -> [[UInt8]]) {
        self.writer = writer
        self.readKeys = readKeys
    }

    mutating func step(now: Int64) throws -> Bool {
        if now >= roundAt {
            try checkManifests()
            try checkObjects(now: now)
            stored =
                try isDamaged(ArchiveFolder.damage) ? nil : writer.current.archive.knownDamage()
            roundAt = now + Self.roundMilliseconds
        }
        writer.note { state in
            guard !state.damage.found.isEmpty else { return }
            for name in Set(state.damage.objects).subtracting(state.archive.catalog.objects) {
                state.damage.found[name] = nil
            }
        }
        let state = try writer.current
        if state.damage != stored {
            try state.archive.objects.write(state.damage.encoded, as: ArchiveFolder.damage)
            stored = state.damage
        }
        return false
    }

    /// For an object that may be missing.
    private func isDamaged(_ name: String) throws -> Bool {
        let objects = try writer.current.archive.objects
        return try unlessDamaged { () throws(ArchiveError) in try objects.find(name) ?? [] } == nil
    }

    /// The writer has the whole catalog, so a checkpoint replaces whatever manifests are lost.
    private func checkManifests() throws {
        let (archive, keys) = (try writer.current.archive, try readKeys())
        // Without its identity the archive may have been deleted on purpose. `KeyRotation` decides that.
        guard
            try ArchiveReader.identity(in: archive.objects.store)?.isSameArchive(
                as: archive.identity) == true
        else { return }
        let found = try unlessDamaged { () throws(ArchiveError) in try archive.reopened(keys: keys)
        }
        guard let found, found.link.number >= archive.link.number, try archive.objects.head() > 0,
            try !isDamaged(ArchiveFolder.checkpointCopy)
        else { return try writer.commitCheckpoint() }
        // An idle writer would never learn that it has been fenced.
        if try found.link.number > writer.current.archive.link.number { writer.close() }
    }

    private mutating func checkObjects(now: Int64) throws {
        let (writer, archive) = (writer, try writer.current.archive)
        let (all, needed) = (archive.catalog.objects, archive.catalog.latestObjects)
        func read(_ name: String) throws -> Int {
            guard
                let contents = try unlessDamaged({ () throws(ArchiveError) in
                    try archive.objects.read(name)
                })
            else {
                writer.note(damaged: name)
                return 0
            }
            // Somebody may have brought it back.
            writer.note { $0.damage.found[name] = nil }
            return contents.count
        }
        if now >= listingAt {
            let listed = try (archive.objects.list(.chunks) + archive.objects.list(.bases)).map(
                \.name)
            for name in Set(all).subtracting(listed) { writer.note(damaged: name) }
            listingAt = now + Int64(listed.count / Self.objectsPerRequest) * Self.roundMilliseconds
        }
        try latest.advance(through: needed, read: read)
        try older.advance(through: Set(all).subtracting(needed).sorted(), read: read)
    }
}
