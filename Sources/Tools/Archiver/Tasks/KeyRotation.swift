internal import ArchiveFormat
internal import DataFiles
internal import ObjectStorage

/// Maintains the identity and its copy, so that the nodes' key files always open the archive.
///
/// It adds the keys of its own node's file at once. It removes other keys only when every node has confirmed that it does not
/// use them, and reports nodes whose key it does not know.
struct KeyRotation: ArchiverTask {
    /// Between checks while the key file does not change.
    private static let intervalMilliseconds: Int64 = 5000

    private let writer: ArchiveWriter
    private let cluster: any ArchivedCluster
    private let readKeys: () throws -> [[UInt8]]
    private var last: (keys: [[UInt8]], identity: ArchiveIdentity)?
    private var checkAt: Int64 = 0

    init(
        _ writer: ArchiveWriter, _ cluster: any ArchivedCluster,
        readKeys: @escaping () throws -> [[UInt8]]
    ) {
        self.writer = writer
        self.cluster = cluster
        self.readKeys = readKeys
    }

    mutating func step(now: Int64) throws -> Bool {
        let keys = try readKeys()
        guard keys != last?.keys || now >= checkAt else { return false }
        checkAt = now
        let archive = try writer.current.archive
        let (objects, names) = (
            archive.objects, [ArchiveFolder.identityCopy, ArchiveFolder.identity]
        )
        let stored = try names.map {
            try objects.store.get($0).flatMap { try? ArchiveIdentity(decoding: $0) }
        }
        let intact = stored.reversed().compactMap { $0 }
        guard try intact.first?.isSameArchive(as: archive.identity) ?? hasManifests(archive) else {
            // The archive was deleted or replaced. The attempt to open it again reports that.
            writer.close()
            return false
        }
        let known = intact + [last?.identity ?? archive.identity]
        // A file that has none of the known keys is more likely a mistake than a rotation.
        guard
            let current = known.first(where: { (try? $0.envelope(keys: keys)) == objects.envelope })
        else {
            throw ArchiveError.refused(
                "the archive is encrypted with a key that this node's key file does not have")
        }
        let nodes = keys.isEmpty ? [:] : try cluster.keyFingerprints()
        let own = keys.map(KeyFile.fingerprint)
        let unconfirmed = nodes.filter { !own.contains($0.value?.first ?? "") }
        let next =
            current.rewrapping(
                objects.envelope, with: keys, dropsOthers: unconfirmed.isEmpty, seed: freshSeed())
            ?? current
        for (name, found) in zip(names, stored) where found != next {
            try objects.store.put(name, next.encoded)
        }
        last = (keys, next)

        let others = unconfirmed.filter { $0.value != nil }.keys.sorted().joined(separator: ", ")
        guard others.isEmpty else {
            throw ArchiveError.refused(
                "the key that is in use on \(others) is not in the key file of the archiver's node, and may not open the archive. Give all nodes one file with all these keys"
            )
        }
        checkAt = now + Self.intervalMilliseconds
        return false
    }

    private func hasManifests(_ archive: ArchiveReader) throws -> Bool {
        for (_, number) in try archive.objects.list(.manifests).reversed()
        where try unlessDamaged({ () throws(ArchiveError) in try archive.objects.manifest(number) })
            != nil
        {
            return true
        }
        return false
    }
}
