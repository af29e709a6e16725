internal import Access
internal import Cluster
@_spi(Admin) internal import Engine
internal import Membership
internal import NodeCore
internal import PeerProtocol
internal import Planning
internal import Raft
internal import Settings

extension StatusReport {
    /// This node's recent commands, and why some nodes may hold no keys.
    static func trafficLine(_ map: ClusterMap, _ engine: borrowing Engine, for user: [UInt8])
        -> Line
    {
        let mean = engine.membership.traffic.mean(of: engine.membership.id.raw)
        let ranges = engine.context.cluster.ranges
        let isPending = map.keyGroups.contains {
            $0.placement.isMoving || $0.parent != nil || map.isSplitting($0.id)
                || (ranges?.isToChange($0) ?? engine.context.configuration.autoSplit)
                || engine.context.cluster.loads[$0.id] == nil
        }
        let restraint = isPending ? nil : ranges?.restraint
        let otherwise = isPending ? "pending" : ranges == nil ? "auto-split-off" : "indivisible"
        return Line(
            texts: [
                ("kind", "traffic"), ("keys", engine.showsKeys(to: user) ? mean.keys : ""),
                ("restraint", restraint?.reason.rawValue ?? otherwise),
            ],
            numbers: [
                ("commands", mean.commands), ("cross-group", mean.crossGroup),
                ("busy-percent", mean.busyPercent), ("until-bytes", restraint?.untilBytes ?? 0),
            ])
    }
}

extension Engine {
    /// Stands for example keys in a sentence.
    static let hiddenKeys = "(hidden)"

    /// Whether reports may name example keys to a user. The names are shortened, so they cannot be checked against key patterns.
    func showsKeys(to user: [UInt8]) -> Bool {
        let reader = User(builtIn: "reader", commands: [], rules: ["~*"])
        return context.access.users[user]?.mayReadAllKeys(of: reader) == true
    }
}
