internal import Bytes
internal import Cluster
internal import Commands
internal import RESP
internal import Raft
internal import Replication

/// The keys that a client watches.
struct WatchedKeys {
    /// The groups that own them.
    private(set) var groups: Set<GroupID> = []
    /// For each WATCH the condition that EXEC carries to the group's leader (`WatchMark`).
    private(set) var conditions: [[UInt8]] = []
    private(set) var byteCount = 0
    /// The revision of the map by which the first one's group was found.
    private(set) var revision: UInt64 = 0
    /// A WATCH failed, and the client may not have looked at the answer: EXEC must not run.
    var isBroken = false { didSet { if isBroken { parts = [] } } }
    /// The parts of a long WATCH that are still to be asked for, the next one last.
    fileprivate var parts: [[[UInt8]]] = []

    var isEmpty: Bool { conditions.isEmpty }

    mutating func add(_ condition: [UInt8], of group: GroupID, revision: UInt64) {
        if isEmpty { self.revision = revision }
        groups.insert(group)
        conditions.append(condition)
        byteCount += condition.count
    }
}

extension Engine {
    /// WATCH: asks the leaders of the keys' groups for the conditions that EXEC must carry.
    mutating func watch(
        _ index: Int, _ request: NodeRequest, _ spec: CommandSpec, now: ClockReading
    ) -> NodeCommandStep? {
        guard sessions[index].transaction == nil else {
            return reply(index) { $0.error("ERR WATCH inside MULTI is not allowed") }
        }
        let packed = PackedRequest(request.arguments)
        if sessions[index].isInClusterMode,
            case .refused(let text) = node.direct(packed.request, spec, of: sessions[index])
        {
            // As in Redis, this is as if the client had not asked: it asks another node.
            return reply(index, text)
        }
        let bytes = request.arguments.dropFirst().reduce(0) { $0 + $1.count + 1 }
        guard sessions[index].watched.byteCount + bytes <= EngineLimits.watchedBytesMax else {
            sessions[index].watched.isBroken = true
            return reply(index) { $0.error("ERR too many watched keys") }
        }
        guard let parts = Self.parts(ofWatch: request.arguments) else {
            sessions[index].watched.isBroken = true
            return reply(index) { $0.error("ERR the key is too long to be watched") }
        }
        sessions[index].watched.parts = parts.dropFirst().reversed()
        let groups = Set(request.arguments.dropFirst().map { group(ofKey: $0) })
        guard mayWatch(index, groups),
            askForConditions(index, parts[0], tableID: UInt16(spec.id), now: now)
        else {
            return reply(index) { $0.error(NodeState.crossSlot) }
        }
        sessions[index].startedAt = now.boot
        return .started
    }

    /// Divides a WATCH into several that each fit into a frame. Nil if a single key does not.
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

    /// Asks for the next part of a long WATCH. False if there is none, or if it is refused, which fails EXEC.
    mutating func continueWatch(_ index: Int, tableID: UInt16, now: ClockReading) -> Bool {
        guard let part = sessions[index].watched.parts.popLast() else { return false }
        return askForConditions(index, part, tableID: tableID, now: now)
    }

    /// Sends each group a WATCH of its keys. False if the client may not watch keys of several groups, and would.
    mutating func askForConditions(
        _ index: Int, _ watch: [[UInt8]], tableID: UInt16, now: ClockReading
    ) -> Bool {
        var parts: [GroupID: [[UInt8]]] = [:]
        for key in watch.dropFirst() { parts[group(ofKey: key), default: [watch[0]]].append(key) }
        guard mayWatch(index, Set(parts.keys)) else { return false }
        ask(
            index, [], watch, .watches, isWrite: false,
            Gather(merge: .watch, tableID: tableID, groups: parts.keys.sorted()), now: now)
        for (group, part) in parts.sorted(by: { $0.key < $1.key }) {
            enqueue(
                index, group, part, command: CommandStatistics.none, flags: .watches,
                isWrite: false, now: now)
        }
        return true
    }

    private func group(ofKey key: [UInt8]) -> GroupID {
        node.roster.group(of: HashSlot.of(key: key.span))
    }

    /// Whether the client may watch keys of these groups, too. If not, its EXEC will fail.
    private mutating func mayWatch(_ index: Int, _ groups: Set<GroupID>) -> Bool {
        if node.maySpanGroups(sessions[index])
            || sessions[index].watched.groups.union(groups).count == 1
        {
            return true
        }
        sessions[index].watched.isBroken = true
        return false
    }

    /// Keeps the leaders' answers to WATCH. False if one of them is an error.
    mutating func keepWatched(_ index: Int, _ gather: Gather) -> Bool {
        for (group, answer) in zip(gather.groups, gather.parts) {
            guard answer.first == UInt8(ascii: "$"),
                let line = answer.firstIndex(of: UInt8(ascii: "\n"))
            else {
                sessions[index].watched.isBroken = true
                return false
            }
            sessions[index].watched.add(
                Array(answer[(line + 1)...].dropLast(2)), of: group,
                revision: gather.question?.revision ?? 0)
        }
        return true
    }
}
