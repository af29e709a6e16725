public import ArchiveFormat
internal import Bytes
internal import ObjectStorage

/// Frees space in storage that may be full, so each function deletes before it writes. The store must be writable.
extension ArchiveReader {
    /// Deletes what an intact archive can do without, which is enough for a few manifests.
    func releaseSpareObjects() throws {
        let lost = try knownDamage().lastLostManifest
        for (name, number) in try objects.list(.manifests)
        where number > lost && number < link.checkpoint {
            try objects.store.delete(name)
        }
        try objects.store.delete(ArchiveFolder.checkpointCopy)
    }

    /// Deletes all history beyond `retention` at once, and all garbage: `skein archive prune`. A running archiver is fenced, and
    /// claims the archive again by itself.
    ///
    /// If this is interrupted, the catalog still offers the deleted history until it is repeated.
    public func prune(to retention: Retention) throws {
        let expiry = retention.expiry(in: catalog)
        let kept = try catalog.applying(expiry ?? .claim)
        kept.checkInvariants()
        let expired = Set(catalog.objects).subtracting(kept.objects)
        invariant(
            expired.isDisjoint(with: catalog.latestObjects),
            "the latest cut needs an expired object")
        for name in expired.sorted() { try objects.store.delete(name) }
        try releaseSpareObjects()

        var present = self
        try present.refresh()
        let writer = try ArchiveWriter(claiming: present)
        // The archiver may have expired the same history meanwhile.
        if let expiry, (try? writer.catalog.applying(expiry)) != nil { try writer.commit(expiry) }
        try objects.write(
            RetentionRecord(inForce: retention.limits).encoded, as: ArchiveFolder.retention)
        try writer.commitCheckpoint()
        writer.note {
            $0.damage.expireLostManifests(at: catalog.latest?.cut.time ?? 0, by: retention)
        }
        var collector = GarbageCollector(graceMilliseconds: 0)
        try collector.collect(writer, now: 0)
    }
}
