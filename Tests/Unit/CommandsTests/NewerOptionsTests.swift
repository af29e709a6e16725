import Testing

@testable import Commands
@testable import Redis

/// What the differential test cannot show, because the references behave otherwise.
@Suite struct NewerOptionsTests {
    @Test func `an invalid comparison in SET has one reply and changes nothing`() {
        replay(
            """
            set a 1 => +OK
            set a 2 ifdeq short get => -ERR must be exactly 16 hexadecimal characters
            set a 2 ifne 3 nx => -ERR syntax error
            msetex 1 a 2 ifne 3 => -ERR syntax error
            get a => $1 1
            """)
    }

    @Test func `a polygon may span the map, or have no area`() {
        replay(
            """
            geoadd g 1 1 a 179.9 85 b => :2
            geosearch g bypolygon 4 -170 0 170 0 170 10 -170 10 => *1 $1 a
            geosearch g bypolygon 4 -180 -85.05112878 180 -85.05112878 180 85.05112878 -180 85.05112878 => *2 $1 a $1 b
            geosearch g bypolygon 3 0 0 0 0 0 0 => *0
            geosearch g bypolygon 3 170 0 -170 0 175 10 withdist => *1 *2 $1 a $13 19451748.1938
            """)
    }

    @Test func `a polygon search refuses too much work before it stores`() {
        let members = (0..<12000).map { "1 1 m\($0)" }.joined(separator: " ")
        let polygon = "bypolygon 12000" + String(repeating: " 0 0 5 0 0 5", count: 4000)
        let error = "-ERR The polygon has too many vertices for the number of members near it"
        replay(
            """
            geoadd g \(members) => :12000
            geosearch g \(polygon) => \(error)
            geosearchstore g g \(polygon) => \(error)
            zcard g => :12000
            """)
    }

    @Test func `atan2 inverts sine and cosine in all quadrants`() {
        for angle in stride(from: -3.125, through: 3.125, by: 0.125) {
            let found = Trigonometry.atan2(3 * Trigonometry.sin(angle), 3 * Trigonometry.cos(angle))
            #expect(abs(found - angle) < 1e-15)
        }
        #expect(Trigonometry.atan2(0, 0) == 0)
    }
}
