internal import ArchiveFormat
internal import ObjectStorage

/// Deletes the objects that no manifest will name again: invariants A3 and A4 in `Manifest.swift`.
///
/// The grace period is only for readers that still use an older manifest. It restarts with each writer.
struct GarbageCollector {
    /// A reader needs manifests only while it opens the archive.
    private static let manifestGraceMilliseconds: Int64 = 60_000

    var graceMilliseconds: Int64
    /// When each object was first seen as garbage.
    private var garbage: [String: Int64] = [:]

    init(graceMilliseconds: Int64) { self.graceMilliseconds = graceMilliseconds }

    /// - Parameter now: milliseconds of a monotonic clock.
    mutating func collect(_ writer: ArchiveWriter, now: Int64) throws {
        let objects = try writer.current.archive.objects
        let listed = try objects.list(.chunks) + objects.list(.bases)
        let manifests = try objects.list(.manifests)
        // Taken after the lists, so it knows every upload that they have.
        let state = try writer.current
        let link = state.archive.link
        // The storage may have been replaced, or reset to an earlier state.
        guard try objects.manifest(link.number).link == link else { throw ArchiveError.superseded }
        let needed = state.uploads.union(state.archive.catalog.objects)
        let lost = state.damage.lastLostManifest
        let unneeded = listed.filter {
            $0.number > lost && $0.number <= writer.claim && !needed.contains($0.name)
        }
        let replaced = manifests.filter { $0.number > lost && $0.number < link.checkpoint }
        let known = garbage
        garbage = [:]
        for (name, _) in unneeded + replaced { garbage[name] = known[name] ?? now }
        let manifestGrace = min(graceMilliseconds, Self.manifestGraceMilliseconds)
        for (names, grace) in [(unneeded, graceMilliseconds), (replaced, manifestGrace)] {
            for (name, _) in names where now - (garbage[name] ?? now) >= grace {
                try objects.store.delete(name)
            }
        }
    }
}
