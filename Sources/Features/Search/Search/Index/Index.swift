internal import Bytes
internal import Store

/// One replica's data of one index.
///
/// 1. The segments' ranges are adjacent and ascending.
/// 2. For each key that is neither `pending` nor unscanned, its segment has what the keyspace has.
final class Index {
    let id: UInt64
    let definition: IndexDefinition
    var segments: [Segment] = []
    var pending = PendingKeys()
    /// The sum of the segments' `chargedBytes`.
    private(set) var segmentBytes = 0
    /// Some segment may be unscanned or shared.
    private(set) var isBuilding = false
    /// All pending keys wait for their cold values.
    var awaitsValues = false
    /// Too many keys have changed at once to be added to `pending`.
    var hasMissedKeys = false
    /// The changed keys that the `Indexer` is handing to it now.
    var changeCount = 0
    /// Nil while the `Indexer` lists it as active. Otherwise its `heapBytes`, which do not change meanwhile.
    var settledBytes: Int? = 0
    /// Whether `SKIPINITIALSCAN` has left out keys, of which it may still lack those that have not changed since.
    var hasSkippedKeys = false
    /// Whether it has scanned the keyspace or is about to, and so has keys that nobody has written since its creation.
    var hasScanned = false
    /// The latest document that could not be indexed.
    private(set) var lastFailure: (key: [UInt8], reason: String)?
    private var analyzer: Analyzer
    private var extract = Extract()
    private var key = ByteBuffer()

    init(id: UInt64, _ definition: IndexDefinition, seed: SipHash) {
        self.id = id
        self.definition = definition
        analyzer = Analyzer(definition, seed: seed)
    }

    /// Whether it can be queried.
    var isReady: Bool { !isBuilding && pending.isEmpty }
    /// Whether it is building, but has no keys to scan, as after a split or merge.
    var needsOnlyRewrites: Bool { isBuilding && segments.allSatisfy { $0.unscanned == nil } }
    var heapBytes: Int { segmentBytes + segments.heapBytes + pending.heapBytes }

    /// The segment that has a position, or the next one.
    func place(of position: UInt64) -> Int {
        (0..<segments.count).partitionPoint { segments[$0].range.upperBound > position }
    }

    /// Replaces the segments, and adds unscanned ones for what they leave of `range`.
    func setSegments(_ given: [Segment], covering range: Range<UInt64>) {
        segments = []
        var start = range.lowerBound
        for segment in given + [
            Segment(range: range.upperBound..<range.upperBound, isScanned: true)
        ] {
            if start < segment.range.lowerBound {
                segments.append(Segment(range: start..<segment.range.lowerBound, isScanned: false))
                hasScanned = true
            }
            if !segment.range.isEmpty { segments.append(segment) }
            start = segment.range.upperBound
        }
        segmentBytes = segments.reduce(0) { $0 + $1.chargedBytes }
        isBuilding = true
    }

    /// Leaves out the existing keys, for `SKIPINITIALSCAN`.
    func skipScan() {
        for at in segments.indices { segments[at].unscanned = nil }
        hasSkippedKeys = true
        hasScanned = false
    }

    /// Whether a key whose expiry alone has changed stays out. If it was written before, it is pending already.
    func leavesOut(_ key: Span<UInt8>, position: UInt64) -> Bool {
        guard hasSkippedKeys else { return false }
        let at = place(of: position)
        return at == segments.count || segments[at].find(key, position: position) == nil
    }

    // MARK: Pending keys

    /// Indexes pending keys until the work is exhausted.
    ///
    /// - Parameter mayGrow: if false, only removals are done.
    func readPending(from keyspace: borrowing Keyspace, mayGrow: Bool, _ work: inout Work) {
        var deferred = 0
        awaitsValues = false
        // The loads of the first few hundred keys are in flight now. More would only take memory.
        while deferred < min(pending.count, 256), !work.isExhausted {
            pending.copyFirst(to: &key)
            if update(from: keyspace, mayGrow: mayGrow, &work) {
                pending.removeFirst()
            } else {
                pending.deferFirst()
                deferred += 1
            }
        }
        awaitsValues = deferred > 0 && !work.isExhausted
    }

