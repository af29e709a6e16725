public import Slots

/// The policy of every slot, as the cluster-wide directives define it.
///
/// `placement-overrides` is a list of words. A hash tag or a range of slots begins an override, and the words after it
/// say where it differs from the cluster's policy:
///
///     {eu} survive=zone leader-region=paris,dublin  0-1023 read-replicas=0
///
/// Groups split only between blocks of slots, so a hash tag stands for its whole block.
public struct PlacementPolicies: Equatable, Sendable {
    /// Whole blocks of slots with a policy of their own.
    public struct Override: Equatable, Sendable {
        /// The hash tag or the range, as it was written.
        public let name: String
        public let slots: SlotRange
        public var policy: PlacementPolicy
    }

    /// The directives that make up the policies.
    public static let directives = [
        "survive", "leader-region", "read-regions", "read-replicas", "placement-overrides",
    ]
    /// The most overrides. The planner runs once for each distinct policy.
    public static let overridesMax = 16

    /// The policy of all slots without an override.
    public private(set) var base = PlacementPolicy()
    /// Sorted by slots, and disjoint.
    public private(set) var overrides: [Override] = []

    public init() {}

    /// Reads the values of `directives`, and ignores all others. A missing one has its default.
    public init(parsing values: [String: [UInt8]]) throws(PlacementPolicy.SyntaxError) {
        for name in Self.directives {
            guard let value = values[name] else { continue }
            let text = String(decoding: value, as: UTF8.self)
            if name == "placement-overrides" {
                try readOverrides(text)
            } else {
                try base.set(name, to: text)
            }
        }
    }

    /// The distinct policies, `base` first.
    public var all: [PlacementPolicy] {
        var seen: Set<PlacementPolicy> = []
        return ([base] + overrides.map(\.policy)).filter { seen.insert($0).inserted }
    }

    /// The policy of a group with these slots. Until it is split at a boundary, an override needs most of them.
    public func policy(of slots: SlotRange) -> PlacementPolicy {
        let covering = overrides.first {
            let (first, last) = (max($0.slots.first, slots.first), min($0.slots.last, slots.last))
            return first <= last && 2 * SlotRange(first, last).count > slots.count
        }
        return covering?.policy ?? base
    }

    /// The lowest slot at which a group with these slots must be split because an override begins or ends; nil if none.
    public func boundary(within slots: SlotRange) -> HashSlot? {
        overrides.flatMap { [$0.slots.first.raw, $0.slots.last.raw + 1] }
            .first { slots.first.raw < $0 && $0 <= slots.last.raw }.map { HashSlot($0) }
    }

    private mutating func readOverrides(_ text: String) throws(PlacementPolicy.SyntaxError) {
        var isBare = false
        var inheritsReadRegions = true
        for word in text.split(separator: " ") {
            if word.first != "{", !overrides.isEmpty, let sign = word.firstIndex(of: "=") {
                let (name, last) = (word[..<sign].lowercased(), overrides.count - 1)
                let value = String(word[sign...].dropFirst())
                try overrides[last].policy.set(name, to: value)
                if name == "read-regions" { inheritsReadRegions = false }
                // Each inherited read region would still get one read replica.
                if name == "read-replicas", Int(value) == 0, inheritsReadRegions {
                    overrides[last].policy.readRegions = []
                }
                isBare = false
                continue
            }
            let slots = try Self.slots(named: word)
            if isBare { break }
            if let other = overrides.first(where: { $0.slots.overlaps(slots) }) {
                throw .init("the overrides \(other.name) and \(word) share a block of slots")
            }
            guard overrides.count < Self.overridesMax else {
                throw .init("at most \(Self.overridesMax) overrides are possible")
            }
            overrides.append(Override(name: String(word), slots: slots, policy: base))
            (isBare, inheritsReadRegions) = (true, true)
        }
        if isBare, let last = overrides.last {
            throw .init("\(last.name) must be followed by a setting, such as survive=region")
        }
        overrides.sort { $0.slots.first < $1.slots.first }
    }

    private static func slots(named word: Substring) throws(PlacementPolicy.SyntaxError)
        -> SlotRange
    {
        let block = UInt16(HashSlot.perBlock)
        let bytes = Array(word.utf8)
        if word.first == "{", word.last == "}", bytes.count > 2,
            bytes.allSatisfy({ 0x21..<0x7F ~= $0 })
        {
            let first = HashSlot.of(key: bytes.span).raw / block * block
            return SlotRange(HashSlot(first), HashSlot(first + block - 1))
        }
        let ends = word.split(separator: "-", omittingEmptySubsequences: false)
        guard ends.count == 2, let first = UInt16(ends[0]), let last = UInt16(ends[1]),
            first <= last, Int(last) < HashSlot.count
        else {
            throw .init(
                "an override is a {tag} or a range such as 0-127, followed by words of the form name=value"
            )
        }
        guard first % block == 0, (last + 1) % block == 0 else {
            let (lower, upper) = (first - first % block, last | (block - 1))
            throw .init(
                "an override needs whole blocks of \(block) slots, such as \(lower)-\(upper)")
        }
        return SlotRange(HashSlot(first), HashSlot(last))
    }
}
