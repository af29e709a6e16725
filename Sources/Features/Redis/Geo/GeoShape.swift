// A search must turn a shape on the sphere into ranges of scores:
//
// 1. Bound the shape by two parallels and two meridians. That is a rectangle of `GeoCell`s, or two if it crosses longitude 180.
// 2. Cover the rectangles with tiles: aligned squares of 2^level by 2^level cells, as small as `tilesMax` allows. The Morton
//    codes within a tile share all but their last 2 * level bits, so a tile is one range of scores.
// 3. Sort the ranges and join those that touch.
//
// The search then tests each member in these ranges. It meets them in the order of their scores, however the tiles were chosen.
// A logged search is charged for the members that it tests, so the tiles must be the same on every replica: see `Trigonometry`.

/// The circle, box or polygon in which GEORADIUS and GEOSEARCH look for members.
struct GeoShape {
    enum Form {
        case circle(radius: Double)
        case box(width: Double, height: Double)
        case polygon(GeoPolygon)
    }

    var center: GeoPoint
    var form: Form
    /// The unit of `form` in meters.
    var unit: Double

    /// Meters from the center to a position; nil if that is outside.
    func distance(to point: GeoPoint) -> Double? {
        switch form {
        case .circle(let radius):
            let distance = center.distance(to: point, limit: radius * unit)
            return distance > radius * unit ? nil : distance
        case .box(let width, let height):
            guard point.latitudeDistance(to: center) <= height * unit / 2 else { return nil }
            let sameLatitude = GeoPoint(longitude: center.longitude, latitude: point.latitude)
            let half = width * unit / 2
            guard point.distance(to: sameLatitude, limit: half) <= half else { return nil }
            return center.distance(to: point)
        case .polygon(let polygon):
            return polygon.contains(point) ? center.distance(to: point) : nil
        }
    }

    /// The number of a polygon's edges; 0 for other forms.
    var edges: Int { if case .polygon(let polygon) = form { polygon.vertices.count } else { 0 } }

    /// Each tile costs two searches in the sorted set. Fewer and larger ones hold more members that are outside the shape.
    static let tilesMax = 16

    /// Disjoint ranges in ascending order, at most `tilesMax`, that hold the score of every position in the shape.
    var scoreRanges: [Range<Double>] {
        let rectangles = bounds
        var level = 0
        while rectangles.reduce(0, { $0 + $1.tileCount(level) }) > Self.tilesMax { level += 1 }
        var ranges: [Range<Double>] = []
        for first in rectangles.flatMap({ $0.tileCodes(level) }).sorted() {
            let end = Double(first + 1 << (2 * level))
            if let last = ranges.last, Double(first) <= last.upperBound {
                ranges[ranges.count - 1] = last.lowerBound..<end
            } else {
                ranges.append(Double(first)..<end)
            }
        }
        return ranges
    }

    /// Rectangles that together contain the shape.
    private var bounds: [Rectangle] {
        switch form {
        case .circle(let radius): bounds(halfWidth: angle(radius), halfHeight: angle(radius))
        case .box(let width, let height):
            bounds(halfWidth: angle(width / 2), halfHeight: angle(height / 2))
        case .polygon(let polygon):
            [
                Rectangle(
                    southWest: GeoCell(containing: polygon.corner(min)),
                    northEast: GeoCell(containing: polygon.corner(max)))
            ]
        }
    }

    /// Rectangles that together contain every point within these angles of the center, in radians.
    private func bounds(halfWidth: Double, halfHeight: Double) -> [Rectangle] {
        // In degrees, about two cells. It absorbs all rounding, including that of codes above 2^53 to scores.
        let margin = 1e-5
        let latitudeReach = GeoPoint.degrees(halfHeight) + margin
        let south = max(center.latitude - latitudeReach, -GeoPoint.latitudeMax)
        let north = min(center.latitude + latitudeReach, GeoPoint.latitudeMax)
        let reach = longitudeReach(halfWidth, upTo: max(-south, north)) + margin
        // What extends beyond one side of the map comes in on the other.
        return [-360.0, 0, 360].compactMap { shift in
            let west = max(center.longitude + shift - reach, -GeoPoint.longitudeMax)
            let east = min(center.longitude + shift + reach, GeoPoint.longitudeMax)
            guard west <= east else { return nil }
            return Rectangle(
                southWest: GeoCell(containing: GeoPoint(longitude: west, latitude: south)),
                northEast: GeoCell(containing: GeoPoint(longitude: east, latitude: north)))
        }
    }

    /// A length in `unit` as an angle at the earth's center, in radians. No two positions are further apart than pi.
    private func angle(_ length: Double) -> Double {
        min(length * unit / GeoPoint.earthRadius, .pi)
    }

    /// The most degrees of longitude between the center and a position in the shape.
    ///
    /// By the haversine formula, positions at the latitudes a and b whose distance is the angle d differ in longitude by an l with
    /// sin(l / 2) <= sin(d / 2) / sqrt(cos a * cos b). A circle measures from its center, and a box along each position's own
    /// parallel. The map ends before the poles, so no cosine is zero.
    ///
    /// - Parameters:
    ///   - halfWidth: the greatest d, in radians.
    ///   - latitude: the shape's greatest distance from the equator, in degrees.
    private func longitudeReach(_ halfWidth: Double, upTo latitude: Double) -> Double {
        var cosine = Trigonometry.cos(GeoPoint.radians(latitude))
        if case .circle = form {
            cosine = (cosine * Trigonometry.cos(GeoPoint.radians(center.latitude))).squareRoot()
        }
        // Near 1 the arcsine magnifies rounding errors, so round up first.
        let sine = Trigonometry.sin(halfWidth / 2) / cosine * (1 + 1e-9)
        return GeoPoint.degrees(2 * Trigonometry.asin(min(sine, 1)))
    }
}

/// The cells between two corners, inclusive.
private struct Rectangle {
    let southWest: GeoCell
    let northEast: GeoCell

    /// The number of tiles that it touches.
    func tileCount(_ level: Int) -> Int { columns(level).count * rows(level).count }

    /// The lowest code in each tile that it touches.
    func tileCodes(_ level: Int) -> [UInt64] {
        columns(level).flatMap { column in
            rows(level).map { GeoCell(column: column << level, row: $0 << level).code }
        }
    }

    private func columns(_ level: Int) -> ClosedRange<UInt64> {
        (southWest.column >> level)...(northEast.column >> level)
    }

    private func rows(_ level: Int) -> ClosedRange<UInt64> {
        (southWest.row >> level)...(northEast.row >> level)
    }
}
