internal import Bytes
internal import RESP
internal import Tenants

/// The snapshots that are being downloaded from this node's replicas: `SKEIN.ETCD SNAPSHOT`.
///
/// Each is a copy of a tenant, which costs O(1) and keeps its versions alive. So a download needs no quorum, and no write,
/// compaction or deletion affects it. `TenantSnapshot` in `Migration` describes and reads the bytes.
struct TenantSnapshots {
    struct Name: Hashable {
        let tenant: [UInt8]
        /// Random, and chosen by the front end.
        let id: Int64
    }

    enum Piece {
        /// Empty at the end.
        case bytes([UInt8], revision: Int64)
        /// Values are being loaded from disk.
        case notReady
        /// The snapshot has expired, or the offset is not in the last piece or at its end.
        case unknown
    }

    /// A copy can keep a whole quota of compacted history in memory, so further snapshots are refused.
    private static let perTenantMax = 4, countMax = 64
    /// A snapshot that is not read for this long is dropped.
    private static let idleTimeout = Interval.seconds(60)

    private var downloads: [Name: Download] = [:]

    func contains(_ name: Name) -> Bool { downloads[name] != nil }

    /// Returns false if there are too many.
    mutating func begin(_ name: Name, of tenant: Tenant, now: Instant) -> Bool {
        guard downloads.count < Self.countMax,
            downloads.keys.count(where: { $0.tenant == name.tenant }) < Self.perTenantMax
        else { return false }
        downloads[name] = Download(tenant, now: now)
        return true
    }

    /// The last piece can be read again, because its reply may have been lost.
    func read(_ name: Name, at offset: Int, now: Instant) -> Piece {
        downloads[name]?.read(at: offset, now: now) ?? .unknown
    }

    mutating func end(_ name: Name) { downloads[name] = nil }

    mutating func expire(now: Instant) {
        guard !downloads.isEmpty else { return }
        downloads = downloads.filter { now - $0.value.readAt < Self.idleTimeout }
    }
}

private final class Download {
    /// Fits the reply to an inquiry.
    private static let pieceBytes = 512 << 10
    /// After so long, the loop loads the missing values itself.
    private static let loadTimeout = Interval.seconds(2)

    private(set) var readAt: Instant
    private let tenant: Tenant
    /// Encoded bytes that may still be asked for, and the offset of the first.
    private var pending = ReplyWriter()
    private var pendingOffset = 0
    private var encodedKeys = 0
    private var lastLease: Int64?
    private var isComplete = false
    private var loadingSince: Instant?

    init(_ tenant: Tenant, now: Instant) {
        self.tenant = tenant
        readAt = now
        beginRecord("SKEIN-ETCD-SNAPSHOT", arguments: 2)
        pending.bulk(decimal: 1)
        pending.bulk(decimal: tenant.revision)
    }

    func read(at offset: Int, now: Instant) -> TenantSnapshots.Piece {
        guard (pendingOffset...pendingOffset + pending.bytes.count).contains(offset) else {
            return .unknown
        }
        readAt = now
        pending.bytes.consume(offset - pendingOffset)
        pendingOffset = offset
        if pending.bytes.isEmpty, !isComplete {
            guard encodeSlice(now: now) else { return .notReady }
        }
        return .bytes(
            pending.bytes.readable.extracting(first: Self.pieceBytes).copied,
            revision: tenant.revision)
    }

    /// Appends the next record. Returns false if it must wait for values.
    private func encodeSlice(now: Instant) -> Bool {
        let versions = tenant.currentVersions(skipping: encodedKeys)
        guard !versions.isEmpty else {
            encodeLeases()
            return true
        }
        let since = loadingSince ?? now
        guard Self.requestValues(of: versions) || now - since > Self.loadTimeout else {
            loadingSince = since
            return false
        }
        loadingSince = nil
        beginRecord("LOAD", arguments: 6 * versions.count)
        for version in versions {
            let key = version.key
            pending.bulk(key.span)
            version.withValue(isUse: false) { pending.bulk($0) }
            for number in [version.created, version.modified, version.number, version.lease] {
                pending.bulk(decimal: number)
            }
        }
        encodedKeys += versions.count
        return true
    }

    /// Returns whether all are in memory.
    private static func requestValues(of versions: [Version]) -> Bool {
        versions.reduce(0) { $0 + $1.requestValue(inBackground: true) } == 0
    }

    private func encodeLeases() {
        let leases = tenant.leases(after: lastLease)
        isComplete = leases.isEmpty
        beginRecord(isComplete ? "END" : "LEASE", arguments: 2 * leases.count)
        for lease in leases {
            pending.bulk(decimal: lease.id)
            pending.bulk(decimal: lease.seconds)
            lastLease = lease.id
        }
    }

    private func beginRecord(_ name: StaticString, arguments: Int) {
        pending.array(1 + arguments)
        pending.bulk(name)
    }
}
