internal import Bytes
public import Commands
public import RESP
internal import Store
internal import Tenants

extension Etcd {
    /// The handler of all commands of a tenant's group. Nothing is written to the reply before the last error is past.
    static func execute(_ context: inout CommandContext, _ request: borrowing Request) {
        do throws(TenantError) {
            let parsed = try EtcdRequest(request)
            switch parsed.action {
            case .query(let query):
                let tenant = context.keyspace[TenantTable.self].tenant(parsed.tenant)
                try run(query, on: tenant, within: parsed.scope, &context)
            case .change(let change):
                invariant(context.mode == .apply, "a tenant is changed outside the log")
                // Taken out, so that it changes in place while the context is in use.
                var table = exchange(&context.keyspace[TenantTable.self], with: TenantTable())
                defer { context.keyspace.replace(table) }
                try table.change(parsed.tenant) { tenant throws(TenantError) in
                    try apply(change, to: &tenant, within: parsed.scope, &context)
                }
            }
        } catch {
            context.reply.error(text: error.rawValue)
        }
    }

    private static func run(
        _ query: EtcdRequest.Query, on tenant: Tenant, within scope: [KeyRange],
        _ context: inout CommandContext
    ) throws(TenantError) {
        switch query {
        case .read(let transaction, let id):
            if let id { try tenant.checkImport(id) } else { try tenant.checkServing() }
            context.reply.results(try tenant.read(transaction), of: tenant)
        case .events(let cursor, let withPrevious):
            try tenant.checkServing()
            let (events, next) = tenant.events(
                from: cursor, within: scope, withPrevious: withPrevious)
            context.reply.begin(
                tenant, [next.revision, Int64(next.skip), tenant.oldestEvent], more: 1)
            context.reply.array(events.count)
            for event in events { context.reply.pairs([event.version, event.previous]) }
        case .timeToLive(let id, let withKeys):
            try tenant.checkServing()
            let time = tenant.timeToLive(of: id, now: context.now)
            let keys = withKeys && time != nil ? try tenant.keys(ofLease: id, within: scope) : []
            context.reply.begin(tenant, [time?.remaining ?? -1, time?.granted ?? 0], more: 1)
            context.reply.array(keys.count)
            for key in keys { context.reply.bulk(key.span) }
        case .leases(let after):
            let leases = tenant.leases(after: after)
            context.reply.begin(tenant, more: 1)
            context.reply.array(leases.count)
            for lease in leases { context.reply.array([lease.id, lease.seconds]) }
        case .hash(let revision):
            try tenant.checkServing()
            context.reply.begin(
                tenant, [Int64(try tenant.digest(at: revision) >> 32), tenant.compacted])
        case .status: context.reply.status(of: tenant, index: context.entry)
        }
    }

    private static func apply(
        _ change: EtcdRequest.Change, to tenant: inout Tenant, within scope: [KeyRange],
        _ context: inout CommandContext
    ) throws(TenantError) {
        let now = context.now
        let version = context.keyspace.limits.clusterVersion
        var numbers: [Int64] = []
        switch change {
        case .write(let transaction):
            let results = try tenant.write(transaction, within: scope) { context.mayAllocate($0) }
            if let results { context.reply.results(results, of: tenant) }
            return
        case .renew(let ids):
            let seconds = try tenant.renew(ids, within: scope, now: now)
            tenant.startLeaseClock(now: now, clusterVersion: version)
            context.reply.begin(tenant, more: 1)
            return context.reply.array(seconds)
        case .grant(let id, let seconds):
            let lease = try tenant.grant(
                id: id, seconds: seconds, now: now, random: &context.random)
            tenant.startLeaseClock(now: now, clusterVersion: version)
            numbers = [lease.id, lease.seconds]
        case .alarm(let isRaised): numbers = [try tenant.setAlarm(isRaised) ? 1 : 0]
        case .revoke(let id): try tenant.revoke(id, within: scope)
        case .compact(let revision): try tenant.compact(to: revision)
        case .configure(let quota, let seconds):
            try tenant.configure(quota: quota, retentionSeconds: seconds)
        case .drop(let revision): try tenant.drop(at: revision)
        case .beginImport(let id): try tenant.beginImport(id)
        case .completeCopy(let id):
            guard version >= Tenant.completeCopiesSince else { throw .syntax }
            try tenant.completeCopy(id)
        case .recordProgress(let id, let source, let revision):
            guard version >= Tenant.resumedImportsSince else { throw .syntax }
            try tenant.recordProgress(of: id, source: source, revision: revision)
        case .resumeImport(let id, let source):
            guard version >= Tenant.resumedImportsSince else { throw .syntax }
            numbers = [try tenant.resumeImport(id, source: source)]
        case .loadPairs(let id, let pairs): try tenant.load(pairs, import: id)
        case .loadLeases(let id, let leases): try tenant.load(leases: leases, import: id)
        case .endImport(let id, let revision):
            try tenant.endImport(id, at: revision, now: now)
            tenant.startLeaseClock(now: now, clusterVersion: version)
        }
        context.reply.begin(tenant, numbers)
    }

