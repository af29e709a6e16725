internal import CSearch
internal import RESP

/// A point on the earth, in degrees.
public struct Place {
    let longitude: Double
    let latitude: Double

    /// The limit of Redis's projection.
    private static let latitudeMax = 85.05112878
    /// In metres, as in Redis.
    private static let earthRadius = 6_372_797.560856
    /// Of each coordinate in `packed`. A step is at most 0.6 m.
    private static let steps = Double(1 << 26)

    /// Nil if a coordinate is out of range.
    public init?(longitude: Double, latitude: Double) {
        guard abs(longitude) <= 180, abs(latitude) <= Self.latitudeMax else { return nil }
        self.longitude = longitude
        self.latitude = latitude
    }

    /// Parses `longitude,latitude`. A blank may stand for the comma.
    public init?(_ text: Span<UInt8>) {
        let text = text.trimmed
        guard text.count <= 128 else { return nil }
        var (comma, blank): (Int?, Int?)
        for at in text.indices.reversed() {
            if text[at] == UInt8(ascii: ",") { comma = at }
            if text[at] == UInt8(ascii: " ") { blank = at }
        }
        guard let middle = comma ?? blank,
            let longitude = FloatText.parse(text.extracting(first: middle).trimmed),
            let latitude = FloatText.parse(text.extracting(droppingFirst: middle + 1).trimmed)
        else { return nil }
        self.init(longitude: longitude, latitude: latitude)
    }

    /// Both coordinates as one integer that a `NumberColumn` orders by latitude.
    var packed: Double {
        Self.step(latitude, of: Self.latitudeMax) * Self.steps + Self.step(longitude, of: 180)
    }

    init(packed: Double) {
        let row = (packed / Self.steps).rounded(.down)
        latitude = ((row + 0.5) / Self.steps * 2 - 1) * Self.latitudeMax
        longitude = (packed - row * Self.steps + 0.5) / Self.steps * 360 - 180
    }

    private static func step(_ degrees: Double, of limit: Double) -> Double {
        min(steps - 1, max(0, ((degrees + limit) / (2 * limit) * steps).rounded(.down)))
    }

    /// The `packed` values of all places within this many metres, and of others at their latitudes.
    func band(within metres: Double) -> ClosedRange<Double> {
        let degrees = metres / Self.earthRadius * 180 / .pi
        let (south, north) = (
            Self.step(latitude - degrees, of: Self.latitudeMax),
            Self.step(latitude + degrees, of: Self.latitudeMax)
        )
        return south * Self.steps...(north + 1) * Self.steps
    }

    /// The haversine distance in metres.
    public func distance(to other: Place) -> Double {
        let radians = Double.pi / 180
        let north = skein_sin((other.latitude - latitude) * radians / 2)
        let east = skein_sin((other.longitude - longitude) * radians / 2)
        let square =
            north * north
            + skein_cos(latitude * radians) * skein_cos(other.latitude * radians) * east * east
        return 2 * Self.earthRadius * skein_asin(min(1, square.squareRoot()))
    }
}
