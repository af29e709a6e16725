public import RESP

/// What a write may put into keys that had no elements. A leader chooses by it the clients that wait
/// for elements and that replicas shall serve next; too few of them are served a little later.
public enum Filling: Sendable, Equatable {
    /// Nobody can wait for it.
    case nothing
    /// Nothing, but the command's keys may lose their streams. That ends the waits of their groups.
    case removal
    /// Up to this many elements of one kind, in the key at a position.
    case elements(Int, key: Int, Awaited)
    /// Any number of elements, in any of the command's keys, and perhaps in another database.
    case anything
}

extension CommandSpec {
    public func filling(by request: Request) -> Filling {
        switch Self.fillings[id] {
        case .nothing: .nothing
        case .removal: .removal
        case .anything: .anything
        case .pushed: .elements(request.count - 2, key: 1, .list)
        case .moved: .elements(1, key: 2, .list)
        case .scored: .elements(request.count / 2, key: 1, .sortedSet)
        case .entry: .elements(1, key: 1, .stream)
        }
    }

    private enum Rule { case nothing, removal, anything, pushed, moved, scored, entry }

    private static let fillings: [Rule] = CommandTable.all.map { spec in
        guard spec.isWrite else { return .nothing }
        switch spec.name.description {
        case "lpush", "rpush", "lpushx", "rpushx": return .pushed
        case "lmove", "rpoplpush", "blmove", "brpoplpush": return .moved
        case "zadd", "zincrby", "geoadd": return .scored
        // These need a list that has elements.
        case "lset", "linsert": return .nothing
        case "xadd": return .entry
        case "xgroup|destroy": return .removal
        case "rename", "renamenx", "move", "swapdb": return .anything
        default:
            let mayCreate = !spec.categories.isDisjoint(with: [.list, .sortedset, .keyspace, .geo])
            if spec.flags.contains(.denyoom) && mayCreate { return .anything }
            return spec.categories.contains(.stream) ? .nothing : .removal
        }
    }
}
