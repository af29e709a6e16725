import Administration
import Glibc
import JSONCoding
internal import ToolSupport

/// `skein import etcd://HOST`: copies all keys at one revision, applies a watch from there on, and cuts over.
///
/// 1. The first copy, a new one after a compaction, and the comparison are one procedure, `reconcile`. Starting over does not
///    begin a new import, so an importer that was replaced can never take the tenant back.
/// 2. Every revision of etcd changes a key. So the watch must deliver consecutive revisions, up to the source's current one.
///    If it does not, events were lost, as some versions of etcd do around a compaction.
/// 3. Leases have no events. They are copied at the cut-over.
/// 4. The tenant records how far it has followed which source, so a later run resumes there. Applying events a second time is
///    harmless, because the tenant keeps each key's newest version.
/// 5. The cut-over fences the source with the NOSPACE alarm before its last check, so no put can be acknowledged after it.
final class EtcdImport {
    /// How long the source may be unreachable, in milliseconds.
    private static let outageMax: Int64 = 300_000
    /// How long the watch may be silent although the source is ahead, in milliseconds.
    private static let silenceMax: Int64 = 30_000
    /// For so long the source must not change before the cut-over.
    private static let quietSeconds: UInt32 = 2
    /// The import fails if it must start over so often without getting in sync.
    private static let restartsMax = 10
    /// Messages of the watch are collected up to this size, so that they share a log entry.
    private static let batchBytes = 1 << 20

    private let source: EtcdSource
    private let target: TenantImport
    private let options: Import.LiveOptions
    /// The tenant has all changes up to this revision; 0 while it needs a new copy.
    private var revision = 0
    /// Whether it also has a part of the next revision.
    private var isInsideRevision = false
    private var wantsCutOver: Bool
    private let discardsEarlierImport: Bool
    /// The revision that the tenant has recorded; nil for none.
    private var recordedRevision: Int?
    /// When the source's present outage began.
    private var failingSince: Int64?
    /// Since both sides were last in sync.
    private var restarts = 0
    private var progress = ProgressLine()

    init(_ command: Import, into cluster: ImportTarget) throws {
        target = TenantImport(of: command.tenant ?? "default", into: cluster)
        let nodes = cluster.nodes.map { "\($0.host):\($0.port)" }
        source = try EtcdSource(
            command.source, command.live, target: "\(target.tenant) \(nodes.min() ?? "")")
        options = command.live
        wantsCutOver = options.cutOver
        discardsEarlierImport = command.flush
    }

    func run() throws {
        defer { progress.end() }
        guard !options.abort else { return try abort() }
        // First, so that a mistyped command does not end an import that is running.
        let current: Int
        do {
            _ = try source.keyCount()
            current = try source.revision()
        } catch let error as ConnectionError {
            throw ConnectionError("the source: \(error)")
        }
        let wasUnfinished = try target.status().state == "importing"
        try begin(sourceRevision: current)
        if wasUnfinished { liftEarlierFence() }
        try throwIfSourceIsTarget()
        tell("following etcd at \(source.address), into the tenant \(target.tenant)")
        if revision > 0 { tell("resuming after revision \(revision)") }
        while true {
            do {
                if revision == 0 { try copy() }
                try follow()
                if try cutOver() { return }
            } catch { try recover(from: error) }
        }
    }

    /// Resumes an unfinished import, or else begins a new one.
    private func begin(sourceRevision: Int) throws {
        guard !discardsEarlierImport, let earlier = try target.status().importProgress else {
            return try target.begin()
        }
        guard earlier.source == source.clusterID, earlier.revision <= sourceRevision else {
            throw ImportTarget.Refusal(
                description:
                    "the tenant \(target.tenant) has an unfinished import from another etcd, or this one has lost data since. Pass --flush to discard that copy and start over"
            )
        }
        revision = try target.resume(from: earlier.source)
        recordedRevision = revision
    }

    private func recordProgress() throws {
        guard revision != recordedRevision else { return }
        try target.recordProgress(source: source.clusterID, revision: revision)
        recordedRevision = revision
    }

    /// Addresses cannot tell, but such a source has served until the import began, and now refuses because of it.
    private func throwIfSourceIsTarget() throws {
        do { _ = try source.revision() } catch {
            guard "\(error)" == "skein: the tenant is being imported" else {
                return try recover(from: error)
            }
            try target.end(at: 1)
            throw ImportTarget.Refusal(
                description:
                    "nothing was imported: \(source.address) is the tenant \(target.tenant) itself")
        }
    }

