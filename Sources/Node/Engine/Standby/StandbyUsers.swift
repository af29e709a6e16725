public import Access
internal import Bytes

/// A standby's users, and which of them came from the primary.
///
/// If the primary requires authentication, its users replace all others. If it does not, it must neither open the standby nor lock out
/// its operator. So the users that were defined or changed on the standby stay as they are.
@_spi(Admin) public struct StandbyUsers {
    private static let fingerprintBytes = 4

    public private(set) var table: UserTable
    /// The fingerprints of the users as they were last adopted, one after the other. This is stored in the cluster's settings.
    public private(set) var adopted: [UInt8]

    public mutating func adopt(_ primary: UserTable) throws(AccessError) {
        let own = primary.anonymous == nil ? [] : ownUsers
        var offered = primary
        if let kept = own.first(where: { $0.name == User.defaultName }),
            kept.rules.words != primary.anonymous?.rules.words
        {
            // Anyone could log in as these, and so bypass the standby's default user.
            for user in primary.all where user.rules.needsNoPassword && user.name != kept.name {
                try offered.set(user.name, [Array("off".utf8)])
            }
        }
        adopted = offered.all.flatMap(Self.fingerprint)
        table = offered
        for user in own {
            _ = table.remove(user.name)
            try table.set(user.name, user.rules.words)
        }
    }

    /// The users that were defined or changed on the standby.
    var ownUsers: [User] {
        let foreign = Set(
            stride(from: 0, to: adopted.count, by: Self.fingerprintBytes).map {
                Array(adopted[$0...].prefix(Self.fingerprintBytes))
            } + UserTable.initial.all.map(Self.fingerprint))
        return table.all.filter { !foreign.contains(Self.fingerprint(of: $0)) }
    }

    private static func fingerprint(of user: User) -> [UInt8] {
        let line = user.encoded
        let hash = SipHash(key0: 0, key1: 0).hash(line.span)
        return (0..<fingerprintBytes).map { UInt8(truncatingIfNeeded: hash >> (8 * $0)) }
    }
}
