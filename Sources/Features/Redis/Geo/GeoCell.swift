/// A cell of the grid on which positions are stored: 2^26 columns from west to east, and as many rows from south to north.
///
/// A member's score is the Morton code of its cell, as in a geohash (Niemeyer, 2008): the bits of the column alternate with
/// those of the row. A cell includes its western and southern border, so longitude 180 and the highest latitude have a
/// column and a row of their own, number 2^26. Scores are stored and clients read them, so none of this may change.
struct GeoCell {
    private static let cellsPerAxis = 0x1p26

    var column: UInt64
    var row: UInt64

    /// The Morton code.
    var code: UInt64 { Self.spread(column) << 1 | Self.spread(row) }

    /// The middle of the cell, or the nearest position if that is off the map.
    var center: GeoPoint {
        func middle(of index: UInt64, _ limit: Double) -> Double {
            func border(_ index: UInt64) -> Double {
                Double(index) / Self.cellsPerAxis * (2 * limit) - limit
            }
            return min((border(index) + border(index + 1)) / 2, limit)
        }
        return GeoPoint(
            longitude: middle(of: column, GeoPoint.longitudeMax),
            latitude: middle(of: row, GeoPoint.latitudeMax))
    }

    // "Interleave bits by Binary Magic Numbers", from Sean Anderson's Bit Twiddling Hacks.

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
    private static func gather(_ value: UInt64) -> UInt64 {
        var bits = value & 0x5555_5555_5555_5555
        bits = (bits | bits >> 1) & 0x3333_3333_3333_3333
        bits = (bits | bits >> 2) & 0x0F0F_0F0F_0F0F_0F0F
        bits = (bits | bits >> 4) & 0x00FF_00FF_00FF_00FF
        bits = (bits | bits >> 8) & 0x0000_FFFF_0000_FFFF
        return (bits | bits >> 16) & 0xFFFF_FFFF
    }
}

extension GeoCell {
    /// The cell of a position, on a grid that reaches from `-latitudeMax` to `latitudeMax`.
    init(containing point: GeoPoint, latitudeMax: Double = GeoPoint.latitudeMax) {
        func index(_ degrees: Double, _ limit: Double) -> UInt64 {
            UInt64((degrees + limit) / (2 * limit) * Self.cellsPerAxis)
        }
        self.init(
            column: index(point.longitude, GeoPoint.longitudeMax),
            row: index(point.latitude, latitudeMax))
    }

    /// The cell of any score, also one that ZADD has set. Those out of range convert as in C on x86-64.
    init(score: Double) {
        func truncated(_ value: Double) -> UInt64 {
            UInt64(bitPattern: Int64(exactly: value.rounded(.towardZero)) ?? .min)
        }
        let code = score < 0x1p63 ? truncated(score) : truncated(score - 0x1p63) ^ 1 << 63
        self.init(column: Self.gather(code >> 1), row: Self.gather(code))
    }
}
