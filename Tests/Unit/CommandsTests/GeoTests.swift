import Bytes
import Testing

@testable import Commands
@testable import Redis

@Suite struct `Geo commands` {
    /// The comparison with redis-server shows that distances are right. This shows that they are the
    /// same on every processor, because a logged command may store them.
    @Test func `trigonometry gives the same bits everywhere`() {
        #expect(Trigonometry.sin(0.5).bitPattern == 0x3FDE_AEE8_744B_05F0)
        #expect(Trigonometry.sin(3).bitPattern == 0x3FC2_1038_6DB6_D55B)
        #expect(Trigonometry.cos(1.5).bitPattern == 0x3FB2_1BD5_4FC5_F9A7)
        #expect(Trigonometry.cos(-2.5).bitPattern == 0xBFE9_A2F7_EF85_8B7D)
        #expect(Trigonometry.asin(0.3).bitPattern == 0x3FD3_8015_9E14_F6FF)
        #expect(Trigonometry.asin(0.9).bitPattern == 0x3FF1_EA93_705F_A172)
        #expect(Trigonometry.asin(1) == .pi / 2)
        #expect(Trigonometry.asin(0) == 0)
    }

    @Test(arguments: 1...4 as ClosedRange<UInt64>)
    func `a search finds exactly the members that a full scan finds`(seed: UInt64) {
        var random = SeededGenerator(seed: seed)
        var found = 0
        for _ in 0..<150 {
            // From a centimeter to more than the earth's circumference.
            let size = Double(1 << random.below(33)) / 100 * (1 + random.fraction())
            let height = random.below(2) == 0 ? size : size * 8 * random.fraction()
            let isBox = random.below(2) == 0
            let shape = GeoShape(
                center: random.point(),
                form: isBox ? .box(width: size, height: height) : .circle(radius: size), unit: 1)
            let run = Runner()
            var inside: [(score: Double, name: String)] = []
            for number in 0..<60 {
                let point = number < 10 ? random.point() : random.point(atBorderOf: shape)
                let name = "m\(100 + number)"
                _ = run("GEOADD", "k", "\(point.longitude)", "\(point.latitude)", name)
                let score = Double(GeoCell(containing: point).code)
                if shape.distance(to: GeoPoint(score: score)) != nil {
                    inside.append((score, name))
                }
            }
            found += inside.count
            let names = inside.sorted { $0 < $1 }.map { bulk($0.name) }
            let center = shape.center
            var search = [
                "GEOSEARCH", "k", "FROMLONLAT", "\(center.longitude)", "\(center.latitude)",
            ]
            search +=
                isBox ? ["BYBOX", "\(size)", "\(height)", "m"] : ["BYRADIUS", "\(size)", "m"]
            for (options, expected) in [
                ([], names[...]), (["COUNT", "3", "ANY"], names.prefix(3)),
            ] {
                let reply = run.run((search + options).map { Array($0.utf8) })
                #expect(reply == "*\(expected.count)\r\n" + expected.joined(), "\(search)")
            }
            #expect(shape.scoreRanges.count <= GeoShape.tilesMax)
        }
        #expect(found > 2000)
    }

    @Test(arguments: [0, 1, 1e3, 1e5] as [Double], [0, 13.4, 180] as [Double])
    func `a search examines little more than its shape`(radius: Double, longitude: Double) {
        let center = GeoPoint(longitude: longitude, latitude: 0)
        let shape = GeoShape(center: center, form: .circle(radius: radius), unit: 1)
        let cells = shape.scoreRanges.reduce(0) { $0 + ($1.upperBound - $1.lowerBound) }
        // At the equator a cell is 0.6 m wide and 0.28 m high.
        let side = 2 * radius + 3
        #expect(cells * 0.6 * 0.28 < 6 * side * side)
    }

    @Test func `an infinite shape holds the corners of the map`() {
        let run = Runner()
        _ = run("GEOADD", "k", "-180", "-85.05112878", "a", "180", "85.05112878", "b")
        let both = "*2\r\n" + bulk("a") + bulk("b")
        #expect(run("GEOSEARCH", "k", "FROMMEMBER", "a", "BYRADIUS", "inf", "km") == both)
        #expect(run("GEOSEARCH", "k", "FROMMEMBER", "b", "BYBOX", "inf", "inf", "km") == both)
    }
}

extension SeededGenerator {
    fileprivate mutating func fraction() -> Double { Double(below(1 << 53)) / 0x1p53 }

    /// Often on or near an edge of the map, or where the largest tiles meet.
    fileprivate mutating func point() -> GeoPoint {
        func coordinate(_ limit: Double) -> Double {
            let sign: Double = below(2) == 0 ? 1 : -1
            let offset = below(4) == 0 ? 0 : limit * fraction() / Double(1 << below(26))
            return sign * [limit * fraction(), offset, limit - offset][Int(below(3))]
        }
        return GeoPoint(
            longitude: coordinate(GeoPoint.longitudeMax), latitude: coordinate(GeoPoint.latitudeMax)
        )
    }

    /// Bisects the way from the center in a random direction, to where it leaves the shape or the map.
    fileprivate mutating func point(atBorderOf shape: GeoShape) -> GeoPoint {
        let east = 360 * fraction() - 180
        let north = (360 * fraction() - 180) / Double(1 << below(6))
        func point(_ share: Double) -> GeoPoint {
            let latitude = shape.center.latitude + share * north
            return GeoPoint(
                longitude: (shape.center.longitude + share * east).remainder(dividingBy: 360),
                latitude: min(max(latitude, -GeoPoint.latitudeMax), GeoPoint.latitudeMax))
        }
        var share = 0.0
        for step in 1...32 {
            let further = share + 1 / Double(1 << step)
            if shape.distance(to: point(further)) != nil { share = further }
        }
        return point(share)
    }
}
