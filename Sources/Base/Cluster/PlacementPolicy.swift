/// In which regions a group has its voters, its leader and its read replicas.
public struct PlacementPolicy: Hashable, Sendable {
    /// The largest failure that a group must survive.
    public enum Survival: String, Sendable {
        /// The voters are in one region, so a write does not leave it.
        case zone
        /// A majority of the voters remains after the loss of any one region.
        case region
    }

    /// Why a text is not a valid policy.
    public struct SyntaxError: Error, Equatable {
        public let reason: String

        init(_ reason: String) { self.reason = reason }
    }

    /// The longest name of a region, in bytes.
    public static let regionBytesMax = 32
    /// The most regions in one list.
    public static let regionsMax = 8

    /// `survive`.
    public var survive = Survival.zone
    /// `leader-region`, the most preferred first.
    public var leaderRegions: [String] = []
    /// `read-regions`.
    public var readRegions: [String] = []
    /// `read-replicas`; see `readersPerRegion`.
    public var readReplicas = 0

    public init() {}

    /// How many read replicas a group gets in each read region, or in the whole cluster if there are no read regions.
    public var readersPerRegion: Int { readRegions.isEmpty ? readReplicas : max(1, readReplicas) }

    /// A region's position in `leader-region`. Lower is better, and all other regions share the last rank.
    public func leaderRank(of region: String) -> Int {
        leaderRegions.firstIndex(of: region) ?? leaderRegions.count
    }

    /// Throws unless `name` can be the name of a region. Names appear in lists, INFO fields and labels of metrics.
    public static func check(region name: String) throws(SyntaxError) {
        let isPlain = name.allSatisfy {
            $0.isASCII && ($0.isLetter || $0.isNumber || "-_.".contains($0))
        }
        guard isPlain, name.utf8.count <= regionBytesMax else {
            throw SyntaxError(
                "the name of a region has at most \(regionBytesMax) letters, digits, '-', '_' or '.'"
            )
        }
    }

    /// Sets the part that a directive names.
    mutating func set(_ name: String, to value: String) throws(SyntaxError) {
        switch name {
        case "survive":
            guard let goal = Survival(rawValue: value.lowercased()) else {
                throw SyntaxError("survive must be one of the following: zone, region")
            }
            survive = goal
        case "leader-region": leaderRegions = try Self.regions(in: value)
        case "read-regions": readRegions = try Self.regions(in: value)
        case "read-replicas":
            guard let count = Int(value), 0...Placement.readersMax ~= count else {
                throw SyntaxError("read-replicas must be between 0 and \(Placement.readersMax)")
            }
            readReplicas = count
        default:
            throw SyntaxError(
                "an override can set survive, leader-region, read-regions and read-replicas")
        }
    }

    private static func regions(in list: String) throws(SyntaxError) -> [String] {
        let names = list.split { $0 == " " || $0 == "," }.map { String($0) }
        guard names.count <= regionsMax, Set(names).count == names.count else {
            throw SyntaxError("at most \(regionsMax) regions are possible, each of them once")
        }
        for name in names { try check(region: name) }
        return names
    }
}
