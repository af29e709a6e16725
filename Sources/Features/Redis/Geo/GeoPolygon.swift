/// The shape of GEOSEARCH BYPOLYGON. As in Valkey, its edges are straight in longitude and latitude, and none crosses
/// longitude 180.
struct GeoPolygon {
    /// The most members times vertices in one search, which then takes a fraction of a second. Reads have this limit too,
    /// because the size of neither the data nor the request bounds the product.
    static let edgeTestsMax = 1 << 27

    /// At least three.
    let vertices: [GeoPoint]

    /// Where distances are measured from: the mean of the vertices in space, projected onto the sphere.
    var center: GeoPoint {
        var (x, y, z) = (0.0, 0.0, 0.0)
        for vertex in vertices {
            let longitude = GeoPoint.radians(vertex.longitude)
            let latitude = GeoPoint.radians(vertex.latitude)
            let radius = Trigonometry.cos(latitude)
            x += radius * Trigonometry.cos(longitude)
            y += radius * Trigonometry.sin(longitude)
            z += Trigonometry.sin(latitude)
        }
        return GeoPoint(
            longitude: GeoPoint.degrees(Trigonometry.atan2(y, x)),
            latitude: GeoPoint.degrees(Trigonometry.atan2(z, (x * x + y * y).squareRoot())))
    }

    /// A corner of the bounding box: the south-western for `min`, the north-eastern for `max`.
    func corner(_ extreme: (Double, Double) -> Double) -> GeoPoint {
        vertices.reduce(vertices[0]) {
            GeoPoint(
                longitude: extreme($0.longitude, $1.longitude),
                latitude: extreme($0.latitude, $1.latitude))
        }
    }

    /// The even-odd rule: whether a ray from the point to the east crosses an odd number of edges.
    func contains(_ point: GeoPoint) -> Bool {
        var isInside = false
        var start = vertices[vertices.count - 1]
        for end in vertices {
            defer { start = end }
            guard (start.latitude > point.latitude) != (end.latitude > point.latitude) else {
                continue
            }
            let fraction = (point.latitude - end.latitude) / (start.latitude - end.latitude)
            let crossing = end.longitude + fraction * (start.longitude - end.longitude)
            if point.longitude < crossing { isInside.toggle() }
        }
        return isInside
    }
}
