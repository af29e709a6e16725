public import JSONCoding

/// The recent events of the nodes that replied.
public struct ClusterEvents: Sendable {
    /// Oldest first.
    public var events: [ClusterEvent]
    /// The nodes that did not reply. What only they have seen is absent.
    public let missing: [String]

    /// The report of the admin API.
    public var json: JSON { ["events": .array(events.map(\.json)), "missing": JSON(missing)] }
}

extension ClusterAdmin {
    /// Asks all nodes for their events, and merges those that several have seen. It needs no majority.
    ///
    /// - Parameter seconds: how far to look back, by each node's own clock; nil for all that is kept.
    public func events(seconds: Int? = nil) async throws -> ClusterEvents {
        guard seconds ?? 1 > 0 else {
            throw AdminError(.invalid, "the number of seconds must be 1 or more")
        }
        let members = try await memberStatus().members
        let (replies, missing) = try await askAll(
            ["SKEIN.EVENTS"] + (seconds.map { ["\($0)"] } ?? []), members)
        let names = Dictionary(members.map { ("\($0.number)", $0.name) }) { $1 }
        let reports = replies.flatMap { node, reply in
            reply.elements.compactMap { ClusterEvent($0, of: node, names: names) }
        }
        return ClusterEvents(events: ClusterEvent.merge(reports), missing: missing)
    }
}
