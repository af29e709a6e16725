internal import Bytes
internal import DequeModule
internal import Slots
internal import Store

/// Client sessions: exactly-once execution for clients. The table holds the sessions that have sent
/// commands to this group, and the replies to their latest requests. It is part of the group's
/// state and the same on every replica.
///
/// The idea is that of Raft's client sessions (Ongaro's thesis, 6.3), extended to a session that
/// many groups serve. A session is opened once, in one group, which only assigns its number
/// (`open`). Every other group learns of it from its first command. Why this is safe:
///
/// 1. A session that is not in the table is admitted only if its number is greater than that of
///    every session of the same opener and owner that the table ever removed (`horizons`). So a removed
///    session is never admitted again, and neither is a delayed copy of its requests.
/// 2. Within a session, a sequence at or below `floor` is refused: its reply was dropped, or the
///    request never arrived. Above the floor, the table has a reply for exactly those sequences
///    that were executed.
/// 3. So a group executes a pair (session, sequence) at most once, no matter what is lost, delayed
///    or duplicated. A request that was refused by rule 1 or 2 is never executed, not even by a
///    later copy.
/// 4. The table is a function of the log. Log time and memory limits determine when sessions are
///    removed, the longest idle first.
/// 5. At the memory limit, the owner who uses most loses a session, and only that owner's horizon
///    rises. So one user cannot push out the sessions of another who uses less.
///
/// Rejected: an entry for each session in every group when it is opened (one unavailable group
/// would block the opening, and most sessions use few groups); opening a session by sequence 1 (a
/// delayed copy would start the session anew, and execute again).
public struct ClientSessions {
    /// Memory and idle time of sessions. The log carries these two directives.
    public struct Limits: Equatable {
        /// Bytes for all sessions of the group, counted by `sessionBytes` and `replyBytes`.
        public var bytes = 32 << 20
        /// A session expires after this much log time without a request, in ms.
        public var idleMilliseconds: Int64 = 3_600_000

        public init() {}

        public init(bytes: Int, idleMilliseconds: Int64) {
            self.bytes = bytes
            self.idleMilliseconds = idleMilliseconds
        }
    }

    /// How to handle a request.
    enum Admission: Equatable {
        /// Execute it and `record` the reply.
        case fresh
        /// It was executed before, with this reply.
        case repeated([UInt8])
        /// It was executed before, but the reply was too large to keep.
        case replyDropped
        /// The sequence was used for another command.
        case mismatch
        /// The sequence is below the session's window.
        case behind
        /// The session was removed, or may have been.
        case expired
    }

    struct KeptReply: Equatable {
        var sequence: UInt64
        /// Digest of the command. It detects that a sequence is used twice.
        var digest: UInt64
        /// Nil if it was too large to keep.
        var reply: [UInt8]?
    }

    struct Entry {
        let session: OnceSession
        /// Log time of the last request, ms.
        var lastUsed: Int64
        /// Sequences up to this one are refused.
        var floor: UInt64 = 0
        /// In ascending order of sequence, all above `floor`.
        var replies = Deque<KeptReply>()
        var replyBytes = 0
        /// Slots of merged groups that may have removed the session. It has expired for their keys only.
        var expiredSlots: [SlotRange] = []
        /// Neighbours in the list by last use; -1 means none.
        fileprivate var older = -1
        fileprivate var newer = -1
        /// Neighbours in the list of the owner's sessions, by last use; -1 means none.
        fileprivate var olderOfOwner = -1
        fileprivate var newerOfOwner = -1

        init(session: OnceSession, lastUsed: Int64) {
            self.session = session
            self.lastUsed = lastUsed
        }

        var bytes: Int {
            ClientSessions.sessionBytes + replies.count * ClientSessions.replyBytes + replyBytes
        }

        func checkInvariants() {
            var last = floor
            var total = 0
            for at in replies.indices {
                invariant(replies[at].sequence > last, "replies out of order, or below the floor")
                last = replies[at].sequence
                total += replies[at].reply?.count ?? 0
            }
            invariant(total == replyBytes, "a session miscounts its replies")
            invariant(last - floor <= UInt64(session.window), "replies beyond the window")
        }
    }

    /// One owner's sessions: their size, and the ends of their list by last use.
    private struct Share {
        var bytes = 0
        var oldest = -1
        var newest = -1
    }

