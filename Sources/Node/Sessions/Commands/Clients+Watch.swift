internal import Bytes
internal import ClusterMode
internal import Commands
public import NodeCore
internal import RESP
internal import Raft
internal import Replication
internal import Routing
internal import Slots

/// WATCH and UNWATCH.
extension Clients {
    /// WATCH: asks the leaders of the keys' groups for the conditions that EXEC must carry.
    mutating func watch(
        _ index: Int, _ request: NodeRequest, _ spec: CommandSpec, _ router: inout Router,
        _ replicas: borrowing LocalReplicas, _ context: inout NodeContext
    ) -> NodeCommandStep? {
        guard sessions[index].transaction == nil else {
            return reply(index, "ERR WATCH inside MULTI is not allowed", &context)
        }
        let packed = PackedRequest(request.arguments)
        if sessions[index].isInClusterMode,
            case .refused(let text) = sessions[index].direct(
                packed.request, spec, ownSlots: dispatcher.ownSlots, router, replicas, context)
        {
            // As in Redis, this is as if the client had not asked: it asks another node.
            return reply(index, text, &context)
        }
        let bytes = request.arguments.dropFirst().reduce(0) { $0 + $1.count + 1 }
        guard sessions[index].watched.byteCount + bytes <= EngineLimits.watchedBytesMax else {
            sessions[index].watched.isBroken = true
            return reply(index, "ERR too many watched keys", &context)
        }
        guard let parts = Self.parts(ofWatch: request.arguments) else {
            sessions[index].watched.isBroken = true
            return reply(index, "ERR the key is too long to be watched", &context)
        }
        sessions[index].watched.parts = parts.dropFirst().reversed()
        let groups = Set(request.arguments.dropFirst().map { group(ofKey: $0, context) })
        guard mayWatch(index, groups, context),
            askForConditions(index, parts[0], tableID: UInt16(spec.id), &router, context)
        else {
            return reply(index, &context) { $0.error(Redirects.crossSlot) }
        }
        if !sessions[index].watched.isBroken {
            sessions[index].watched.add(names: request.arguments.dropFirst())
        }
        sessions[index].pipeline.startedAt = context.now.boot
        return .started
    }

    /// Splits a WATCH into parts that each fit in a frame. Returns nil if a single key is too long.
    private static func parts(ofWatch watch: [[UInt8]]) -> [[[UInt8]]]? {
        // With 8 bytes of framing for each argument.
        let capacity = EngineLimits.inlineCommandBytesMax - watch[0].count - 8
        var parts: [[[UInt8]]] = []
        var free = 0
        for key in watch.dropFirst() {
            let bytes = key.count + 8
            guard bytes <= capacity else { return nil }
            if bytes > free {
                parts.append([watch[0]])
                free = capacity
            }
            parts[parts.count - 1].append(key)
            free -= bytes
        }
        return parts
    }

    /// Sends the next part of a long WATCH. Returns false if there is none, or if it is refused, which fails EXEC.
    mutating func continueWatch(
        _ index: Int, tableID: UInt16, _ router: inout Router, _ context: borrowing NodeContext
    ) -> Bool {
        guard let part = sessions[index].watched.parts.popLast() else { return false }
        return askForConditions(index, part, tableID: tableID, &router, context)
    }

    /// Sends each group a WATCH of its keys. Returns false if the keys span groups and this client's commands may not.
    mutating func askForConditions(
        _ index: Int, _ watch: [[UInt8]], tableID: UInt16, _ router: inout Router,
        _ context: borrowing NodeContext
    ) -> Bool {
        var parts: [GroupID: [[UInt8]]] = [:]
        for key in watch.dropFirst() {
            parts[group(ofKey: key, context), default: [watch[0]]].append(key)
        }
        guard mayWatch(index, Set(parts.keys), context) else { return false }
        ask(
            index, [], watch, .watches, isWrite: false,
            Gather(merge: .watch, tableID: tableID, groups: parts.keys.sorted()), &router, context)
        for (group, part) in parts.sorted(by: { $0.key < $1.key }) {
            enqueue(
                index, group, part, command: CommandStatistics.none, flags: .watches,
                isWrite: false, &router, context)
        }
        return true
    }

    private func group(ofKey key: [UInt8], _ context: borrowing NodeContext) -> GroupID {
        context.cluster.group(of: HashSlot.of(key: key.span))
    }

    /// Whether the client may watch keys of these groups, too. If not, its EXEC will fail.
    private mutating func mayWatch(
        _ index: Int, _ groups: Set<GroupID>, _ context: borrowing NodeContext
    ) -> Bool {
        if sessions[index].maySpanGroups(context)
            || sessions[index].watched.groups.union(groups).count(where: context.cluster.ownsSlots)
                == 1
        {
            return true
        }
        sessions[index].watched.isBroken = true
        return false
    }

    /// Keeps the leaders' replies to WATCH. False if one of them is an error.
    mutating func keepWatched(_ index: Int, _ gather: Gather) -> Bool {
        for (group, reply) in zip(gather.groups, gather.parts) {
            guard reply.first == UInt8(ascii: "$"),
                let line = reply.firstIndex(of: UInt8(ascii: "\n"))
            else {
                sessions[index].watched.isBroken = true
                return false
            }
            sessions[index].watched.add(
                Array(reply[(line + 1)...].dropLast(2)), of: group,
                revision: gather.question?.revision ?? 0)
        }
        return true
    }

    public mutating func unwatch(_ index: Int, _ context: inout NodeContext) -> NodeCommandStep? {
        sessions[index].watched = WatchedKeys()
        return reply(index, nil, &context)
    }
}
