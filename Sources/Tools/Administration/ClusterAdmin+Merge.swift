extension ClusterAdmin {
    /// Replaces two groups with adjacent slots by a new one. The change is complete when that serves.
    ///
    /// If one of them is still busy with an earlier merge, split or move, the request is repeated while the change is followed.
    public func merge(_ group: Int, with other: Int) async throws -> ClusterChange {
        guard group != 0, other != 0 else {
            throw AdminError(.invalid, "the system group has no slots")
        }
        guard group != other else {
            throw AdminError(.invalid, "a group cannot be merged with itself")
        }
        let lines = try await groupLines()
        let pair = try [group, other].map { number in
            guard let line = lines.first(where: { $0.integer("number") == number }) else {
                throw AdminError(.notFound, "there is no group \(number)")
            }
            return line
        }.sorted { $0.integer("first-slot") < $1.integer("first-slot") }
        let areAdjacent = pair[0].integer("last-slot") == pair[1].integer("first-slot") - 1
        let mayWait = areAdjacent && pair.contains { $0["state"] != "settled" }
        let request = ["SKEIN.MERGE", "\(group)", "\(other)"]
        do { _ = try await link.call(request) } catch let error as AdminError {
            guard mayWait, error.kind == .refused else { throw error }
        }
        return ClusterChange(title: "merge groups \(group) and \(other)") {
            try await progress(ofMerging: pair, by: request)
        }
    }

    /// - Parameter pair: the lines of SKEIN.GROUPS for the lower and the upper group, from before the request.
    private func progress(ofMerging pair: [ReplyFields], by request: [String]) async throws
        -> ClusterChange.Progress
    {
        let boundary = pair[1].integer("first-slot")
        let owners = try await groupLines().filter {
            $0.integer("first-slot") <= boundary && $0.integer("last-slot") >= boundary - 1
        }
        if owners.count == 1, let new = owners.first {
            guard new["state"] != "new", new.integer("leader") > 0 else {
                return .init(2, of: 3, "group \(new["number"]) is electing a leader")
            }
            let slots = "\(new["first-slot"]) to \(new["last-slot"])"
            return .init(result: "group \(new["number"]) has the slots \(slots)")
        }
        guard owners.map({ $0["number"] }) == pair.map({ $0["number"] }) else {
            throw AdminError(.refused, "another merge or split changed the groups first")
        }
        // A repair or a failover may have cancelled it. It is not repeated needlessly, since each request is an event.
        if owners.allSatisfy({ $0["state"] == "settled" }) {
            do { _ = try await link.call(request) } catch let error as AdminError {
                guard error.kind == .refused else { throw error }
                return .init(0, of: 3, error.description)
            }
        }
        return owners[0]["nodes"] == owners[1]["nodes"]
            ? .init(1, of: 3, "the groups are waiting for their replicas and transactions")
            : .init(0, of: 3, "the groups are moving to the same nodes")
    }
}
