internal import Bytes
internal import RESP
internal import Tenants

/// A parsed `SKEIN.ETCD` command of a tenant. The permission check, the loading of cold values and the execution all
/// work from it, so they cannot read a request differently.
struct EtcdRequest {
    enum Query {
        case read(TenantTransaction, import: Int64?)
        case events(EventCursor, withPrevious: Bool)
        case timeToLive(Int64, withKeys: Bool)
        case leases(after: Int64?)
        case hash(revision: Int64)
        case status
    }

    enum Change {
        case write(TenantTransaction)
        case grant(Int64, seconds: Int64)
        case renew([Int64])
        case revoke(Int64)
        case compact(revision: Int64)
        case alarm(Bool)
        case configure(quota: Int?, retentionSeconds: Int64?)
        case drop(revision: Int64)
        case beginImport(Int64)
        case resumeImport(Int64, source: Int64)
        case recordProgress(Int64, source: Int64, revision: Int64)
        case completeCopy(Int64)
        case loadPairs(Int64, [Pair])
        case loadLeases(Int64, [(id: Int64, seconds: Int64)])
        case endImport(Int64, revision: Int64)
    }

    enum Action {
        case query(Query)
        case change(Change)
    }

    let tenant: [UInt8]
    /// The ranges after WITHIN.
    let scope: [KeyRange]
    let action: Action

    init(_ request: borrowing Request) throws(TenantError) {
        var parser = Parser()
        tenant = try parser.bytes(request)
        guard Tenant.isValid(name: tenant) else { throw .invalidName }
        scope = try parser.scope(request)
        action =
            if let query = try parser.query(request) { .query(query) } else {
                .change(try parser.change(request))
            }
        guard parser.position == request.count else { throw .syntax }
    }
}

private struct Parser {
    private static let wholeTenant = [KeyRange.all]
    private static let seconds = 0...TenantLimits.leaseSeconds.upperBound
    private static let revisions = 0...TenantLimits.revisionMax

    private(set) var position = 2
    private var items = 0

    // MARK: Commands

    mutating func scope(_ request: Request) throws(TenantError) -> [KeyRange] {
        guard takes("within", request) else { return Self.wholeTenant }
        var ranges: [KeyRange] = []
        for _ in 0..<(try number(request, in: 0...Int64(TenantLimits.rangesMax))) {
            let next = try range(request)
            // A lease's keys are counted by range, so an overlap could hide a foreign one.
            guard next.contains(next.start), ranges.last?.ends(before: next.start) ?? true else {
                throw .syntax
            }
            ranges.append(next)
        }
        return ranges
    }

    mutating func query(_ request: Request) throws(TenantError) -> EtcdRequest.Query? {
        if request.matches(1, "read") {
            let id = takes("import", request) ? try number(request) : nil
            return .read(try transaction(request), import: id)
        }
        if request.matches(1, "events") || request.matches(1, "wait") {
            let cursor = try EventCursor(
                revision: number(request), skip: Int(number(request, in: 0...Int64.max)))
            let withPrevious = try flags(request, of: "p").has("p")
            if request.matches(1, "wait") { _ = try number(request, in: Etcd.waitMilliseconds) }
            return .events(cursor, withPrevious: withPrevious)
        }
        if request.matches(1, "ttl") {
            return try .timeToLive(number(request), withKeys: flags(request, of: "k").has("k"))
        }
        if request.matches(1, "leases") {
            return .leases(after: takes("after", request) ? try number(request) : nil)
        }
        if request.matches(1, "hash") { return .hash(revision: try number(request)) }
        return request.matches(1, "status") ? .status : nil
    }

    mutating func change(_ request: Request) throws(TenantError) -> EtcdRequest.Change {
        if request.matches(1, "write") || request.matches(1, "delete") {
            return .write(try transaction(request))
        }
        if request.matches(1, "renew") {
            var ids: [Int64] = []
            while try hasItem(request) { ids.append(try number(request)) }
            return .renew(ids)
        }
        if request.matches(1, "grant") {
            return try .grant(number(request), seconds: number(request))
        }
        if request.matches(1, "revoke") { return .revoke(try number(request)) }
        if request.matches(1, "compact") { return .compact(revision: try number(request)) }
        if request.matches(1, "alarm"), takes("on", request) { return .alarm(true) }
        if request.matches(1, "alarm"), takes("off", request) { return .alarm(false) }
        if request.matches(1, "drop") { return .drop(revision: try number(request)) }
        if request.matches(1, "import") { return try importStep(request) }
        guard request.matches(1, "configure") else { throw .syntax }
        let quota = takes("quota", request) ? Int(try number(request, in: 1...Int64.max)) : nil
        let seconds = takes("retention", request) ? try number(request, in: Self.seconds) : nil
        return .configure(quota: quota, retentionSeconds: seconds)
    }

    private mutating func importStep(_ request: Request) throws(TenantError) -> EtcdRequest.Change {
        let id = try number(request, in: 1...Int64.max)
        if takes("begin", request) { return .beginImport(id) }
        if takes("resume", request) { return .resumeImport(id, source: try number(request)) }
        if takes("progress", request) {
            return try .recordProgress(
                id, source: number(request), revision: number(request, in: Self.revisions))
        }
        if takes("complete", request) { return .completeCopy(id) }
        if takes("end", request) {
            return .endImport(id, revision: try number(request, in: Self.revisions))
        }
        if takes("lease", request) {
            var leases: [(id: Int64, seconds: Int64)] = []
            while try hasItem(request) {
                try leases.append((number(request), number(request, in: Self.seconds)))
            }
            return .loadLeases(id, leases)
        }
        guard takes("load", request) else { throw .syntax }
        var pairs: [Pair] = []
        while try hasItem(request) {
            var pair = Pair(key: try key(request), modified: 0)
            pair.value = try bytes(request, atMost: TenantLimits.pairBytesMax - pair.key.count)
            pair.created = try number(request, in: Self.revisions)
            pair.modified = try number(request, in: Self.revisions)
            pair.number = try number(request, in: Self.revisions)
            pair.lease = try number(request)
            pairs.append(pair)
        }
        return .loadPairs(id, pairs)
    }

