internal import Bytes
internal import Cluster
internal import Commands
internal import NodeCore
internal import Raft
internal import Replication
internal import Slots

/// A command that is sent to every group, with the groups' replies so far.
struct Gather {
    enum Merge: Equatable {
        /// Adds integers: DBSIZE.
        case sum
        /// Concatenates arrays: KEYS.
        case concatenate
        /// Takes the first reply, since all are the same: FLUSHALL, FLUSHDB.
        case first
        /// Collects the groups' key counts, which weight the random choice of a group: RANDOMKEY.
        case pick
        /// Asks one group after the other until one has a reply other than nil: RANDOMKEY.
        case firstFound
        /// Keeps the leader's reply for EXEC: WATCH.
        case watch
        /// Takes the element-wise maximum of the arrays: SCRIPT EXISTS.
        case maximum
        /// Takes the first reply that is not an error: SCRIPT KILL.
        case firstSuccess
        /// Merges names in order, and requests more if some may be missing: SKEIN.RANGE.
        case names
        /// Pages through the keys of a slot: CLUSTER GETKEYSINSLOT and COUNTKEYSINSLOT.
        case slot
        /// Asks again until enough replicas have the client's writes: WAIT.
        case replicas
    }

    let merge: Merge
    /// The command's id in the command table.
    let tableID: UInt16
    /// The number of replies still outstanding.
    private(set) var remaining: Int
    /// The groups that were asked, and the reply of each.
    let groups: [GroupID]
    private(set) var parts: [[UInt8]]
    /// For `firstFound`: the groups still to be asked, in order.
    private(set) var candidates: [GroupID] = []
    /// For `names`: what has been found so far.
    private(set) var listing: NameListing?
    /// For `slot`: the keys found so far.
    private(set) var slotListing: SlotListing?
    /// For `replicas`.
    var replicaWait: ReplicaWait?
    /// What the groups were asked.
    var question: Question?
    /// The groups that executed nothing, because their slots differed from this node's map.
    var staleGroups: [GroupID] = []
    var isStale: Bool { !staleGroups.isEmpty }

    /// A change of scripts or functions goes to a merged group although one parent has executed it. The group may then
    /// refuse it as a duplicate, and the first reply counts.
    private var isRepeated = false
    /// The library of a FUNCTION DELETE that other masters of the same groups also receive.
    var sharedDeletion: [UInt8]?

    struct Question {
        var request: [[UInt8]]
        var flags: LoggedCommand.Flags
        var isWrite: Bool
        /// The map by which the groups were chosen.
        var map: ClusterMap?
        var revision: UInt64 { map?.revision ?? 0 }
    }

    init(
        merge: Merge, tableID: UInt16 = CommandStatistics.none, groups: [GroupID],
        listing: NameListing? = nil, slotListing: SlotListing? = nil,
        replicaWait: ReplicaWait? = nil
    ) {
        invariant(!groups.isEmpty, "a command for every group, and no group")
        self.merge = merge
        self.tableID = tableID
        self.groups = groups
        self.listing = listing
        self.slotListing = slotListing
        self.replicaWait = replicaWait
        remaining = groups.count
        parts = Array(repeating: [], count: groups.count)
    }

    /// Prepares to ask the groups that hold keys according to `counts`, one after the other,
    /// starting with `first`. The counts include expired keys that are not deleted yet, so a group
    /// may find nothing.
    init(findingIn counts: Gather, first: GroupID) {
        merge = .firstFound
        question = counts.question
        tableID = counts.tableID
        remaining = 0
        parts = []
        groups = counts.groups
        guard let start = groups.firstIndex(of: first) else {
            invariantFailed("\(first) is to be asked first, and was not counted")
        }
        candidates = groups.indices.map { ($0 + start) % groups.count }
            .filter { (Gather.integer(in: counts.parts[$0]) ?? 0) > 0 }
            .map { counts.groups[$0] }
    }

    /// Prepares the retry of a write, which no key may undergo twice. Returns a gather with the replies so far, and
    /// the groups that now own the stale groups' slots; nil if one of these also has keys that the write has reached.
    func remainder(by map: ClusterMap) -> (Gather, missing: [GroupID])? {
        guard let former = question?.map else { invariantFailed("a write before genesis") }
        let isOwed = { (group: ClusterMap.Group) in staleGroups.contains(GroupID(group.id)) }
        var missing: [GroupID] = []
        var repeats = isRepeated
        for group in map.keyGroups {
            let owners = former.keyGroups.filter { $0.slots.overlaps(group.slots) }
            guard owners.contains(where: isOwed) else { continue }
            missing.append(GroupID(group.id))
            if !owners.allSatisfy(isOwed) { repeats = true }
        }
        guard !repeats || changesScripts else { return nil }
        let done = zip(groups, parts).filter { !staleGroups.contains($0.0) }
        var rest = Gather(merge: merge, tableID: tableID, groups: done.map(\.0) + missing)
        for (group, part) in done { rest.add(part, of: group) }
        rest.sharedDeletion = sharedDeletion
        rest.isRepeated = repeats && !done.isEmpty
        return (rest, missing)
    }

    private var changesScripts: Bool {
        if case .everyGroup(.scripts) = CommandTable.all[Int(tableID)].scope { true } else { false }
    }

