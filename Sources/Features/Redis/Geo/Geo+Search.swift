internal import Bytes
internal import Commands
internal import RESP
internal import Store

// GEOSEARCH, GEORADIUS and their variants.
extension Geo {
    static func georadius(_ context: inout CommandContext, _ request: borrowing Request) {
        search(&context, request, GeoForm(kind: .radius, mayStore: true))
    }

    static func georadiusRO(_ context: inout CommandContext, _ request: borrowing Request) {
        search(&context, request, GeoForm(kind: .radius, mayStore: false))
    }

    static func georadiusbymember(_ context: inout CommandContext, _ request: borrowing Request) {
        search(&context, request, GeoForm(kind: .radiusByMember, mayStore: true))
    }

    static func georadiusbymemberRO(_ context: inout CommandContext, _ request: borrowing Request) {
        search(&context, request, GeoForm(kind: .radiusByMember, mayStore: false))
    }

    static func geosearch(_ context: inout CommandContext, _ request: borrowing Request) {
        search(&context, request, GeoForm(kind: .search, mayStore: false))
    }

    static func geosearchstore(_ context: inout CommandContext, _ request: borrowing Request) {
        search(&context, request, GeoForm(kind: .search, mayStore: true))
    }

    private static func search(
        _ context: inout CommandContext, _ request: borrowing Request, _ form: GeoForm
    ) {
        let found = context.find(request[form.source], .sortedSet)
        if case .refused = found { return }
        let set = found.handle.map { context.keyspace.sortedSet($0) }
        guard let query = GeoQuery(&context, request, form, set),
            let hits = context.hits(query, set)
        else { return }
        guard let target = query.target else {
            context.replyHits(hits, query)
            return
        }
        let result = SortedSetValue(order: context.keyspace.order)
        var meter = ResultMeter(context)
        for hit in hits.list where meter.add(hits.member(hit), trees: 2) {
            let score = query.storesDistance ? hit.distance / query.shape.unit : hit.score
            _ = result.set(hits.member(hit), score: score, limits: context.keyspace.limits)
        }
        guard context.isComplete(meter) else { return }
        let event: StaticString = form.kind == .search ? "geosearchstore" : "georadiusstore"
        context.store(result, count: result.count, at: request[target], .sortedSet, event)
    }
}

/// What a command's name says about its arguments.
private struct GeoForm {
    enum Kind {
        /// GEORADIUS key longitude latitude radius unit
        case radius
        /// GEORADIUSBYMEMBER key member radius unit
        case radiusByMember
        /// GEOSEARCH key, GEOSEARCHSTORE target key
        case search
    }

    var kind: Kind
    var mayStore: Bool

    /// The position of the key to search.
    var source: Int { kind == .search && mayStore ? 2 : 1 }

    /// The position of the first option.
    var options: Int {
        switch kind {
        case .radius: 6
        case .radiusByMember: 5
        case .search: source + 1
        }
    }
}

/// The arguments of a search, parsed by Redis's rules and with the same precedence of errors.
private struct GeoQuery {
    var shape = GeoShape(
        center: GeoPoint(longitude: 0, latitude: 0), form: .circle(radius: 0), unit: 1)
    var withDistance = false
    var withHash = false
    var withCoordinates = false
    /// Nil if the results come in the order of their scores.
    var isAscending: Bool?
    /// The maximum number of results; nil if there is none.
    var count: Int?
    /// Whether the first `count` members found will do, instead of the nearest.
    var takesAny = false
    /// The position of the key that gets the results.
    var target: Int?
    var storesDistance = false