    /// Approximate memory of a session, and of a reply without its reply. All replicas must use
    /// the same numbers, because they determine when sessions are evicted.
    static let sessionBytes = 200
    static let replyBytes = 56
    /// One session may use 1/sessionShare of the limit for replies. Beyond that, its oldest replies
    /// are dropped.
    static let sessionShare = 8
    /// At most this many sessions expire per entry, so that no entry takes long. A session that is
    /// due but still in the table is refused anyway.
    static let expirePerEntry = 100
    /// Users come and go. Beyond this many horizons of single owners, they are merged into those of all owners.
    static let ownerHorizonsMax = 4096

    private(set) var limits = Limits()
    /// The number of the last session that was opened here.
    private(set) var lastOpened: UInt64 = 0
    /// By `OnceSession.origin`: the greatest number of a removed session. Those of owner 0 hold for all owners.
    private(set) var horizons: [UInt64: UInt64] = [:]
    /// A hash chain over everything recorded and removed. If it differs between two replicas, their
    /// states have diverged.
    private(set) var chain: UInt64 = 0
    public private(set) var byteCount = 0

    private var entries: [Entry] = []
    private var free: [Int] = []
    private var places: [OnceSession: Int] = [:]
    private var oldest = -1
    private var newest = -1
    private var shares: [UInt32: Share] = [:]

    // Since the start of the process, for INFO.
    public private(set) var evicted: Int64 = 0
    public private(set) var expired: Int64 = 0
    public private(set) var repeated: Int64 = 0
    public private(set) var refused: Int64 = 0

    public init() {}

    public var count: Int { places.count }

    // MARK: Sessions

    /// Opens a session with the next number, which is roughly the log time in microseconds. So
    /// numbers keep rising even if the log lost its end (`appendfsync no`) or comes from a backup.
    mutating func open(window: Int, group: UInt32, owner: UInt32 = 0, at time: Int64) -> OnceSession
    {
        // Even a clock that is absurdly far ahead must leave space for more numbers.
        let microseconds = min(UInt64(clamping: time), 1 << 52) * 1000
        lastOpened = max(lastOpened + 1, microseconds)
        mix(lastOpened)
        return OnceSession(group: group, number: lastOpened, window: window, owner: owner)
    }

    /// Whether a session that is not in the table may have been in it.
    func mayHaveRemoved(_ session: OnceSession) -> Bool {
        session.number <= max(horizons[session.origin] ?? 0, horizons[UInt64(session.group)] ?? 0)
    }

    private mutating func raiseHorizon(of origin: UInt64, to number: UInt64) {
        horizons[origin] = max(horizons[origin] ?? 0, number)
        guard horizons.count > Self.ownerHorizonsMax,
            horizons.keys.count(where: { $0 >> 32 != 0 }) > Self.ownerHorizonsMax
        else { return }
        horizons = Dictionary(
            horizons.map { ($0.key & 0xffff_ffff, $0.value) }, uniquingKeysWith: max)
    }

    private func isDue(_ at: Int, _ time: Int64) -> Bool {
        time - entries[at].lastUsed >= limits.idleMilliseconds
    }

    /// Removes sessions that have been idle for too long.
    mutating func expire(at time: Int64) {
        var left = Self.expirePerEntry
        while oldest >= 0, left > 0, isDue(oldest, time) {
            removeExpired(oldest)
            left -= 1
        }
    }

    /// Adopts the leader's directives from a log entry.
    mutating func apply(_ limits: Limits) {
        self.limits = limits
        enforceLimit(keeping: -1)
    }

    private mutating func enforceLimit(keeping kept: Int) {
        while byteCount > limits.bytes {
            let largest = shares.lazy.filter { $0.value.oldest != kept }
                .max { ($0.value.bytes, $0.key) < ($1.value.bytes, $1.key) }
            guard let at = largest?.value.oldest else { return }
            remove(at, raising: entries[at].session.origin)
            evicted += 1
        }
    }

    /// Raising the horizon of all owners affects only sessions that are older than `once-timeout`, and keeps `horizons` small.
    private mutating func removeExpired(_ at: Int) {
        remove(at, raising: UInt64(entries[at].session.group))
        expired += 1
    }

    private mutating func remove(_ at: Int, raising origin: UInt64) {
        let session = entries[at].session
        raiseHorizon(of: origin, to: session.number)
        charge(-entries[at].bytes, to: session)
        unlink(at)
        if shares[session.owner]?.oldest == -1 { shares[session.owner] = nil }
        places[session] = nil
        entries[at].replies = []
        free.append(at)
        mix(session.number)
    }