    // MARK: Transactions

    private mutating func transaction(_ request: Request, depth: Int = 0) throws(TenantError)
        -> TenantTransaction
    {
        guard depth <= TenantLimits.depthMax else { throw .tooManyOperations }
        let (comparisons, successes, failures) = try (
            count(request), count(request), count(request)
        )
        var parsed = TenantTransaction()
        for _ in 0..<comparisons { parsed.comparisons.append(try comparison(request)) }
        for _ in 0..<successes { parsed.success.append(try operation(request, depth: depth)) }
        for _ in 0..<failures { parsed.failure.append(try operation(request, depth: depth)) }
        return parsed
    }

    private mutating func comparison(_ request: Request) throws(TenantError)
        -> TenantTransaction.Comparison
    {
        let range = try range(request)
        let field = position
        position += 1
        let relation: TenantTransaction.Comparison.Relation =
            switch String(decoding: try bytes(request), as: UTF8.self) {
            case "=": .equal
            case "!=": .notEqual
            case "<": .less
            case ">": .greater
            default: throw .syntax
            }
        let target: TenantTransaction.Comparison.Target =
            switch request[field].text.asciiLowercased() {
            case "version": .version(try number(request))
            case "create": .created(try number(request))
            case "mod": .modified(try number(request))
            case "lease": .lease(try number(request))
            case "value": .value(try bytes(request))
            default: throw .syntax
            }
        return TenantTransaction.Comparison(range, target, relation)
    }

    private mutating func operation(_ request: Request, depth: Int) throws(TenantError)
        -> TenantTransaction.Operation
    {
        if takes("range", request) {
            var read = TenantTransaction.Read(try range(request))
            read.revision = max(0, try number(request))
            let limit = Int(try number(request))
            let flags = try flags(request, of: "kcn")
            read.limit = flags.has("c") ? 0 : limit > 0 ? limit : .max
            read.wantsValues = !flags.has("k")
            read.wantsCount = !flags.has("n")
            return .read(read)
        }
        // The subcommand's flags decide about the log and about -OOM, so it must not do more than it says.
        if request.matches(1, "write"), takes("put", request) {
            let key = try key(request)
            let value = try bytes(request, atMost: TenantLimits.pairBytesMax - key.count)
            let lease = try number(request)
            let flags = try flags(request, of: "pvl")
            return .put(
                TenantTransaction.Put(
                    key: key, value: flags.has("v") ? nil : value,
                    lease: flags.has("l") ? nil : lease, wantsPrevious: flags.has("p")))
        }
        if !request.matches(1, "read"), takes("del", request) {
            return try .delete(range(request), wantsPrevious: flags(request, of: "p").has("p"))
        }
        guard takes("txn", request) else { throw .syntax }
        return .nested(try transaction(request, depth: depth + 1))
    }

    // MARK: Arguments

    private mutating func takes(_ word: StaticString, _ request: Request) -> Bool {
        guard position < request.count, request.matches(position, word) else { return false }
        position += 1
        return true
    }

    mutating func bytes(_ request: Request, atMost limit: Int = TenantLimits.pairBytesMax)
        throws(TenantError) -> [UInt8]
    {
        guard position < request.count else { throw .syntax }
        guard request[position].count <= limit else { throw .tooLarge }
        position += 1
        return request[position - 1].copied
    }

    private mutating func key(_ request: Request) throws(TenantError) -> [UInt8] {
        let key = try bytes(request)
        guard !key.isEmpty else { throw .emptyKey }
        return key
    }

    private mutating func range(_ request: Request) throws(TenantError) -> KeyRange {
        try KeyRange(key: key(request), rangeEnd: bytes(request))
    }

    private mutating func number(_ request: Request, in bounds: ClosedRange<Int64> = .min ... .max)
        throws(TenantError) -> Int64
    {
        guard position < request.count, let number = request.integer(at: position),
            bounds.contains(number)
        else { throw .syntax }
        position += 1
        return number
    }

    private mutating func flags(_ request: Request, of known: String) throws(TenantError) -> [UInt8]
    {
        let letters = try bytes(request)
        guard letters.allSatisfy(known.utf8.contains) else { throw .syntax }
        return letters
    }

    private mutating func count(_ request: Request) throws(TenantError) -> Int {
        let count = Int(try number(request, in: 0...Int64.max))
        try addItems(count)
        return count
    }

    private mutating func hasItem(_ request: Request) throws(TenantError) -> Bool {
        guard position < request.count else { return false }
        try addItems(1)
        return true
    }

    private mutating func addItems(_ count: Int) throws(TenantError) {
        guard count <= TenantLimits.itemsMax - items else { throw .tooManyOperations }
        items += count
    }
}

extension [UInt8] {
    fileprivate func has(_ flag: Unicode.Scalar) -> Bool { contains(UInt8(ascii: flag)) }
}
