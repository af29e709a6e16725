// Proximity search on a geohash grid: choose a cell size from the search radius, then scan the
// center's cell and its eight neighbors. The source of the rules for the cell size and for the order
// of the neighbors is Redis's GEOSEARCH. They must match, because they determine the order of an
// unsorted reply and the members that COUNT ANY returns.

/// The circle or box in which GEORADIUS and GEOSEARCH look for members.
struct GeoShape {
    enum Form {
        case circle(radius: Double)
        case box(width: Double, height: Double)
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
        }
    }

    /// The cells that cover the shape: the center's, and those around it that the shape reaches.
    /// Results without an order come in the order of these cells, so it is that of Redis.
    var cells: [GeoCell] {
        var step = self.step
        var cell = GeoCell(center, step: step)
        var isReached = { (east: Int, north: Int) in true }
        if step > 1 {
            let bounds = bounds
            if cell.moved(east: 0, north: 1).area.north < bounds.north
                || cell.moved(east: 0, north: -1).area.south > bounds.south
                || cell.moved(east: 1, north: 0).area.east < bounds.east
                || cell.moved(east: -1, north: 0).area.west > bounds.west
            {
                step -= 1
                cell = GeoCell(center, step: step)
            }
            let area = cell.area
            if step > 1 {
                isReached = { east, north in
                    !(north < 0 && area.south < bounds.south)
                        && !(north > 0 && area.north > bounds.north)
                        && !(east < 0 && area.west < bounds.west)
                        && !(east > 0 && area.east > bounds.east)
                }
            }
        }
        var cells = [cell]
        for (east, north) in [
            (0, 1), (0, -1), (1, 0), (-1, 0), (1, 1), (-1, 1), (1, -1), (-1, -1),
        ] where isReached(east, north) {
            let neighbor = cell.moved(east: east, north: north)
            // On a map of four cells, the neighbors on both sides are the same.
            if cells.count == 1 || neighbor != cells.last { cells.append(neighbor) }
        }
        return cells
    }

    /// The number of halvings after which nine cells usually cover the shape.
    private var step: Int {
        var reach: Double
        switch form {
        case .circle(let radius): reach = radius * unit
        case .box(let width, let height):
            reach = (width / 2 * (width / 2) + height / 2 * (height / 2)).squareRoot() * unit
        }
        guard reach > 0 else { return GeoCell.stepMax }
        var step = -1
        // Half the width of the map, in meters at the equator.
        while reach < 20037726.37 {
            reach *= 2
            step += 1
        }
        // Cells are narrower near the poles.
        if abs(center.latitude) > 66 { step -= 1 }
        if abs(center.latitude) > 80 { step -= 1 }
        return min(max(step, 1), GeoCell.stepMax)
    }

    /// The borders of the shape in degrees.
    private var bounds: (west: Double, south: Double, east: Double, north: Double) {
        let (width, height) =
            switch form {
            case .circle(let radius): (unit * radius, unit * radius)
            case .box(let width, let height): (unit * (width / 2), unit * (height / 2))
            }
        let tall = GeoPoint.degrees(height / GeoPoint.earthRadius)
        let widest = GeoPoint.radians(center.latitude + (center.latitude < 0 ? -tall : tall))
        let wide = GeoPoint.degrees(
            width / GeoPoint.earthRadius / Trigonometry.cos(widest))
        return (
            center.longitude - wide, center.latitude - tall,
            center.longitude + wide, center.latitude + tall
        )
    }
}
