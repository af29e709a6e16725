/// Why a node cannot start with its directory and configuration.
public enum StartError: Error, Equatable, Sendable, CustomStringConvertible {
    /// The directory belongs to another node.
    case foreignDirectory(node: String, configured: String)
    /// The directory was made on another CPU architecture, which computes INCRBYFLOAT differently.
    case otherProcessor
    /// The `user` lines or `aclfile` are invalid.
    case users(String)
    /// The `witness` setting has changed since the directory was created. `isWitness` is the directory's role.
    case otherRole(isWitness: Bool)
    /// A record is unreadable: a newer program wrote it, or it is corrupt in a way that no checksum detected.
    case unreadable(String)
    /// The members in the directory differ from those in the configuration.
    case members(String)
    /// On an empty directory, this configuration would found a new cluster instead of rejoining the
    /// node's.
    case wouldFoundAnother(members: Int)
    /// The node took part in a bootstrap and has not seen it complete.
    case foundingInProgress
    /// The cluster has moved to a version that this program does not speak.
    case version(cluster: UInt32, spoken: ClosedRange<UInt32>)

    public var description: String {
        switch self {
        case .foreignDirectory(let node, let configured):
            "the data directory belongs to node \(node), but node-name is \(configured)"
        case .users(let reason): reason
        case .otherProcessor:
            "the data directory was made on a processor of another architecture, where INCRBYFLOAT gives other results: restore a backup on this machine instead"
        case .otherRole(let isWitness):
            "the data directory was made with 'witness \(isWitness ? "yes" : "no")': to change the node's role, remove it from its cluster and add it again with an empty directory"
        case .unreadable(let what):
            "the data directory cannot be used: \(what)"
        case .wouldFoundAnother(let members):
            "the node's cluster has \(members) members, but this configuration would found another one if the data directory were lost: add 'join yes', or the --join that it was started with"
        case .foundingInProgress:
            "the node's cluster has not finished bootstrapping: start it with 'join no' and the initial-cluster that it had"
        case .members(let what):
            "initial-cluster does not fit the data directory: \(what)"
        case .version(let cluster, let spoken):
            "the cluster uses version \(cluster), this program supports \(spoken.inWords); start a release that supports it"
        }
    }
}

extension ClosedRange<UInt32> {
    /// `version 6`, or `versions 6 to 7`.
    public var inWords: String {
        count == 1 ? "version \(lowerBound)" : "versions \(lowerBound) to \(upperBound)"
    }
}
