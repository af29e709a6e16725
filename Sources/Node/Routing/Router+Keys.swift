internal import Bytes
public import Commands
public import NodeCore
public import RESP
public import Raft
public import Replication
internal import Slots

/// Which group a command goes to.
extension Router {
    /// Whether there are groups that hold keys.
    public var hasDataGroups: Bool { !dataGroups.isEmpty }

    /// The group that holds all keys, if there is only one. Called for every command.
    @inlinable public var onlyDataGroup: GroupID? { dataGroups.count == 1 ? dataGroups[0] : nil }

    /// The group for commands that name no key: that of slot 0, so that a repeated SKEIN.ONCE finds its reply after
    /// splits and merges. Requires `hasDataGroups`.
    public var anyDataGroup: GroupID {
        guard let group = dataGroups.first else { invariantFailed("no group holds keys") }
        return group
    }

    /// The group that owns all keys of the request; nil if several groups own them.
    public func group(of request: Request, _ spec: CommandSpec, _ context: borrowing NodeContext)
        -> GroupID?
    {
        if spec.hasOwnNamespace, let slot = spec.slot(ofTenantIn: request) {
            return context.cluster.group(ofTenantsAt: slot)
        }
        if let group = onlyDataGroup { return group }
        var owner: GroupID?
        var isOne = true
        spec.keys.forEachKey(of: request) { position in
            let group = context.cluster.group(of: HashSlot.of(key: request[position]))
            if owner == nil { owner = group }
            if owner != group { isOne = false }
        }
        if spec.sortsByForeignKeys(request, isOwn: { context.cluster.group(of: $0) == owner }) {
            return nil
        }
        return isOne ? owner ?? anyDataGroup : nil
    }

    /// The group that owns all keys of a transaction, including watched keys; nil for a cross-group transaction.
    public func group(
        ofTransaction arguments: [[UInt8]], _ kind: CommandKind, _ context: borrowing NodeContext
    ) -> GroupID? {
        if let group = onlyDataGroup { return group }
        let packed = PackedRequest(arguments)
        switch owner(of: packed.request, kind, context) {
        case .any: return anyDataGroup
        case .one(let group): return group
        case .several: return nil
        }
    }

    /// The groups of a command's keys.
    public enum Owner {
        /// It names no key, so any group can execute it.
        case any
        case one(GroupID)
        case several
    }

    public func owner(of moved: MovedCommands.Command, _ context: borrowing NodeContext) -> Owner {
        let kind = moved.withCommand { $0.kind }
        return moved.withRequest { owner(of: $0, kind, context) }
    }

    public func owner(of request: Request, _ kind: CommandKind, _ context: borrowing NodeContext)
        -> Owner
    {
        var owner: GroupID?
        var isOne = true
        kind.forEachCommand(of: request, database: 0, withConditions: true) { request, spec, _ in
            switch spec.scope {
            case .keyed, .everyGroup(.watch):
                // A condition has its mark in front of the keys.
                let group = self.group(
                    of: request.dropFirst(WatchMark(of: request) == nil ? 0 : 1), spec, context)
                if owner == nil { owner = group }
                if group == nil || group != owner { isOne = false }
            case .everyGroup: if onlyDataGroup == nil { isOne = false }
            default: break
            }
        }
        guard isOne else { return .several }
        return owner.map { .one($0) } ?? .any
    }

    /// The end of the slot range that the group must own to execute a command composed by the engine; 0 for any.
    ///
    /// With several groups, a single-group transaction depends only on the keys it names. It must not require more,
    /// because the map records a split before the group's log does.
    public func slotsEnd(for kind: CommandKind, in group: GroupID, _ context: borrowing NodeContext)
        -> UInt16
    {
        kind == .command || onlyDataGroup != nil ? context.cluster.slotsEnd(of: group) : 0
    }
}

/// Limits on commands that are sent in fragments.
extension Router {
    /// Whether the replicas have memory for a command that is sent in fragments.
    public enum LargeAdmission { case admitted, mustWait, refused }

    public func admission(ofLargeCommand bytes: Int, _ context: borrowing NodeContext)
        -> LargeAdmission
    {
        let inFlight = routes.active.reduce(0) { $0 + routes[$1].largeCommands.byteCount }
        guard inFlight + bytes > context.capacity.memory.largeCommandBytes else { return .admitted }
        return inFlight > 0 ? .mustWait : .refused
    }

    /// An upper bound for the size of a command in RESP, as clients send it.
    ///
    /// - Parameter bytes: the total size of its arguments.
    public static func largeCommandBytes(of bytes: Int, arguments: Int) -> Int {
        // Each argument adds a `$`, a length of at most 19 digits and two line ends. The array
        // header is no longer than that.
        bytes + 32 * (arguments + 1)
    }

    /// The longest command or transaction that is accepted, in bytes of RESP.
    public func largeCommandBytesMax(runsScript: Bool, _ context: borrowing NodeContext) -> Int {
        min(context.limits.largeCommandBytes, runsScript ? EngineLimits.scriptCommandBytes : .max)
    }
}