    /// Prepares another attempt, or throws if there should be none.
    private func recover(from error: any Error) throws {
        source.disconnect()
        switch error {
        case let error as EtcdSource.HistoryLost:
            restarts += 1
            guard restarts <= Self.restartsMax else {
                throw ConnectionError(
                    "\(error.reason), \(restarts) times in a row: let it keep more history")
            }
            tell("\(error.reason); starting over")
            revision = 0
        case let error as ConnectionError:
            let since = failingSince ?? now()
            guard now() - since < Self.outageMax else {
                throw ConnectionError("the source: \(error)")
            }
            if failingSince == nil { tell("the source: \(error); trying again") }
            failingSince = since
            try target.throwIfEnded()
            usleep(500_000)
        default: throw error
        }
    }

    private func abort() throws {
        guard try target.status().state == "importing" else {
            throw ConnectionError("no import into the tenant \(target.tenant) is in progress")
        }
        // Unlike DROP, this cannot hit the keys of an import that has just cut over.
        try target.begin()
        try target.end(at: 1)
        liftEarlierFence()
        Output.result(["cut_over": .bool(false)]) {
            [
                "the import was aborted; the tenant \(target.tenant) is empty, and serves clients again"
            ]
        }
    }

    /// Call it only after replacing an unfinished import, whose cut-over can then no longer complete.
    private func liftEarlierFence() {
        do {
            if try source.liftEarlierFence() { tell("lifted the fence of an interrupted cut-over") }
        } catch {
            tell("if an interrupted cut-over has fenced the source, run etcdctl alarm disarm there")
        }
    }

    private func tell(_ line: String) {
        progress.end()
        say(line)
    }

    // MARK: Copying

    private func copy() throws {
        let begun = now()
        let current = try source.revision()
        // A later run then keeps the keys that this one has copied.
        try recordProgress()
        let count = try reconcile(at: current)
        revision = current
        try recordProgress()
        failingSince = nil
        isInsideRevision = false
        tell("loaded \(plural(count, "key")) at revision \(current) in \(seconds(since: begun)) s")
    }

    /// Makes the tenant's keys those of the source at a revision. Returns the number of keys that differed.
    private func reconcile(at revision: Int) throws -> Int {
        var read = 0
        var differing = 0
        var position: [UInt8]? = [0]
        while let start = position {
            let page = try source.page(from: start, at: revision)
            differing += try replace(
                from: start, to: page.next ?? [0], with: page.pairs, at: revision)
            position = page.next
            read += page.pairs.count
            progress.show("\(plural(read, "key")) read")
        }
        return differing
    }

    /// Makes the tenant's keys in one range equal to `pairs`. Returns the number of keys that differed.
    private func replace(
        from start: [UInt8], to end: [UInt8], with pairs: [EtcdPair], at revision: Int
    ) throws -> Int {
        var missing = Dictionary(pairs.map { ($0.key, $0) }) { $1 }
        var deleted = 0
        var position: [UInt8]? = start
        while let key = position {
            let slice = try target.read(from: key, to: end)
            let surplus = slice.pairs.filter { missing[$0.key] == nil }
            try target.load(surplus.map { EtcdPair(key: $0.key, modRevision: revision) })
            deleted += surplus.count
            for pair in slice.pairs where missing[pair.key] == pair { missing[pair.key] = nil }
            position = slice.next
        }
        try target.load(pairs.filter { missing[$0.key] != nil })
        return deleted + missing.count
    }

    // MARK: Following

