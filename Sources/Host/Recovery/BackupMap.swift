internal import Bytes
public import Cluster
internal import NodeCore
internal import Slots

/// The cluster map in a backup.
public struct BackupMap: Sendable {
    let map: ClusterMap

    public init(map: ClusterMap) { self.map = map }

    /// The cluster's id in hex digits.
    public var cluster: String {
        IntegerText.hexadecimal(map.clusterID.high) + IntegerText.hexadecimal(map.clusterID.low)
    }
    /// The cluster's protocol version. Only a program that supports it can restore the backup.
    public var clusterVersion: UInt32 { map.clusterVersion }
    /// The groups that hold keys or tenants, ascending.
    public var groups: [UInt32] { map.groups.map(\.id).sorted() }
    /// Whether the cluster was a standby that may have lacked any key.
    public var isLoadingStandby: Bool { map.settings.isLoadingStandby }
    /// Whether a split or a merge has made a group that may not have its keys yet.
    public var hasNewGroups: Bool { map.groups.contains { $0.parent != nil } }

    /// The slots of a group as text, such as `0-16383`; nil for the system group, which has none.
    public func slots(of group: UInt32) -> String? {
        map.group(group)?.slots.text
    }
}