    /// Writes the error reply and returns nil for invalid arguments.
    init?(
        _ context: inout CommandContext, _ request: borrowing Request, _ form: GeoForm,
        _ set: SortedSetValue?
    ) {
        switch form.kind {
        case .radius:
            guard let point = context.geoPoint(request, 2) else { return nil }
            shape.center = point
            guard parseRadius(&context, request, 4) else { return nil }
        case .radiusByMember:
            // If the key is missing, Redis looks at neither the member nor the radius.
            guard let set else { break }
            guard parseMember(&context, request, 2, set), parseRadius(&context, request, 3) else {
                return nil
            }
        case .search: if form.mayStore { target = 1 }
        }
        // How GEOSEARCH gives the center and the form: again is fine, in two ways is not.
        var isFromMember: Bool?
        var isBox: Bool?
        var position = form.options
        while position < request.count {
            let arguments = request.count - position - 1
            let isSearch = form.kind == .search
            // A polygon is both the center and the form.
            let takesShape = isSearch && shape.edges == 0
            if request.matches(position, "withdist") {
                withDistance = true
            } else if request.matches(position, "withhash") {
                withHash = true
            } else if request.matches(position, "withcoord") {
                withCoordinates = true
            } else if request.matches(position, "any") {
                takesAny = true
            } else if request.matches(position, "asc") {
                isAscending = true
            } else if request.matches(position, "desc") {
                isAscending = false
            } else if arguments >= 1, request.matches(position, "count") {
                guard let number = context.integer(request, position + 1) else { return nil }
                guard number > 0 else {
                    context.reply.error("ERR COUNT must be > 0")
                    return nil
                }
                count = Int(number)
                position += 1
            } else if arguments >= 1, !isSearch, form.mayStore,
                request.matches(position, "store") || request.matches(position, "storedist")
            {
                target = position + 1
                storesDistance = request.matches(position, "storedist")
                position += 1
            } else if isSearch, form.mayStore, request.matches(position, "storedist") {
                storesDistance = true
            } else if takesShape, arguments >= 1, isFromMember != false,
                request.matches(position, "frommember")
            {
                if let set {
                    guard parseMember(&context, request, position + 1, set) else { return nil }
                }
                isFromMember = true
                position += 1
            } else if takesShape, arguments >= 2, isFromMember != true,
                request.matches(position, "fromlonlat")
            {
                guard let point = context.geoPoint(request, position + 1) else { return nil }
                shape.center = point
                isFromMember = false
                position += 2
            } else if takesShape, arguments >= 2, isBox != true,
                request.matches(position, "byradius")
            {
                guard parseRadius(&context, request, position + 1) else { return nil }
                isBox = false
                position += 2
            } else if takesShape, arguments >= 3, isBox != false,
                request.matches(position, "bybox")
            {
                guard parseBox(&context, request, position + 1) else { return nil }
                isBox = true
                position += 3
            } else if isSearch, arguments >= 2, isBox == nil, isFromMember == nil,
                request.matches(position, "bypolygon")
            {
                guard let polygon = context.geoPolygon(request, position + 1) else { return nil }
                shape = GeoShape(center: polygon.center, form: .polygon(polygon), unit: 1)
                position += 1 + 2 * shape.edges
            } else {
                context.reply.error(ErrorText.syntax)
                return nil
            }
            position += 1
        }
        if target != nil, withDistance || withHash || withCoordinates {
            let subject = form.kind == .search ? "GEOSEARCHSTORE" : "STORE option in GEORADIUS"
            context.reply.error(
                text:
                    "ERR \(subject) is not compatible with WITHDIST, WITHHASH and WITHCOORD options"
            )
            return nil
        }
        guard form.kind != .search || shape.edges > 0 || isFromMember != nil && isBox != nil else {
            context.reply.error(
                isFromMember != nil
                    ? "ERR exactly one of BYRADIUS and BYBOX can be specified for "
                    : "ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for ",
                request[0])
            return nil
        }
        guard !takesAny || count != nil else {
            context.reply.error("ERR the ANY argument requires COUNT argument")
            return nil
        }
        // The nearest results are wanted if not all are.
        if count != nil, isAscending == nil, !takesAny { isAscending = true }
    }

    private mutating func parseMember(
        _ context: inout CommandContext, _ request: borrowing Request, _ position: Int,
        _ set: SortedSetValue
    ) -> Bool {
        guard let score = set.score(of: request[position]) else {
            context.reply.error("ERR could not decode requested zset member")
            return false
        }
        shape.center = GeoPoint(score: score)
        return true
    }

    private mutating func parseRadius(
        _ context: inout CommandContext, _ request: borrowing Request, _ position: Int
    ) -> Bool {
        guard let radius = request.double(at: position) else {
            context.reply.error("ERR need numeric radius")
            return false
        }
        guard radius >= 0 else {
            context.reply.error("ERR radius cannot be negative")
            return false
        }
        guard let unit = context.geoUnit(request, position + 1) else { return false }
        shape.form = .circle(radius: radius)
        shape.unit = unit
        return true
    }