    /// Returns when both sides are in sync, and the operator wants to cut over.
    private func follow() throws {
        try catchUp()
        guard !wantsCutOver else { return tell("in sync at revision \(revision)") }
        let isInteractive = isatty(STDIN_FILENO) == 1
        let how = isInteractive ? "press Enter" : "run this again with --cut-over"
        tell("in sync at revision \(revision). To switch, stop the source's clients, and \(how)")
        while !wantsCutOver {
            let begun = now()
            while now() - begun < 500 { try applyBatch() }
            try target.throwIfEnded()
            try catchUp()
            failingSince = nil
            restarts = 0
            var input = pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0)
            wantsCutOver = isInteractive && poll(&input, 1, 0) > 0 && readLine() != nil
        }
    }

    /// Applies everything that the source has written by now.
    private func catchUp() throws {
        let goal = try source.revision()
        var heardAt = now()
        while revision < goal || isInsideRevision {
            progress.show("lag \(plural(max(0, goal - revision), "revision"))")
            if try applyBatch() { heardAt = now() }
            guard now() - heardAt < Self.silenceMax else {
                throw EtcdSource.HistoryLost(
                    reason: "the source's watch does not deliver revision \(revision + 1)")
            }
        }
        try recordProgress()
        progress.show("at revision \(revision)")
    }

    /// Applies the events that have arrived. Returns false if there were none for a moment.
    @discardableResult
    private func applyBatch() throws -> Bool {
        var batch: [EtcdPair] = []
        var bytes = 0
        var last = isInsideRevision ? revision + 1 : revision
        var endsInFragment = false
        while bytes < Self.batchBytes, batch.count < TenantImport.stepItemsMax,
            let changes = try source.changes(after: revision, within: batch.isEmpty ? 100 : 0),
            !changes.pairs.isEmpty
        {
            for pair in changes.pairs {
                guard (last...last + 1).contains(pair.modRevision) else {
                    throw EtcdSource.HistoryLost(
                        reason: "the source's watch has skipped revision \(last + 1)")
                }
                last = pair.modRevision
                bytes += pair.key.count + pair.value.count
            }
            batch += changes.pairs
            endsInFragment = changes.isFragment
        }
        guard !batch.isEmpty else { return false }
        try target.load(batch)
        revision = endsInFragment ? last - 1 : last
        isInsideRevision = endsInFragment
        return true
    }

    // MARK: The cut-over

    /// Returns false if the source still changes, and the operator can try again.
    private func cutOver() throws -> Bool {
        try compare()
        guard let leases = try copyLeasesIfQuiet(), try fenceIfUnchanged(leases) else {
            try source.liftFence()
            let problem =
                "not cut over: the source still changes. Stop its clients, and let their short leases expire"
            guard !options.cutOver else { throw ImportTarget.Refusal(description: problem) }
            tell(problem)
            wantsCutOver = false
            return false
        }
        let loaded = try target.status()
        // A watch from the source's last revision could lack its deletions, so that one must count as compacted.
        let served = try target.end(at: revision + 1)
        // This process, or the cluster, may have stalled since the last look.
        if let current = try? source.revision(), current != revision {
            throw ImportTarget.Refusal(
                description:
                    "the tenant serves the keys of revision \(revision), but the source advanced to \(current) during the cut-over. Those changes are not copied"
            )
        }
        tell(
            "cut over: \(plural(loaded.keys, "key")) and \(plural(leases.count, "lease")) at revision \(served). Stop etcd, and point its clients at Skein."
        )
        Output.result([
            "cut_over": .bool(true), "keys": .integer(loaded.keys),
            "leases": .integer(leases.count),
            "revision": .integer(served),
        ])
        return true
    }

    /// Throws unless all keys are equal at `revision`, if need be after a repair.
    private func compare() throws {
        tell("comparing all keys")
        let differing = try reconcile(at: revision)
        guard differing > 0 else { return tell("all equal") }
        guard try reconcile(at: revision) == 0 else {
            throw ImportTarget.Refusal(
                description:
                    "\(plural(differing, "key differs", "keys differ")): the source's history has changed. Run the import again with --flush"
            )
        }
        tell("\(plural(differing, "key")) differed, and had to be copied again")
    }

    /// Returns the leases; nil if the source has changed a key or granted a lease within `quietSeconds`.
    private func copyLeasesIfQuiet() throws -> [Int: Int]? {
        let before = try source.leases()
        // Leases continue expiring without clients, so a long comparison need not have been quiet.
        try catchUp()
        sleep(Self.quietSeconds)
        let leases = try source.leases(known: before)
        guard try source.revision() == revision, leases.keys.allSatisfy({ before[$0] != nil })
        else { return nil }
        try target.setLeases(leases)
        let loaded = try target.status()
        guard try loaded.keys == source.keyCount(at: revision), loaded.leases == leases.count else {
            throw EtcdSource.HistoryLost(reason: "the two sides differ after the comparison")
        }
        return leases
    }

    /// Makes the source refuse puts and new leases, so that a forgotten client gets errors instead of losing its writes. Returns
    /// false if one has got in first.
    private func fenceIfUnchanged(_ leases: [Int: Int]) throws -> Bool {
        if !options.writersStopped, try !source.refusesPuts() {
            tell("fencing the source with the alarm NOSPACE; etcdctl alarm disarm lifts that")
            try source.fence()
        }
        return try source.revision() == revision
            && source.leases(known: leases).keys.allSatisfy { leases[$0] != nil }
    }
}
