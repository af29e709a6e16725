/// Apply depends on these, so changing one needs a new cluster version.
public enum TenantLimits {
    /// Per group, deleted ones included. An election and an image visit all of them at once.
    static let tenantsMax = 1024
    /// Comparisons and operations of a transaction, nested ones included; also the items of any other command.
    public static let itemsMax = 4096
    public static let depthMax = 128
    public static let rangesMax = 1024
    /// Of a key with its value. Clients get etcd's 1.5 MiB, but an imported cluster may have allowed more.
    public static let pairBytesMax = 16 << 20
    /// Leaves enough for any number of writes and restores.
    public static let revisionMax: Int64 = 1 << 62

    /// The keys that a transaction may cover and a lease may hold. They change in one revision, and so in one turn of
    /// the loop, at a few microseconds each.
    static let keysMax = 1 << 18
    /// The bytes that a transaction may compare and return.
    static let bytesMax = 256 << 20
    /// The changes that it may walk to count keys at earlier revisions: as many as fit the default quota.
    static let changesMax = 1 << 23

    /// A read ends its slice after this many bytes or versions.
    static let sliceBytes = 1 << 20
    static let sliceVersions = 4096
    /// The versions and leases that one entry expires or reclaims, unless a single lease has more keys.
    static let stepsPerEntry = 500

    /// What a version and a lease take besides key and value: the object, heap blocks, and entries in the indexes.
    static let versionOverheadBytes = 256
    static let leaseBytes = 96
    static let defaultQuota = 2 << 30

    /// etcd's bounds of a TTL.
    public static let leaseSeconds: ClosedRange<Int64> = 2...9_000_000_000
    /// The least time for clients to renew their leases after an outage.
    static let graceMilliseconds: Int64 = 5000
    /// If the lease clock has stood still for this long, renewals may have timed out.
    static let outageMilliseconds: Int64 = 2000
}
