public import Access
internal import Bytes
public import Commands
public import RESP
public import Tenants

/// The keys of an etcd tenant that a user may read and write with one command.
///
/// The key K of the tenant T counts as `etcd:T:K`. etcd's requests name ranges, so only literal patterns and `prefix*` grant
/// anything. As with etcd's roles, rights add up: over patterns, and over all selectors that permit the command.
///
/// A tenant may hold the secrets of a Kubernetes cluster, so rules that were written for Redis keys, such as `~* +@read`, grant
/// nothing. Either the pattern begins with `etcd:`, or the selector names `skein.etcd`, or the user is an administrator, who
/// could change its own rules anyway.
public struct TenantRights {
    /// Ascending; they neither overlap nor touch.
    public let readable, writable: [KeyRange]

    public init(of user: User, in tenant: Word, for spec: CommandSpec) {
        let namespace = Self.name(of: [], in: tenant)
        var readable: [KeyRange] = []
        var writable: [KeyRange] = []
        let isAdministrator = user.permits(command: Self.setUser)
        for selector in user.rules.selectors where selector.commands[spec.id] {
            let isExplicit =
                isAdministrator
                || selector.commandRules.contains {
                    $0.elementsEqual("+skein.etcd".utf8) || $0.elementsEqual("+\(spec.name)".utf8)
                }
            if selector.hasAllKeys, isExplicit {
                readable.append(.all)
                writable.append(.all)
            }
            for pattern in selector.keys
            where isExplicit || pattern.glob.prefix.starts(with: "etcd:".utf8) {
                guard let range = Self.range(of: pattern.glob, under: namespace) else { continue }
                if pattern.reads { readable.append(range) }
                if pattern.writes { writable.append(range) }
            }
        }
        self.readable = Self.union(of: readable)
        self.writable = Self.union(of: writable)
    }

    private static let setUser = CommandTable.all.first { $0.name.description == "acl|setuser" }!

    /// Whether the user may use no key at all.
    public var isEmpty: Bool { readable.isEmpty && writable.isEmpty }

    var readsAll: Bool { Self.covers(.all, readable) }

    /// An etcd key as patterns and logs name it.
    public static func name(of key: Word, in tenant: Word) -> Word {
        Word("etcd:".utf8) + tenant + [UInt8(ascii: ":")] + key
    }

    /// The first key of a range that the request may not use; empty if it is denied as a whole, and nil if it is permitted.
    fileprivate func deniedKey(of request: Request, _ spec: CommandSpec) -> Word? {
        // Even a request that names no key shows the revision, or changes leases.
        if spec.isWrite ? writable.isEmpty : isEmpty { return [] }
        if Self.covers(.all, readable), Self.covers(.all, writable) {
            return nil
        }
        guard let accesses = Etcd.accesses(of: request, spec) else { return [] }
        let denied = accesses.first {
            $0.reads && !Self.covers($0.range, readable)
                || $0.writes && !Self.covers($0.range, writable)
        }
        return denied.map { $0.range?.start ?? [] }
    }

    /// - Parameter range: nil for any key.
    private static func covers(_ range: KeyRange?, _ granted: [KeyRange]) -> Bool {
        guard let range else { return !granted.isEmpty }
        let after = granted.partitionPoint { range.start.lexicographicallyPrecedes($0.start) }
        return after > 0 && !precedes(granted[after - 1].end, range.end)
    }

    /// Compares two bounds, where nil is beyond all keys.
    private static func precedes(_ left: Word?, _ right: Word?) -> Bool {
        guard let left else { return false }
        return right.map { left.lexicographicallyPrecedes($0) } ?? true
    }

    private static func range(of pattern: Glob, under namespace: Word) -> KeyRange? {
        let prefix = pattern.prefix
        if namespace.starts(with: prefix) { return pattern.isPrefixPattern ? .all : nil }
        guard prefix.starts(with: namespace) else { return nil }
        let key = Word(prefix[namespace.count...])
        if pattern.isLiteral { return KeyRange(start: key, end: key + [0]) }
        guard pattern.isPrefixPattern else { return nil }
        let end = key.lastIndex { $0 < 0xFF }.map { Word(key[..<$0]) + [key[$0] + 1] }
        return KeyRange(start: key, end: end)
    }

    private static func union(of ranges: [KeyRange]) -> [KeyRange] {
        var union: [KeyRange] = []
        for range in ranges.sorted(by: { precedes($0.start, $1.start) }) {
            guard let last = union.last, !precedes(last.end, range.start) else {
                union.append(range)
                continue
            }
            if precedes(last.end, range.end) {
                union[union.count - 1] = KeyRange(start: last.start, end: range.end)
            }
        }
        return union
    }
}

extension Etcd: NamespaceFeature {
    public static let periodicCommands: [StaticString] = ["etcd", "members", "health", "metrics"]

    /// A tenant that is not copied yet would pass for an empty one.
    public static func refusalOnStandby(of spec: CommandSpec) -> StaticString? {
        let isServed = ["status", "rights", "list"].contains { subcommand($0).id == spec.id }
        return isServed ? nil : "ETCD 14 skein: this cluster is a standby"
    }

    /// Written keys come first. A range is `first..end`.
    public static func auditedKeys(
        of request: Request, _ spec: CommandSpec, countMax: Int, bytesMax: Int
    ) -> [Word] {
        let tenant = request[2].extracting(first: bytesMax).copied
        let accesses = accesses(of: request, spec) ?? []
        var names: [Word] = []
        for access in accesses.filter(\.writes) + accesses where names.count < countMax {
            guard let range = access.range else { continue }
            var name = TenantRights.name(of: range.start, in: tenant)
            if range.end != range.start + [0] { name += Word("..".utf8) + (range.end ?? []) }
            // Names that the log truncates alike count as one.
            if name.count > bytesMax { name = Word(name[..<bytesMax]) + [0] }
            if !names.contains(name) { names.append(name) }
        }
        return names.isEmpty ? [TenantRights.name(of: [], in: tenant)] : names
    }

    public static func denial(of request: Request, _ spec: CommandSpec, for user: User) -> Denial? {
        guard user.permits(command: spec) else {
            return Denial(.command, Array(spec.name.description.utf8))
        }
        let tenant = request[2].copied
        return TenantRights(of: user, in: tenant, for: spec).deniedKey(of: request, spec).map {
            Denial(.key, TenantRights.name(of: $0, in: tenant))
        }
    }
}
