internal import Bytes

// A transaction has three stages: all comparisons choose their branches by the state before it, the chosen operations
// are validated, and they are executed in order. Every replica runs all three, whether or not it replies.
extension Tenant {
    /// The chosen operations, flattened.
    private enum Step {
        case branch(succeeded: Bool, count: Int)
        case read(TenantTransaction.Read)
        case put(TenantTransaction.Put)
        case delete(KeyRange, wantsPrevious: Bool)
    }

    /// Executes a transaction of reads, which share one slice.
    public func read(_ transaction: TenantTransaction) throws(TenantError) -> [TenantTransaction
        .Result]
    {
        var steps: [Step] = []
        var work = Work.transaction
        try choose(transaction, into: &steps, &work)
        var slice = Work.slice
        return try steps.map { step throws(TenantError) in
            switch step {
            case .branch(let succeeded, let count):
                return .branch(succeeded: succeeded, count: count)
            case .read(let read):
                try check(revision: read.revision)
                guard slice.changes >= 0 else { throw .tooMuchWork }
                return .read(revision: revision, page(of: read, &slice))
            case .put, .delete: throw .syntax
            }
        }
    }

    /// Executes a transaction. The revision rises by one if any key changes.
    ///
    /// - Parameters:
    ///   - scope: a lease that it names must have no keys outside these ranges.
    ///   - mayCopy: admits the bytes of values that puts keep, which the request does not carry. Returns nil if it refuses.
    public mutating func write(
        _ transaction: TenantTransaction, within scope: [KeyRange], mayCopy: (Int) -> Bool
    ) throws(TenantError) -> [TenantTransaction.Result]? {
        try checkServing()
        var steps: [Step] = []
        var work = Work.transaction
        try choose(transaction, into: &steps, &work)
        let (added, copied) = try validatePuts(in: steps, within: scope)
        work.bytes -= copied
        try validateRanges(in: steps, &work)
        if added > 0 {
            try checkSpace(for: added)
            guard mayCopy(copied) else { return nil }
            phase = .serving
        }
        let next = revision + 1
        return steps.map { execute($0, at: next) }
    }

    private func choose(
        _ transaction: TenantTransaction, into steps: inout [Step], _ work: inout Work
    )
        throws(TenantError)
    {
        let succeeded = transaction.comparisons.allSatisfy { holds($0, &work) }
        try work.check()
        let chosen = succeeded ? transaction.success : transaction.failure
        steps.append(.branch(succeeded: succeeded, count: chosen.count))
        for operation in chosen {
            switch operation {
            case .read(let read): steps.append(.read(read))
            case .put(let put): steps.append(.put(put))
            case .delete(let range, let wants): steps.append(.delete(range, wantsPrevious: wants))
            case .nested(let inner): try choose(inner, into: &steps, &work)
            }
        }
    }

    private func holds(_ comparison: TenantTransaction.Comparison, _ work: inout Work) -> Bool {
        let ranks = history.live.ranks(in: comparison.range)
        var holds = !ranks.isEmpty || comparison.holds(for: nil)
        history.live.visit(ranks) {
            work.charge($0, withValue: comparison.readsValues)
            holds = !work.isExceeded && comparison.holds(for: $0)
            return holds
        }
        return holds
    }

    /// Returns the bytes that the puts add, and how many of them are copies of stored values.
    private func validatePuts(in steps: [Step], within scope: [KeyRange]) throws(TenantError)
        -> (added: Int, copied: Int)
    {
        var (given, copied) = (0, 0)
        var leaseSizes: [Int64: Int] = [:]
        for case .put(let put) in steps {
            given += put.key.count + (put.value?.count ?? 0) + TenantLimits.versionOverheadBytes
            if put.value == nil || put.lease == nil {
                guard let old = history.current(put.key) else { throw .keyNotFound }
                if put.value == nil { copied += old.valueBytes }
            }
            guard let lease = put.lease, lease != 0 else { continue }
            var size =
                if let known = leaseSizes[lease] { known } else {
                    try keyRanks(ofLease: lease, within: scope).count
                }
            if history.current(put.key)?.lease != lease { size += 1 }
            guard size <= TenantLimits.keysMax else { throw .leaseFull }
            leaseSizes[lease] = size
        }
        return (given + copied, copied)
    }

