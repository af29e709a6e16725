internal import Bytes
internal import Cluster
internal import Membership
internal import NodeCore
internal import Settings

/// Empty storage does not prove that the cluster has no archive: a volume may be missing, or a bucket may have been emptied.
/// So the cluster's settings record that an archive was begun, and the archiver then refuses to begin another in its place.
extension Engine {
    /// Whether an archive of this cluster is known to have existed at `archive-url`.
    var hasBegunArchive: Bool {
        isArchiveRecorded || archive?.meter.progress.positions.isEmpty == false
    }

    /// Call this whenever the archiver reports that it has opened the archive.
    mutating func recordArchive() {
        guard context.cluster.clusterVersion >= Membership.archiveBegunSince, !isArchiveRecorded,
            hostsArchiver
        else { return }
        store(archiveRecord, as: Membership.archiveBegunKey)
    }

    /// What else changes when an operator sets `archive-url`: the next place may be empty, even if it was used before.
    @_spi(Admin) public func settings(forArchiveURL url: String) -> [String: [UInt8]] {
        guard url != context.configuration.archive.url, isArchiveRecorded else { return [:] }
        return [Membership.archiveBegunKey: []]
    }

    private var isArchiveRecorded: Bool {
        membership.map?.settings.values[Membership.archiveBegunKey] == archiveRecord
    }

    /// It names the cluster, because a restore or a recovery copies the settings into a cluster that needs its own archive.
    private var archiveRecord: [UInt8] {
        let id = membership.map.map { IntegerText.hexadecimal($0.clusterID.low) } ?? ""
        return Array("\(id) \(context.configuration.archive.url)".utf8)
    }
}
