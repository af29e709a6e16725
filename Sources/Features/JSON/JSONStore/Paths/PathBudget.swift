/// Limits the work of all the paths of one command.
///
/// A unit is about the time to visit one value. Charges depend only on the path and the content of
/// the document, never on how that is stored, so every replica stops at the same point. Patterns
/// are the exception: their results and sizes depend on the version of RE2.
///
/// Reads have the limit too: the size of a document does not bound the cost of `$..*..*..*`.
public struct PathBudget {
    /// The default limit: at worst about a second.
    public static let unitsMax = 1 << 24
    /// The limit on the locations of one path.
    public static let matchesMax = 1 << 20

    /// The units used so far. Never more than the limit.
    public private(set) var spent = 0
    let allowsPatterns: Bool
    /// The patterns whose compilation has been paid for, oldest first.
    var patterns: [PathPattern] = []
    private let limit: Int

    /// `allowsPatterns` must be false if the matches can affect replicated state.
    public init(limit: Int = PathBudget.unitsMax, allowsPatterns: Bool) {
        self.limit = max(0, limit)
        self.allowsPatterns = allowsPatterns
    }

    /// The units that can still be spent.
    public var left: Int { limit - spent }

    /// Charges units. Beyond the limit it uses up the budget, and throws.
    public mutating func spend(_ units: Int) throws(PathError) {
        guard units <= limit - spent else {
            spent = limit
            throw .tooMuchWork
        }
        spent += units
    }

    /// Charges for comparing or hashing bytes.
    mutating func spend(bytes: Int) throws(PathError) { try spend(1 + bytes / 16) }

    /// Charges for finding one of `count` children, which scans at most one packed run of them.
    mutating func spend(searching count: Int) throws(PathError) { try spend(min(count, 2048) / 4) }

    /// Charges for finding one of `count` members, whose names may all share a prefix with the wanted name.
    mutating func spend(searching count: Int, nameBytes: Int) throws(PathError) {
        try spend(bytes: nameBytes + min(count * (nameBytes + 6), 2048))
        try spend(Self.units(comparingName: nameBytes, among: count))
    }

    /// The further units for finding a name of this many bytes among `count` members. A long name has a page of its own,
    /// so an object without an index can have one in every ten of its bytes.
    public static func units(comparingName bytes: Int, among count: Int) -> Int {
        guard Packed.longHeaderBytes + bytes > Overflow.packedBytesMax else { return 0 }
        return min(count, Overflow.packedBytesMax / 10) * bytes / 16
    }

    /// The units for one level of a location. A packed container is scanned from its start, and one in pages only
    /// within a leaf.
    public static func units(reaching position: Int) -> Int {
        position < Overflow.packedBytesMax ? max(16, position / 12) : 16
    }

    /// The units for reaching a location, summed over all of its levels.
    public static func units(reaching location: [Int]) -> Int {
        location.reduce(0) { $0 + units(reaching: $1) }
    }
}