    /// Measures reads and deletions on the state before the transaction, and adds what its own changes may cost them.
    private func validateRanges(in steps: [Step], _ work: inout Work) throws(TenantError) {
        var changes = 0
        var deleted: [Range<Int>] = []
        for (at, step) in steps.enumerated() {
            switch step {
            case .read(var read):
                try check(revision: read.revision)
                // Each deletion within its range lets a limited read reach one key further.
                if read.revision == 0, !deleted.isEmpty, read.limit > 0, read.limit < keyCount {
                    let ranks = history.live.ranks(in: read.range)
                    for gone in deleted { read.limit += gone.clamped(to: ranks).count }
                }
                _ = page(of: read, after: changes, &work)
                if read.revision == 0, read.limit > 0 { chargePuts(steps[..<at], to: read, &work) }
            case .delete(let range, let wantsPrevious):
                let ranks = history.live.ranks(in: range)
                deleted.append(ranks)
                history.live.visit(ranks) {
                    changes += 1
                    work.charge($0, withValue: wantsPrevious)
                    return !work.isExceeded
                }
            case .put(let put):
                changes += 1
                if put.wantsPrevious, let old = history.current(put.key) {
                    work.charge(old, withValue: true)
                }
            case .branch: break
            }
            try work.check()
        }
    }

    private func chargePuts(
        _ earlier: ArraySlice<Step>, to read: TenantTransaction.Read, _ work: inout Work
    ) {
        for case .put(let put) in earlier where read.range.contains(put.key) {
            work.keys -= 1
            work.bytes -= put.key.count + (read.wantsValues ? put.value?.count ?? 0 : 0)
        }
    }

    private mutating func execute(_ step: Step, at next: Int64) -> TenantTransaction.Result {
        switch step {
        case .branch(let succeeded, let count): return .branch(succeeded: succeeded, count: count)
        case .read(let read):
            var validated = Work(keys: .max, bytes: .max, changes: .max)
            return .read(revision: revision, page(of: read, &validated))
        case .put(let put):
            let old = history.current(put.key)
            // What was validated, even if this transaction has changed the key since.
            var kept: Version? { history.version(of: put.key, before: Position(revision: next)) }
            var pair = Pair(key: old?.key ?? put.key, modified: next)
            pair.value = put.value ?? kept?.withValue { $0.copied } ?? []
            pair.lease = put.lease ?? kept?.lease ?? 0
            pair.created = old?.created ?? next
            pair.number = (old?.number ?? 0) + 1
            revision = next
            store(pair)
            return .put(revision: next, previous: put.wantsPrevious ? old : nil)
        case .delete(let range, let wantsPrevious):
            let old = history.live.elements(history.live.ranks(in: range))
            delete(old, at: next)
            return .delete(revision: revision, count: old.count, previous: wantsPrevious ? old : [])
        }
    }

    /// Starts to load a slice of the cold values that either branch may need. Returns the bytes that are awaited.
    public func requestValues(of transaction: TenantTransaction) -> Int {
        var slice = Work.slice
        var awaited = 0
        func request(_ read: TenantTransaction.Read) {
            var read = read
            read.wantsCount = false
            for version in page(of: read, &slice).versions { awaited += version.requestValue() }
        }
        transaction.forEach {
            if $0.readsValues { request(.init($0.range)) }
        } operation: {
            switch $0 {
            case .read(let read) where read.wantsValues: request(read)
            case .put(let put) where put.wantsPrevious || put.value == nil:
                request(.init(KeyRange(key: put.key)))
            case .delete(let range, wantsPrevious: true): request(.init(range))
            default: break
            }
        }
        return awaited
    }
}
