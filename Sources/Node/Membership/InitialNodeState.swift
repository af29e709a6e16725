internal import Bytes
internal import Cluster
public import NodeCore
internal import PeerProtocol
internal import Raft
public import Settings

/// A node's initial state, read from its WAL records and validated against the configuration before anything starts.
public struct InitialNodeState {
    public let history: NodeHistory
    let members: [Roster.Member]
    let me: Roster.Member
    let map: ClusterMap?

    public init(
        _ configuration: Configuration, versions: ClosedRange<UInt32>, _ records: [[UInt8]]
    ) throws(StartError) {
        history = try NodeHistory(records)
        if let name = history.name, name != configuration.nodeName {
            throw .foreignDirectory(node: name, configured: configuration.nodeName)
        }
        if let store = history.storeID,
            ClusterMap.isWitness(storeID: store.raw) != configuration.witness
        {
            throw .otherRole(isWitness: !configuration.witness)
        }
        if let bits = history.floatBits, bits != Hello.floatBits { throw .otherProcessor }
        guard let bytes = history.map else {
            map = nil
            guard !configuration.join else {
                guard history.admitted == nil else { throw .foundingInProgress }
                members = []
                me = Roster.Member(
                    id: NodeID(0), name: configuration.nodeName,
                    host: configuration.bind[0].address, port: configuration.peerPort)
                return
            }
            members = Self.founders(configuration)
            guard let me = members.first(where: { $0.name == configuration.nodeName }) else {
                throw .members("\(configuration.nodeName) is not in it")
            }
            self.me = me
            return
        }
        guard bytes.first ?? 0 >= ClusterMap.formatVersion else {
            throw .unreadable("an older build made it, in a format that this one does not read")
        }
        let map: ClusterMap
        do throws(DecodeError) {
            map = try ClusterMap(decoding: bytes.span)
        } catch {
            throw .unreadable("the cluster map is damaged: \(error)")
        }
        self.map = map
        let stored = StoredVersions.range(speaking: versions)
        guard stored.contains(map.clusterVersion) else {
            throw .version(cluster: map.clusterVersion, spoken: stored)
        }
        guard map.members.count == 1 || !configuration.foundsAlone else {
            throw .wouldFoundAnother(members: map.members.count)
        }
        // Once nodes have joined or left, only the map says who the members are.
        if map.epoch == 0, !configuration.join {
            let founders = Self.founders(configuration)
            // After 'skein recover' a lone node has an id that differs from its position in the list.
            let isAlone = founders.count == 1 && map.members.count == 1
            for member in founders
            where map.member(named: member.name)?.id
                != (isAlone ? map.members[0].id : member.id.raw)
            {
                throw .members("\(member.name) is not member \(member.id.raw) of the cluster")
            }
            guard map.members.count == founders.count else {
                throw .members("the cluster has \(map.members.count) members")
            }
        }
        members = Roster.members(of: map, configuration)
        guard let own = history.storeID.flatMap({ map.member(storeID: $0.raw) }),
            let me = members.first(where: { $0.id.raw == own.id })
        else { throw .unreadable("this directory's store id is not in the cluster map") }
        self.me = me
    }

    private static func founders(_ configuration: Configuration) -> [Roster.Member] {
        configuration.members.enumerated().map {
            Roster.Member(
                id: NodeID(UInt16($0.offset + 1)), name: $0.element.name, host: $0.element.host,
                port: $0.element.port)
        }
    }
}