    private mutating func parseBox(
        _ context: inout CommandContext, _ request: borrowing Request, _ position: Int
    ) -> Bool {
        guard let width = request.double(at: position) else {
            context.reply.error("ERR need numeric width")
            return false
        }
        guard let height = request.double(at: position + 1) else {
            context.reply.error("ERR need numeric height")
            return false
        }
        guard width >= 0, height >= 0 else {
            context.reply.error("ERR height or width cannot be negative")
            return false
        }
        guard let unit = context.geoUnit(request, position + 2) else { return false }
        shape.form = .box(width: width, height: height)
        shape.unit = unit
        return true
    }
}

/// The members that a search has found.
private struct GeoHits: ~Copyable {
    struct Hit {
        var distance: Double
        var score: Double
        /// The number of members found before.
        var place: Int
        /// The member's bytes in `members`.
        var member: Range<Int>
    }

    var list: [Hit] = []
    /// All members' bytes in a row.
    var members = ByteBuffer()

    mutating func append(_ member: Span<UInt8>, distance: Double, score: Double) {
        let start = members.count
        members.append(member)
        list.append(
            Hit(
                distance: distance, score: score, place: list.count,
                member: start..<members.count))
    }

    @_lifetime(borrow self)
    func member(_ hit: Hit) -> Span<UInt8> { members.readable.extracting(hit.member) }
}

extension CommandContext {
    /// Parses the number of vertices and the vertices. Writes the error reply and returns nil if they are invalid.
    fileprivate mutating func geoPolygon(_ request: borrowing Request, _ position: Int)
        -> GeoPolygon?
    {
        guard let count = request.integer(at: position), Int32(exactly: count) != nil else {
            return refuse("ERR invalid number of vertices")
        }
        guard count >= 3, count <= (request.count - position - 1) / 2 else {
            return refuse("ERR GEOSEARCH BYPOLYGON must have at least 3 vertices")
        }
        guard mayLookAt(Int(count) * 4) else { return nil }
        var vertices: [GeoPoint] = []
        for at in 0..<Int(count) {
            guard let vertex = geoPoint(request, position + 1 + 2 * at) else { return nil }
            vertices.append(vertex)
        }
        return GeoPolygon(vertices: vertices)
    }

    /// Searches a set, which may be missing. If that is too much work for a logged command, writes
    /// the error reply and returns nil.
    fileprivate mutating func hits(_ query: GeoQuery, _ set: SortedSetValue?) -> GeoHits? {
        var hits = GeoHits()
        guard let set else { return hits }
        let enough = query.takesAny ? query.count ?? .max : .max
        var meter = ResultMeter(self)
        var edgeTests = 0
        for scores in query.shape.scoreRanges where hits.list.count < enough {
            let first = set.count(below: scores.lowerBound, orEqual: false)
            let ranks = first..<max(first, set.count(below: scores.upperBound, orEqual: false))
            edgeTests += ranks.count * query.shape.edges
            guard edgeTests <= GeoPolygon.edgeTestsMax else {
                reply.error(
                    "ERR The polygon has too many vertices for the number of members near it")
                return nil
            }
            // A distance takes as long as looking at four elements, and an edge as a quarter of one.
            guard mayLookAt(ranks.count * (4 + query.shape.edges / 4)) else { return nil }
            set.forEach(in: ranks) { member, score in
                if let distance = query.shape.distance(to: GeoPoint(score: score)) {
                    guard meter.add(member) else { return false }
                    hits.append(member, distance: distance, score: score)
                }
                return hits.list.count < enough
            }
        }
        guard isComplete(meter) else { return nil }
        if let isAscending = query.isAscending {
            // Members at the same distance stay in the order in which they were found.
            hits.list.sort {
                if $0.distance == $1.distance { return $0.place < $1.place }
                return ($0.distance < $1.distance) == isAscending
            }
        }
        if let count = query.count, count < hits.list.count {
            hits.list.removeSubrange(count...)
        }
        return hits
    }

    fileprivate mutating func replyHits(_ hits: borrowing GeoHits, _ query: GeoQuery) {
        let extras =
            (query.withDistance ? 1 : 0) + (query.withHash ? 1 : 0)
            + (query.withCoordinates ? 1 : 0)
        reply.array(hits.list.count)
        for hit in hits.list where !reply.isCut {
            if extras > 0 { reply.array(extras + 1) }
            reply.bulk(hits.member(hit))
            if query.withDistance { reply.distance(hit.distance / query.shape.unit) }
            if query.withHash { reply.integer(Int64(hit.score)) }
            if query.withCoordinates { reply.point(GeoPoint(score: hit.score)) }
        }
    }
}