    /// Brings `key` up to date. Returns false if that must wait.
    private func update(from keyspace: borrowing Keyspace, mayGrow: Bool, _ work: inout Work)
        -> Bool
    {
        work.spend(2000 + key.count)
        let (position, found) = keyspace.inspect(key.readable, in: 0)
        var at = place(of: position)
        guard at < segments.count, segments[at].range.contains(position),
            position < segments[at].unscanned ?? .max
        else { return true }
        if segments[at].isShared { rewrite(at..<at + 1, &work) }
        let old = segments[at].find(key.readable, position: position)
        var outcome = Outcome.excluded
        if let found, keyspace.kind(of: found) == definition.kind, !keyspace.isDead(found) {
            guard mayGrow, keyspace.loadsWithoutBlocking(found) else { return false }
            outcome = read(found, from: keyspace, &work)
        }
        guard let handle = found, outcome != .excluded else {
            if let old { change(at) { $0.remove(old) } }
            compactIfSparse(at, &work)
            return true
        }
        let hasFailed = outcome != .extracted
        let (digest, expiry) = (digest(after: outcome), keyspace.firstExpiry(of: handle))
        if let old, segments[at].documents[old].digest == digest,
            segments[at].failed.contains(old) == hasFailed
        {
            segments[at].setExpiry(expiry, of: old)
            return true
        }
        if let old { change(at) { $0.remove(old) } }
        makeSpace(at, &work)
        at = place(of: position)
        change(at) { segment in
            let before = segment.postings.count + segment.tokens.count
            let vectorBytes = segment.vectorBytes
            let document = segment.begin(
                key.readable, position: position, digest: digest, score: extract.score,
                expiry: expiry, hasFailed: hasFailed, attributes: definition.attributes.count)
            if !hasFailed { analyzer.add(extract, to: &segment) }
            let bytes = hasFailed ? 0 : extract.bytes.count - (segment.vectorBytes - vectorBytes)
            segment.setWeight(64 + key.count + max(0, bytes), of: document)
            work.spend(500 * (segment.postings.count + segment.tokens.count - before))
        }
        return true
    }

    private enum Outcome {
        case extracted, failed, excluded
        /// The filter excludes it now, but may admit it when one of its fields expires.
        case deferred
    }

    private func digest(after outcome: Outcome) -> UInt64 {
        outcome == .extracted ? extract.digest : outcome == .deferred ? Segment.deferredDigest : 0
    }

    /// Fills `extract`, unless the index's filter excludes the document.
    private func read(_ handle: KeyHandle, from keyspace: borrowing Keyspace, _ work: inout Work)
        -> Outcome
    {
        var (reason, isAdmitted): (String?, Bool?) = (nil, true)
        work.spend(keyspace.decodingBytes(of: handle))
        keyspace.withoutWarming(handle) { handle in
            if let filter = definition.filter {
                isAdmitted = filter.admits(handle, in: keyspace, &work)
            }
            if isAdmitted == nil { reason = "The document is too large for the index's FILTER" }
            guard isAdmitted == true else { return }
            do throws(Extract.Failure) {
                try extract.read(handle, in: keyspace, definition, &work)
            } catch {
                reason = error.reason
            }
        }
        if let reason { lastFailure = (Array(key.copyBytes().prefix(1024)), reason) }
        guard isAdmitted == false else { return reason == nil ? .extracted : .failed }
        return keyspace.firstFieldExpiry(of: handle) == nil ? .excluded : .deferred
    }

    private func change(_ at: Int, _ body: (inout Segment) -> Void) {
        segmentBytes -= segments[at].chargedBytes
        body(&segments[at])
        segments[at].measure()
        segmentBytes += segments[at].chargedBytes
    }

    // MARK: Compaction

    private func makeSpace(_ at: Int, _ work: inout Work) {
        guard segments[at].load >= 1, !segments[at].isSparse, let median = segments[at].median
        else {
            return compactIfSparse(at, &work)
        }
        let range = segments[at].range
        rewrite(at..<at + 1, into: [range.lowerBound..<median, median..<range.upperBound], &work)
    }

    /// Also merges a segment that has become small with a small neighbor.
    private func compactIfSparse(_ at: Int, _ work: inout Work) {
        guard segments[at].isSparse else { return }
        rewrite(at..<at + 1, &work)
        for lower in [at - 1, at] where lower >= 0 && lower + 1 < segments.count {
            let pair = segments[lower...lower + 1]
            if pair.allSatisfy({ $0.load < 0.25 && $0.unscanned == nil && !$0.isShared }) {
                return rewrite(lower..<lower + 2, &work)
            }
        }
    }

