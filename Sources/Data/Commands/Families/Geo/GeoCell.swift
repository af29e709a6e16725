// Geohash (Gustavo Niemeyer, 2008): the bits of the longitude and the latitude, interleaved into a
// Morton code. The interleaving is "Interleave bits by Binary Magic Numbers" from Sean Anderson's
// Bit Twiddling Hacks. Distances use the haversine formula (Sinnott, "Virtues of the Haversine",
// 1984). Clients see scores and distances, so the 52 bits, the latitude limit, the earth's radius
// and the order of the floating-point operations must match Redis's.

/// A position in degrees.
struct GeoPoint {
    static let longitudeMax = 180.0
    /// The edge of the square map of the web; there are no positions nearer to the poles.
    static let latitudeMax = 85.05112878

    var longitude: Double
    var latitude: Double

    init(longitude: Double, latitude: Double) {
        self.longitude = longitude
        self.latitude = latitude
    }

    /// The position that a score stands for: the middle of a cell of `stepMax` halvings.
    init(score: Double) {
        let area = GeoCell(bits: Self.integer(score), step: GeoCell.stepMax).area
        longitude = min(
            max((area.west + area.east) / 2, -Self.longitudeMax), Self.longitudeMax)
        latitude = min(
            max((area.south + area.north) / 2, -Self.latitudeMax), Self.latitudeMax)
    }

    /// Converts a score as C does on x86-64: the score may be any, because ZADD can set it.
    private static func integer(_ score: Double) -> UInt64 {
        func truncated(_ value: Double) -> UInt64 {
            UInt64(bitPattern: Int64(exactly: value.rounded(.towardZero)) ?? .min)
        }
        return score < 0x1p63 ? truncated(score) : truncated(score - 0x1p63) ^ 1 << 63
    }

    /// Meters to another position, on a sphere (haversine formula); infinity if they are clearly more
    /// than `limit`, which takes less time to find out.
    func distance(to other: GeoPoint, limit: Double = .infinity) -> Double {
        // The margin is for rounding.
        let limit = limit * 1.000001
        guard latitudeDistance(to: other) <= limit else { return .infinity }
        let v = Trigonometry.sin((Self.radians(other.longitude) - Self.radians(longitude)) / 2)
        guard v != 0 else { return latitudeDistance(to: other) }
        let (one, two) = (Self.radians(latitude), Self.radians(other.latitude))
        let u = Trigonometry.sin((two - one) / 2)
        let a = u * u + Trigonometry.cos(one) * Trigonometry.cos(two) * v * v
        let sine = min(a.squareRoot(), 1)
        // A straight line through the earth is shorter than the way along its surface.
        guard 2 * Self.earthRadius * sine <= limit else { return .infinity }
        return 2 * Self.earthRadius * Trigonometry.asin(sine)
    }

    /// Meters to the latitude of another position.
    func latitudeDistance(to other: GeoPoint) -> Double {
        Self.earthRadius * abs(Self.radians(other.latitude) - Self.radians(latitude))
    }

    /// Meters; the radius of a sphere that is similar to the earth (WGS 84, quadratic mean).
    static let earthRadius = 6372797.560856

    static func radians(_ degrees: Double) -> Double { degrees * (Double.pi / 180) }
    static func degrees(_ radians: Double) -> Double { radians / (Double.pi / 180) }
}

/// A cell of the map after `step` halvings of its width and height, as in a geohash.
///
/// Two bits stand for each step, the later ones lower: the odd bit for east or west, the even one
/// for north or south. With `stepMax` steps these are the 52 bits that a score can hold, so cells
/// are ranges of scores.
struct GeoCell: Equatable {
    static let stepMax = 26

    var bits: UInt64
    var step: Int

    init(bits: UInt64, step: Int) {
        self.bits = bits
        self.step = step
    }

    /// The cell that contains a position.
    init(_ point: GeoPoint, step: Int, latitudeMax: Double = GeoPoint.latitudeMax) {
        func index(_ value: Double, _ max: Double) -> UInt64 {
            UInt64((value + max) / (max + max) * Double(1 << step))
        }
        bits =
            Self.spread(index(point.latitude, latitudeMax))
            | Self.spread(index(point.longitude, GeoPoint.longitudeMax)) << 1
        self.step = step
    }

    /// Moves the lower 32 bits to the even positions.
    private static func spread(_ value: UInt64) -> UInt64 {
        var bits = value & 0xFFFF_FFFF
        bits = (bits | bits << 16) & 0x0000_FFFF_0000_FFFF
        bits = (bits | bits << 8) & 0x00FF_00FF_00FF_00FF
        bits = (bits | bits << 4) & 0x0F0F_0F0F_0F0F_0F0F
        bits = (bits | bits << 2) & 0x3333_3333_3333_3333
        return (bits | bits << 1) & 0x5555_5555_5555_5555
    }

    /// Collects the bits at the even positions.
    private static func gather(_ value: UInt64) -> UInt32 {
        var bits = value & 0x5555_5555_5555_5555
        bits = (bits | bits >> 1) & 0x3333_3333_3333_3333
        bits = (bits | bits >> 2) & 0x0F0F_0F0F_0F0F_0F0F
        bits = (bits | bits >> 4) & 0x00FF_00FF_00FF_00FF
        bits = (bits | bits >> 8) & 0x0000_FFFF_0000_FFFF
        return UInt32(truncatingIfNeeded: bits | bits >> 16)
    }

    /// The cell's borders in degrees.
    var area: (west: Double, south: Double, east: Double, north: Double) {
        func degrees(_ index: UInt32, _ max: Double) -> Double {
            -max + Double(index) / Double(1 << step) * (max + max)
        }
        let (x, y) = (Self.gather(bits >> 1), Self.gather(bits))
        return (
            degrees(x, GeoPoint.longitudeMax), degrees(y, GeoPoint.latitudeMax),
            degrees(x &+ 1, GeoPoint.longitudeMax), degrees(y &+ 1, GeoPoint.latitudeMax)
        )
    }

    /// The cell's scores, without the upper bound.
    var scores: Range<Double> {
        let shift = UInt64(52 - 2 * step)
        return Double(bits << shift)..<Double((bits + 1) << shift)
    }

    /// The cell `east` columns and `north` rows away. The map has no border: beyond it comes the
    /// opposite side.
    func moved(east: Int, north: Int) -> GeoCell {
        // Positions on the last meridian or parallel have an index of their own, one too many. It
        // only disappears with a move, as in Redis.
        func moved(_ index: UInt32, by steps: Int) -> UInt64 {
            guard steps != 0 else { return UInt64(index) }
            return UInt64(index &+ UInt32(truncatingIfNeeded: steps)) & (1 << UInt64(step) - 1)
        }
        let (x, y) = (moved(Self.gather(bits >> 1), by: east), moved(Self.gather(bits), by: north))
        return GeoCell(bits: Self.spread(y) | Self.spread(x) << 1, step: step)
    }
}