    private mutating func charge(_ bytes: Int, to session: OnceSession) {
        byteCount += bytes
        shares[session.owner, default: Share()].bytes += bytes
    }

    // MARK: Requests

    /// Whether this replica knows that a request was executed. Leaders use it before they log a
    /// request.
    func knows(_ session: OnceSession, _ sequence: UInt64) -> Bool {
        guard let at = places[session] else { return false }
        let place = position(of: sequence, in: at)
        return place < entries[at].replies.count
            && entries[at].replies[place].sequence == sequence
    }

    /// See `Entry.expiredSlots`.
    func expiredSlots(of session: OnceSession) -> [SlotRange] {
        places[session].map { entries[$0].expiredSlots } ?? []
    }

    /// Whether a request at log time `time` would be `fresh`.
    func isNew(_ session: OnceSession, _ sequence: UInt64, at time: Int64) -> Bool {
        guard let at = places[session] else {
            return !mayHaveRemoved(session)
        }
        return !isDue(at, time) && sequence > entries[at].floor && !knows(session, sequence)
    }

    /// Decides how to handle a request at log time `time`. If it is `fresh`, the caller executes it
    /// and records the reply.
    mutating func admit(
        _ session: OnceSession, _ sequence: UInt64, digest: UInt64, at time: Int64
    ) -> Admission {
        let admission = judge(session, sequence, digest, time)
        switch admission {
        case .fresh: break
        case .repeated, .replyDropped: repeated += 1
        case .mismatch, .behind, .expired: refused += 1
        }
        return admission
    }

    private mutating func judge(
        _ session: OnceSession, _ sequence: UInt64, _ digest: UInt64, _ time: Int64
    ) -> Admission {
        guard let at = place(of: session, time) else { return .expired }
        entries[at].lastUsed = time
        unlink(at)
        linkNewest(at)
        guard sequence > entries[at].floor else { return .behind }
        let place = position(of: sequence, in: at)
        guard place < entries[at].replies.count,
            entries[at].replies[place].sequence == sequence
        else { return .fresh }
        guard entries[at].replies[place].digest == digest else { return .mismatch }
        guard let reply = entries[at].replies[place].reply else { return .replyDropped }
        return .repeated(reply)
    }

    /// The position of a session, which is added if it is new here; nil if it was removed, or may
    /// have been.
    private mutating func place(of session: OnceSession, _ time: Int64) -> Int? {
        if let at = places[session] {
            guard isDue(at, time) else { return at }
            removeExpired(at)
            return nil
        }
        guard !mayHaveRemoved(session) else { return nil }
        return insert(Entry(session: session, lastUsed: time))
    }

    private mutating func insert(_ entry: Entry) -> Int {
        let at = free.popLast() ?? entries.count
        if at == entries.count { entries.append(entry) } else { entries[at] = entry }
        places[entry.session] = at
        charge(entry.bytes, to: entry.session)
        linkNewest(at)
        return at
    }

    /// Records the reply to a `fresh` request. Drops whatever exceeds a limit: replies below the
    /// session's window, then its oldest replies, then the longest idle sessions.
    ///
    /// - Parameter reply: nil if it is too large to keep.
    mutating func record(
        _ session: OnceSession, _ sequence: UInt64, digest: UInt64, reply: [UInt8]?
    ) {
        guard let at = places[session] else { invariantFailed("a reply without a session") }
        invariant(sequence > entries[at].floor, "a reply behind the window")
        let before = entries[at].bytes
        let place = position(of: sequence, in: at)
        let isKnown =
            place < entries[at].replies.count && entries[at].replies[place].sequence == sequence
        invariant(!isKnown, "a request was executed twice")
        let response = KeptReply(sequence: sequence, digest: digest, reply: reply)
        entries[at].replies.insert(response, at: place)
        entries[at].replyBytes += reply?.count ?? 0
        moveWindow(at)
        boundReplies(at)
        charge(entries[at].bytes - before, to: session)
        mix(sequence ^ digest)
        if let reply {
            var hash = StateHash(seed: chain)
            hash.feed(reply.span)
            chain = hash.value
        }
        enforceLimit(keeping: at)
    }