    /// Replaces segments with compact ones, by default one for their whole range.
    private func rewrite(_ old: Range<Int>, into ranges: [Range<UInt64>]? = nil, _ work: inout Work)
    {
        let whole =
            segments[old.lowerBound].range
            .lowerBound..<segments[old.upperBound - 1].range.upperBound
        let new = (ranges ?? [whole]).map { Segment(range: $0, copying: segments[old], definition) }
        for var segment in segments[old] {
            segmentBytes -= segment.chargedBytes
            // A shared one counts only a part of what was read.
            segment.measure()
            work.spend(2 * (segment.heapBytes - segment.vectorBytes))
        }
        segmentBytes += new.reduce(0) { $0 + $1.chargedBytes }
        segments.replaceSubrange(old, with: new)
    }

    // MARK: Building

    /// Rewrites a shared segment, or returns the position from which keys must be scanned. Nil if there is none now.
    func nextScan(_ work: inout Work) -> UInt64? {
        guard isBuilding else { return nil }
        work.spend(100 + 2 * segments.count)
        guard
            let at = segments.indices.first(where: {
                segments[$0].unscanned != nil || segments[$0].isShared
            })
        else {
            isBuilding = false
            return nil
        }
        guard segments[at].isShared else { return segments[at].unscanned }
        rewrite(at..<at + 1, &work)
        return nil
    }

    /// The keys from `start`, a result of `nextScan`, up to `end` are pending now.
    func noteScan(from start: UInt64, to end: UInt64) {
        var at = place(of: start)
        let range = segments[at].range
        // A scan adds documents in order, so beginning a new segment saves a split.
        if segments[at].load > 0.7, start > range.lowerBound {
            segments[at].range = range.lowerBound..<start
            segments[at].unscanned = nil
            at += 1
            segments.insert(Segment(range: start..<range.upperBound, isScanned: false), at: at)
        }
        segments[at].unscanned = end < range.upperBound ? end : nil
    }

    // MARK: Expiry

    /// Makes the documents pending in which something has expired by log time, since the keyspace removes it only later.
    /// Returns whether something else expires by `clock`.
    func noteExpiries(in at: Int, logTime: Int64, clock: Int64) -> Bool {
        guard segments[at].nextExpiry <= clock else { return false }
        var (next, isPastDue) = (Int64.max, false)
        let segment = segments[at]
        for document in Array(segment.live) + segment.failed {
            let (position, expiry) = (
                segment.documents[document].position, segment.documents[document].expiry
            )
            next = min(next, expiry)
            if expiry <= logTime {
                pending.add(segment.key(of: document), position: position)
            } else if expiry <= clock {
                isPastDue = true
            }
        }
        segments[at].nextExpiry = next
        return isPastDue
    }

    // MARK: Invariants

    /// Compares every document with its key. Only if the index `isReady`.
    func checkInvariants(against keyspace: borrowing Keyspace) {
        invariant(
            segmentBytes == segments.reduce(0) { $0 + $1.chargedBytes },
            "an index miscounts its bytes"
        )
        invariant(
            zip(segments, segments.dropFirst()).allSatisfy {
                $0.range.upperBound == $1.range.lowerBound
            }, "segments are not adjacent")
        guard isReady else { return }
        var (found, work) = (0, Work(budget: .max))
        keyspace.visitKeys(0) { handle in
            let name = keyspace.key(of: handle)
            guard definition.covers(name), keyspace.kind(of: handle) == definition.kind else {
                return true
            }
            let position = keyspace.position(of: handle)
            let segment = segments[place(of: position)]
            guard let document = segment.find(name, position: position) else {
                let mayBeExcluded = definition.filter.map {
                    keyspace.decodingBytes(of: handle) > 0
                        || $0.admits(handle, in: keyspace, &work) == false
                }
                invariant(
                    hasSkippedKeys || keyspace.isMortal(handle) || mayBeExcluded == true,
                    "an index lacks a document")
                return true
            }
            found += 1
            guard !keyspace.isMortal(handle), keyspace.decodingBytes(of: handle) == 0 else {
                return true
            }
            let outcome = read(handle, from: keyspace, &work)
            invariant(
                outcome != .excluded
                    && segment.documents[document].digest == digest(after: outcome),
                "an index has an old version of a document")
            return true
        }
        invariant(
            found == segments.reduce(0) { $0 + $1.currentCount }, "an index has a deleted document")
    }
}
