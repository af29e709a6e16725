import Administration
import Bytes
import Glibc
internal import Migration
import Tenants
internal import ToolSupport

/// Makes a standby's etcd tenants equal to replayed ones. Each is an import (`TenantImport`) that ends with the promotion.
final class StandbyTenants {
    /// What the standby has of one tenant.
    private struct Progress {
        let target: TenantImport
        var revision: Int64
        /// If the original is another standby's copy: its `copyID`, and the last version that was taken from it.
        let copyID: Int64?
        var lastCopied: Version?
        /// Granted seconds by id; 0 for a lease that only a key has named.
        var leases: [Int: Int] = [:]
        /// An import keeps a tombstone of each deleted key.
        var tombstones = 0
        /// The primary's quota and retention; empty until the copy is marked as complete.
        var settings: [Int] = []
    }

    /// With more tombstones than this and than keys, a tenant gets a full resync.
    private static let tombstonesMin = 100_000

    /// Whether the standby's cluster version has `Tenant.completeCopy`.
    var marksCopies = false
    private let cluster: ImportTarget
    /// By name, which is ASCII. A tenant without an entry gets a full resync.
    private var progress: [String: Progress] = [:]
    /// The tenants that the standby may have; nil until it was asked.
    private var names: Set<String>?

    init(_ cluster: ImportTarget) { self.cluster = cluster }

    func write(_ tenants: [Tenant]) throws {
        let wanted = Set(tenants.map(\.title))
        for name in try (names ?? storedNames()).subtracting(wanted) { try drop(name) }
        names = wanted
        for tenant in tenants {
            var known = progress.removeValue(forKey: tenant.title)
            if let old = known,
                old.copyID != tenant.copyID || old.revision + 1 < tenant.oldestEvent
                    || old.tombstones > max(Self.tombstonesMin, tenant.keyCount)
            {
                known = nil
            }
            var next = try known ?? writeKeys(of: tenant)
            try writeChanges(of: tenant, &next)
            try writeLeases(of: tenant, &next)
            let settings = [tenant.quota, Int(tenant.retentionSeconds)]
            if marksCopies, next.settings != settings {
                try next.target.step(words("COMPLETE"))
                try configure(tenant, quota: tenant.quota)
                next.settings = settings
            }
            progress[tenant.title] = next
        }
    }

    /// Puts the tenants into service after `write`. As in a restore, their revisions pass all that clients may have seen.
    func open(_ tenants: [Tenant]) throws {
        for tenant in tenants {
            guard let target = progress.removeValue(forKey: tenant.title)?.target else { continue }
            try configure(tenant, quota: tenant.quota)
            try target.end(
                at: Int(tenant.revisionAfterRestore(unixMilliseconds: now(CLOCK_REALTIME))))
        }
    }

    /// Keeps clients away from these, whose contents the primary had only in part. Otherwise they would read as empty.
    func close(_ tenants: [Tenant]) throws {
        for tenant in tenants { try TenantImport(of: tenant.title, into: cluster).begin() }
    }

    /// Leaves only the raised revisions of these, so that a tenant that is created again repeats none.
    func remember(deleted tenants: [Tenant]) throws {
        for tenant in tenants {
            try drop(tenant.title)
            let target = TenantImport(of: tenant.title, into: cluster)
            try target.begin()
            try target.end(
                at: Int(tenant.revisionAfterRestore(unixMilliseconds: now(CLOCK_REALTIME))))
            try drop(tenant.title)
        }
    }

    private func storedNames() throws -> Set<String> {
        let reply = try NodeReply(try cluster.perform([words("SKEIN.ETCD", "LIST")])[0])
        return Set(reply.elements.map(\.string))
    }

    private func drop(_ name: String) throws {
        progress[name] = nil
        let revision = try TenantImport(of: name, into: cluster).status().revision
        try cluster.perform([words("SKEIN.ETCD", "DROP", name, "\(revision)")])
    }

    private func configure(_ tenant: Tenant, quota: Int) throws {
        try cluster.perform([
            words(
                "SKEIN.ETCD", "CONFIGURE", tenant.title, "QUOTA", "\(quota)", "RETENTION",
                "\(tenant.retentionSeconds)")
        ])
    }

    private func writeKeys(of tenant: Tenant) throws -> Progress {
        // An interrupted promotion may have opened it.
        try drop(tenant.title)
        var progress = Progress(
            target: TenantImport(of: tenant.title, into: cluster), revision: tenant.revision,
            copyID: tenant.copyID)
        try progress.target.begin()
        // The primary has enforced the quota, and tombstones must not count.
        try configure(tenant, quota: 1 << 50)
        // `writeChanges` takes all versions of a copy, so that its tombstones keep the revision, too.
        var next: [UInt8]? = tenant.copyID == nil ? KeyRange.all.start : nil
        while let start = next.take() {
            var read = TenantTransaction()
            read.success = [.read(TenantTransaction.Read(KeyRange(start: start, end: nil)))]
            for case .read(_, let page) in try tenant.read(read) {
                try write(page.versions, &progress)
                next = page.next
            }
        }
        return progress
    }

    private func writeChanges(of tenant: Tenant, _ progress: inout Progress) throws {
        while tenant.copyID != nil {
            let versions = tenant.copiedVersions(after: progress.lastCopied)
            guard let last = versions.last else { return }
            try write(versions, &progress)
            progress.lastCopied = last
        }
        var cursor = EventCursor(revision: progress.revision + 1, skip: 0)
        while cursor.revision <= tenant.revision {
            let slice = tenant.events(from: cursor, within: [.all], withPrevious: false)
            try write(slice.events.map { $0.version }, &progress)
            cursor = slice.next
        }
        progress.revision = tenant.revision
    }

    private func write(_ versions: [Version], _ progress: inout Progress) throws {
        let pairs = versions.map { version in
            EtcdPair(
                key: version.key, value: version.withValue { $0.copied },
                createRevision: Int(version.created), modRevision: Int(version.modified),
                version: Int(version.number), lease: Int(version.lease))
        }
        try progress.target.load(pairs)
        progress.tombstones += pairs.count { $0.version == 0 }
        for pair in pairs where pair.lease != 0 && progress.leases[pair.lease] == nil {
            progress.leases[pair.lease] = 0
        }
    }

    private func writeLeases(of tenant: Tenant, _ progress: inout Progress) throws {
        var wanted: [Int: Int] = [:]
        var last: Int64?
        repeat {
            let slice = tenant.leases(after: last)
            for lease in slice { wanted[Int(lease.id)] = Int(lease.seconds) }
            last = slice.last?.id
        } while last != nil
        try progress.target.setLeases(wanted, replacing: progress.leases)
        progress.leases = wanted
    }
}

extension Tenant {
    fileprivate var title: String { String(decoding: name, as: UTF8.self) }
}