    /// A client that sends sequence n has received the replies up to n - window.
    private mutating func moveWindow(_ at: Int) {
        guard let last = entries[at].replies.last else { return }
        let window = UInt64(entries[at].session.window)
        guard last.sequence > window else { return }
        entries[at].floor = max(entries[at].floor, last.sequence - window)
        while let first = entries[at].replies.first, first.sequence <= entries[at].floor {
            entries[at].replyBytes -= first.reply?.count ?? 0
            entries[at].replies.removeFirst()
        }
    }

    private mutating func boundReplies(_ at: Int) {
        var place = 0
        while entries[at].replyBytes > limits.bytes / Self.sessionShare {
            entries[at].replyBytes -= entries[at].replies[place].reply?.count ?? 0
            entries[at].replies[place].reply = nil
            place += 1
        }
    }

    /// The position of the first reply whose sequence is not lower.
    private func position(of sequence: UInt64, in at: Int) -> Int {
        entries[at].replies.indices.partitionPoint { entries[at].replies[$0].sequence >= sequence }
    }

    private mutating func mix(_ word: UInt64) {
        var hash = StateHash(seed: chain)
        hash.feed(word)
        chain = hash.value
    }

    // MARK: List by last use

    private mutating func unlink(_ at: Int) {
        let (older, newer) = (entries[at].older, entries[at].newer)
        if older >= 0 { entries[older].newer = newer } else { oldest = newer }
        if newer >= 0 { entries[newer].older = older } else { newest = older }
        let (before, after) = (entries[at].olderOfOwner, entries[at].newerOfOwner)
        let owner = entries[at].session.owner
        if before >= 0 {
            entries[before].newerOfOwner = after
        } else {
            shares[owner]?.oldest = after
        }
        if after >= 0 {
            entries[after].olderOfOwner = before
        } else {
            shares[owner]?.newest = before
        }
    }

    private mutating func linkNewest(_ at: Int) {
        entries[at].older = newest
        entries[at].newer = -1
        if newest >= 0 { entries[newest].newer = at } else { oldest = at }
        newest = at
        let owner = entries[at].session.owner
        var share = shares[owner] ?? Share()
        entries[at].olderOfOwner = share.newest
        entries[at].newerOfOwner = -1
        if share.newest >= 0 { entries[share.newest].newerOfOwner = at } else { share.oldest = at }
        share.newest = at
        shares[owner] = share
    }

    /// All sessions, longest idle first.
    var byLastUse: [Entry] {
        var found: [Entry] = []
        found.reserveCapacity(count)
        var at = oldest
        while at >= 0 {
            found.append(entries[at])
            at = entries[at].newer
        }
        return found
    }

    // MARK: Invariants

    public func checkInvariants() {
        var total = 0
        var found = 0
        var last = -1
        var at = oldest
        while at >= 0 {
            invariant(places[entries[at].session] == at, "a session is not found by its id")
            invariant(entries[at].older == last, "the list by last use is broken")
            invariant(
                last < 0 || entries[last].lastUsed <= entries[at].lastUsed,
                "sessions are not in order of their last use")
            entries[at].checkInvariants()
            total += entries[at].bytes
            found += 1
            (last, at) = (at, entries[at].newer)
        }
        invariant(newest == last, "the list by last use has another end")
        invariant(found == count, "sessions are missing in the list by last use")
        invariant(found + free.count == entries.count, "places of sessions are lost")
        invariant(total == byteCount, "sessions miscount their bytes")
        for (owner, share) in shares {
            var at = share.oldest
            var bytes = 0
            while at >= 0 {
                invariant(
                    entries[at].session.owner == owner, "a session is in another owner's list")
                bytes += entries[at].bytes
                at = entries[at].newerOfOwner
            }
            invariant(bytes == share.bytes && bytes > 0, "an owner's sessions miscount their bytes")
            total -= bytes
        }
        invariant(total == 0, "sessions are missing in their owner's list")
    }

    // MARK: Images

    /// Adds a session from an image, as the most recently used one. False if it is there already.
    mutating func restore(_ entry: Entry) -> Bool {
        guard places[entry.session] == nil else { return false }
        _ = insert(entry)
        return true
    }

    init(
        limits: Limits, lastOpened: UInt64, chain: UInt64,
        horizons: [UInt64: UInt64]
    ) {
        self.limits = limits
        self.lastOpened = lastOpened
        self.chain = chain
        self.horizons = horizons
    }
}
