internal import ArchiveFormat
internal import ObjectStorage

/// Rewraps the archive's key whenever the operator's key file changes, so that the file always opens the archive.
struct KeyRotation: ArchiverTask {
    private let writer: ArchiveWriter
    private let readKeys: () throws -> [[UInt8]]
    private var applied: [[UInt8]] = []

    init(_ writer: ArchiveWriter, readKeys: @escaping () throws -> [[UInt8]]) {
        self.writer = writer
        self.readKeys = readKeys
    }

    mutating func step(now: Int64) throws -> Bool {
        let keys = try readKeys()
        guard keys != applied, !keys.isEmpty else { return false }
        let objects = try writer.current.archive.objects
        guard let identity = try ArchiveReader.identity(in: objects.store) else { return false }
        // A file that has none of the known keys is more likely a mistake than a rotation, and is refused.
        let envelope = try identity.envelope(keys: keys)
        guard envelope == objects.envelope else { throw ArchiveError.superseded }
        if let next = identity.rewrapping(envelope, with: keys, seed: freshSeed()) {
            try objects.store.put(ArchiveFolder.identity, next.encoded)
        }
        applied = keys
        return false
    }
}
