/// A position in degrees.
///
/// Clients see and store distances, so the earth's radius and the rounding must stay as they are: they give Redis's results.
struct GeoPoint {
    static let longitudeMax = 180.0
    /// The edge of the Web Mercator map; there are no positions nearer to the poles.
    static let latitudeMax = 85.05112878

    var longitude: Double
    var latitude: Double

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

extension GeoPoint {
    /// The position that a score stands for.
    init(score: Double) { self = GeoCell(score: score).center }
}
