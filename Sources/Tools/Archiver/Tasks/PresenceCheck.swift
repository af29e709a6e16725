internal import ArchiveFormat

/// Notices that the archive has been deleted or replaced. An idle cluster adds nothing, and would call it up to date.
struct PresenceCheck: ArchiverTask {
    let writer: ArchiveWriter

    func step(now: Int64) throws -> Bool {
        let archive = try writer.current.archive
        let found = try ArchiveReader.identity(in: archive.objects.store)
        // The attempt to open it again reports what is wrong.
        if found?.cluster != archive.identity.cluster { writer.close() }
        return false
    }
}
