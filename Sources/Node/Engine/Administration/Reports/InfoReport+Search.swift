internal import Clients
internal import Groups
internal import NodeCore
internal import Replication

/// INFO search: the secondary indexes of this node's replicas, and its clients' cursors.
extension InfoReport {
    /// The number of indexes, their memory in bytes, and the number of replicas that are building one.
    static func indexes(_ engine: borrowing Engine) -> (count: Int, bytes: Int, building: Int) {
        var (indexes, bytes, building) = (0, 0, 0)
        for group in engine.groups.replicas.ids {
            indexes = max(indexes, engine.groups.replicas[group].indexCount)
            bytes += engine.groups.replicas[group].indexBytes
            if engine.groups.replicas[group].isBuildingIndexes { building += 1 }
        }
        return (indexes, bytes, building)
    }

    static func search(_ engine: borrowing Engine) -> [String] {
        let (count, bytes, building) = indexes(engine)
        let cursors = engine.clients.searchCursors
        return [
            "search_number_of_indexes:\(count)", "search_used_memory_indexes:\(bytes)",
            "search_building_replicas:\(building)", "search_cursors:\(cursors.count)",
            "search_used_memory_cursors:\(cursors.bytes)",
        ]
    }
}