    /// The next group to ask for `firstFound`; nil when all have been asked.
    mutating func nextCandidate() -> GroupID? {
        guard !candidates.isEmpty else { return nil }
        remaining = 1
        return candidates.removeFirst()
    }

    /// Adds a group's reply, which may be an error.
    mutating func add(_ part: [UInt8], of group: GroupID) {
        if merge == .firstFound {
            invariant(remaining == 1, "a group answered that was not asked")
            parts = [part]
        } else {
            guard let at = groups.firstIndex(of: group) else {
                invariantFailed("\(group) answered and was not asked")
            }
            invariant(parts[at].isEmpty && !part.isEmpty, "a group replied twice")
            parts[at] = isRepeated && Self.isDuplicateRefusal(part) ? parts[0] : part
        }
        remaining -= 1
    }

    /// Counts a `sharedDeletion` as successful in the groups where another master has executed it first.
    ///
    /// - Parameter hasExisted: false leaves the error for a name that no group knows.
    mutating func acceptMissingLibrary(hasExisted: Bool) {
        let ok = Array("+OK\r\n".utf8)
        guard hasExisted || parts.contains(ok) else { return }
        parts = parts.map { $0.starts(with: "-ERR Library not found".utf8) ? ok : $0 }
    }

    private static func isDuplicateRefusal(_ part: [UInt8]) -> Bool {
        part.starts(with: "-ERR Library ".utf8)
    }

    /// The integer in a part such as `:12\r\n`.
    static func integer(in part: [UInt8]) -> Int64? {
        guard part.first == UInt8(ascii: ":") else { return nil }
        return Int64(String(decoding: part.dropFirst().dropLast(2), as: UTF8.self))
    }

    /// The error for a write to all groups that some of them may not have executed.
    static let partialError =
        "UNCERTAIN Not every group answered in time, the command may have been executed in some of them"

    /// The error to report if any group replied with one. It never claims that a write was not executed if some group
    /// has, or may have, executed it.
    private var error: [UInt8]? {
        guard let first = parts.first(where: { $0.first == UInt8(ascii: "-") }) else { return nil }
        if merge == .first, parts.contains(where: { $0 != first }) {
            return Array("-\(Self.partialError)\r\n".utf8)
        }
        return first
    }

    /// Adds the replies to the listing, if there is one. Returns false if a group replied with an error.
    mutating func list() -> Bool {
        guard error == nil else { return false }
        listing?.add(parts)
        slotListing?.add(parts[0])
        return true
    }

    /// Records how many replicas have the client's writes. Returns false if a leader replied with an error, or if the
    /// command is not WAIT.
    mutating func count() -> Bool {
        guard replicaWait != nil, error == nil else { return false }
        replicaWait?.add(parts)
        return true
    }

    /// The merged reply: an error if any group replied with one, otherwise as `merge` says.
    func merged() -> [UInt8] {
        if merge == .firstSuccess {
            return parts.first { $0.first != UInt8(ascii: "-") } ?? parts[0]
        }
        if let error { return error }
        switch merge {
        case .first, .firstFound, .firstSuccess, .watch:
            return parts[0]
        case .maximum:
            // All elements are `:0` or `:1`, so all arrays have the same length.
            var most = parts[0]
            for part in parts { for at in most.indices { most[at] = max(most[at], part[at]) } }
            return most
        case .names:
            return listing?.reply ?? []
        case .slot:
            return slotListing?.reply ?? []
        case .replicas:
            return replicaWait?.reply ?? []
        case .sum, .pick:
            let total = parts.reduce(Int64(0)) { $0 + (Gather.integer(in: $1) ?? 0) }
            return Array(":\(total)\r\n".utf8)
        case .concatenate:
            var count = 0
            var body: [UInt8] = []
            for part in parts {
                guard let lineEnd = part.firstIndex(of: UInt8(ascii: "\r")) else { continue }
                count += Int(String(decoding: part[1..<lineEnd], as: UTF8.self)) ?? 0
                body += part[(lineEnd + 2)...]
            }
            return Array("*\(count)\r\n".utf8) + body
        }
    }

    /// The group that holds the key with this zero-based rank, counted over all groups; nil if the rank is beyond the
    /// last key.
    func group(holding rank: UInt64) -> GroupID? {
        var rest = rank
        for (at, part) in parts.enumerated() {
            let keys = UInt64(Gather.integer(in: part) ?? 0)
            if rest < keys { return groups[at] }
            rest -= keys
        }
        return nil
    }

    /// Whether the reply is nil, in either protocol version.
    var isNothing: Bool {
        parts == [Array("$-1\r\n".utf8)] || parts == [Array("_\r\n".utf8)]
    }

    var byteCount: Int {
        let listed = (listing?.byteCount ?? 0) + (slotListing?.byteCount ?? 0)
        return parts.reduce(listed) { $0 + $1.count }
    }

    func checkInvariants() {
        invariant(
            merge == .firstFound
                ? 0...1 ~= remaining : remaining == parts.count(where: \.isEmpty),
            "a gathered command miscounts the missing replies")
    }

    /// The number of keys in all groups.
    var total: UInt64 {
        parts.reduce(0) { $0 + UInt64(max(0, Gather.integer(in: $1) ?? 0)) }
    }
}