    public static func requestValues(
        of request: Request, _ context: borrowing CommandContext, in database: Int
    ) -> Int {
        let table = context.keyspace[TenantTable.self]
        guard table.coldByteCount > 0, let parsed = try? EtcdRequest(request),
            let tenant = table[parsed.tenant]
        else { return 0 }
        switch parsed.action {
        case .query(.read(let transaction, _)), .change(.write(let transaction)):
            return tenant.requestValues(of: transaction)
        case .query(.events(let cursor, let withPrevious)):
            return tenant.events(from: cursor, within: parsed.scope, withPrevious: withPrevious)
                .events.reduce(0) {
                    $0 + $1.version.requestValue() + ($1.previous?.requestValue() ?? 0)
                }
        default: return 0
        }
    }
}

extension ReplyWriter {
    /// An array of the numbers, and of `more` elements that the caller writes.
    fileprivate mutating func array(_ numbers: [Int64], more: Int = 0) {
        array(numbers.count + more)
        for number in numbers { integer(number) }
    }

    /// Begins an array with the tenant's revision and term, followed by `numbers` and by `more` elements that the
    /// caller writes.
    fileprivate mutating func begin(_ tenant: Tenant, _ numbers: [Int64] = [], more: Int = 0) {
        array([tenant.revision, tenant.term], more: numbers.count + more)
        for number in numbers { integer(number) }
    }

    private mutating func pair(_ version: Version?, hasValue: Bool = true) {
        // A replica that keeps only the start of the reply need not load the other values.
        guard !isCut else { return }
        guard let version else { return null() }
        array(6)
        let key = version.key
        bulk(key.span)
        if hasValue { version.withValue { bulk($0) } } else { bulk(Span()) }
        integer(version.created)
        integer(version.modified)
        integer(version.number)
        integer(version.lease)
    }

    fileprivate mutating func pairs(_ versions: [Version?], hasValues: Bool = true) {
        array(versions.count)
        for version in versions { pair(version, hasValue: hasValues) }
    }

    fileprivate mutating func results(_ results: [TenantTransaction.Result], of tenant: Tenant) {
        begin(tenant, more: 1)
        for result in results {
            switch result {
            case .branch(let succeeded, let count):
                array([succeeded ? 1 : 0], more: 1)
                array(count)
            case .read(let revision, let page):
                array([revision, Int64(page.count)], more: 2)
                pairs(page.versions, hasValues: page.hasValues)
                if let next = page.next { bulk(next.span) } else { null() }
            case .put(let revision, let previous):
                array([revision], more: 1)
                pair(previous)
            case .delete(let revision, let count, let previous):
                array([revision, Int64(count)], more: 1)
                pairs(previous)
            }
        }
    }

    fileprivate mutating func status(of tenant: Tenant, index: UInt64) {
        let numbers: [(StaticString, Int)] = [
            ("compacted", Int(max(0, tenant.compacted))),
            ("reclaiming", tenant.isReclaiming ? 1 : 0),
            ("keys", tenant.keyCount), ("versions", tenant.versionCount),
            ("leases", tenant.leaseCount), ("bytes", tenant.bytes), ("quota", tenant.quota),
            ("retention", Int(tenant.retentionSeconds)), ("nospace", tenant.hasNoSpace ? 1 : 0),
            ("index", Int(clamping: index)), ("source", Int(tenant.importProgress?.source ?? 0)),
            ("imported", Int(tenant.importProgress?.revision ?? 0)),
        ]
        begin(tenant, more: 1)
        array(2 + 2 * numbers.count)
        bulk("state")
        bulk("\(tenant.phase)")
        for (name, number) in numbers {
            bulk(name)
            integer(Int64(number))
        }
    }
}
