/// How Skein must treat a command. Unlike `CommandFlags`, clients do not see these.
public struct CommandTraits: OptionSet, Sendable {
    public let rawValue: UInt16
    public init(rawValue: UInt16) { self.rawValue = rawValue }

    /// It charges `AllocationBudget` for what it stores, and so can be refused at apply.
    public static var charged: Self { Self(rawValue: 1 << 0) }
    /// Its keys do not tell which cold values it needs: see `Feature.requestValues`.
    public static var loadsOwnValues: Self { Self(rawValue: 1 << 1) }
    /// A read of the leader's `DerivedState`. Such reads share a limited part of each turn.
    public static var query: Self { Self(rawValue: 1 << 2) }
    /// It serves another protocol's data, and its key only chooses the group: see `NamespaceFeature`.
    public static var ownNamespace: Self { Self(rawValue: 1 << 3) }
    /// A node's replies must never go back in time, even for clients that accept stale reads.
    public static var monotonic: Self { Self(rawValue: 1 << 4) }
    /// A read that the client's node holds back until its `ReadCondition` is met.
    public static var deferred: Self { Self(rawValue: 1 << 5) }
    /// A write that `CLIENT PAUSE WRITE` lets pass.
    public static var ignoresWritePause: Self { Self(rawValue: 1 << 6) }
    /// Every authenticated user may send it.
    public static var needsNoPermission: Self { Self(rawValue: 1 << 7) }
    /// Its arguments are trusted like a snapshot, so only a standby's follower may send it. Its handler must refuse a client
    /// that is not an importer; nodes check the user only for importers.
    public static var followerOnly: Self { Self(rawValue: 1 << 8) }
    /// Its time is proportional to its arguments, although Redis does not give it the flag `fast`.
    public static var cheap: Self { Self(rawValue: 1 << 9) }
    /// The sizes of its arguments and keys do not bound its work: an offset can create a large value, or a pattern name other keys.
    public static var unbounded: Self { Self(rawValue: 1 << 10) }
}

extension CommandSpec {
    /// Whether it can take much longer than the size of its arguments explains.
    public var mayBeSlow: Bool { !flags.contains(.fast) && !traits.contains(.cheap) }

    /// The reply to another client's command with `CommandTraits.followerOnly`.
    public static var followerOnlyError: StaticString {
        "ERR Only the node's own follower may do that"
    }
}
