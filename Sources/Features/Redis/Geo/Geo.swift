internal import Bytes
internal import Commands
internal import RESP
internal import Store

/// The geo commands. Positions are members of sorted sets whose scores are cells of a map
/// (`GeoCell`).
enum Geo {
    static func geoadd(_ context: inout CommandContext, _ request: borrowing Request) {
        var (onlyNew, onlyOld, countsChanges) = (false, false, false)
        var start = 2
        while start < request.count {
            if request.matches(start, "nx") {
                onlyNew = true
            } else if request.matches(start, "xx") {
                onlyOld = true
            } else if request.matches(start, "ch") {
                countsChanges = true
            } else {
                break
            }
            start += 1
        }
        let arguments = request.count - start
        guard arguments % 3 == 0, !(onlyNew && onlyOld) else {
            return context.reply.error(ErrorText.syntax)
        }
        var scores: [Double] = []
        for position in stride(from: start, to: request.count, by: 3) {
            guard let point = context.geoPoint(request, position) else { return }
            scores.append(Double(GeoCell(containing: point).code))
        }
        guard !scores.isEmpty else { return context.reply.error(ErrorText.syntax) }
        guard
            let set = onlyOld
                ? context.sortedSet(request[1], orElse: Missing.zero)?.value
                : context.sortedSetOrNew(request[1])
        else { return }
        var count = 0
        var isChanged = false
        for (index, score) in scores.enumerated() {
            let member = request[start + 3 * index + 2]
            let old = set.score(of: member)
            guard old == nil ? !onlyOld : !onlyNew else { continue }
            _ = set.set(member, score: score, limits: context.keyspace.limits)
            if old != score { isChanged = true }
            if old == nil || countsChanges && old != score { count += 1 }
        }
        if isChanged { context.note(.sortedSet, "zadd", request[1]) }
        context.reply.integer(Int64(count))
    }

    static func geodist(_ context: inout CommandContext, _ request: borrowing Request) {
        guard request.count <= 5 else { return context.reply.error(ErrorText.syntax) }
        guard let unit = request.count == 5 ? context.geoUnit(request, 4) : 1 else { return }
        guard let set = context.sortedSet(request[1], orElse: Missing.null)?.value else {
            return
        }
        if let one = set.score(of: request[2]), let other = set.score(of: request[3]) {
            let distance = GeoPoint(score: one).distance(to: GeoPoint(score: other))
            context.reply.distance(distance / unit)
        } else {
            context.reply.null()
        }
    }

    static func geopos(_ context: inout CommandContext, _ request: borrowing Request) {
        SortedSets.forEachScore(&context, request) { reply, score in
            if let score { reply.point(GeoPoint(score: score)) } else { reply.nullArray() }
        }
    }

    static func geohash(_ context: inout CommandContext, _ request: borrowing Request) {
        SortedSets.forEachScore(&context, request) { reply, score in
            guard let score else { return reply.null() }
            // The usual geohash divides the whole globe, and not only up to 85 degrees.
            let code = GeoCell(containing: GeoPoint(score: score), latitudeMax: 90).code
            var text = ByteBuffer()
            for i in 1...10 {
                text.append(geohashAlphabet[Int(code >> UInt64(52 - 5 * i) & 31)])
            }
            // 52 bits are ten characters and a half; Redis prints the eleventh as zero.
            text.append(UInt8(ascii: "0"))
            reply.bulk(text.readable)
        }
    }

    private static let geohashAlphabet = Array("0123456789bcdefghjkmnpqrstuvwxyz".utf8)
}

// Parsing of arguments. Each writes the error reply and returns nil if they are invalid.
extension CommandContext {
    /// The position whose longitude and latitude begin at an argument.
    mutating func geoPoint(_ request: borrowing Request, _ position: Int) -> GeoPoint? {
        guard let longitude = request.double(at: position),
            let latitude = request.double(at: position + 1)
        else { return refuse(ErrorText.notAFloat) }
        guard abs(longitude) <= GeoPoint.longitudeMax, abs(latitude) <= GeoPoint.latitudeMax else {
            reply.openError("ERR invalid longitude,latitude pair ")
            FixedText.append(longitude, to: &reply.bytes)
            reply.errorText(",")
            FixedText.append(latitude, to: &reply.bytes)
            reply.closeError()
            return nil
        }
        return GeoPoint(longitude: longitude, latitude: latitude)
    }

    /// A unit of length in meters.
    mutating func geoUnit(_ request: borrowing Request, _ position: Int) -> Double? {
        if request.matches(position, "m") { return 1 }
        if request.matches(position, "km") { return 1000 }
        if request.matches(position, "ft") { return 0.3048 }
        if request.matches(position, "mi") { return 1609.34 }
        return refuse("ERR unsupported unit provided. please use M, KM, FT, MI")
    }
}

extension ReplyWriter {
    /// A distance with four digits after the point.
    mutating func distance(_ distance: Double) {
        let scaled = Int64((distance * 10000).rounded(.toNearestOrEven))
        var text = ByteBuffer()
        text.append(decimal: scaled / 10000)
        text.append(UInt8(ascii: "."))
        let fraction = scaled % 10000
        text.append(repeating: UInt8(ascii: "0"), count: 4 - IntegerText.decimalCount(fraction))
        text.append(decimal: fraction)
        bulk(text.readable)
    }

    /// The longitude and latitude of a position.
    mutating func point(_ point: GeoPoint) {
        array(2)
        longDouble(LongDouble(point.longitude))
        longDouble(LongDouble(point.latitude))
    }
}
