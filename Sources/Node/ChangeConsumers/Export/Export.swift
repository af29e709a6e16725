public import Bytes
internal import Commands
internal import DequeModule
public import NodeCore
internal import RDB
internal import RESP
internal import Raft
public import Routing
internal import Settings
internal import Slots
internal import Store

/// Serves SYNC or PSYNC: to `redis-cli --rdb`, or to a redis-server that follows the cluster with REPLICAOF.
///
/// Skein's log is no replication stream of Redis, and there is one for each group. So the replica gets the state of keys, not
/// the clients' commands: first an RDB file from a scan of all groups, then an update of each key that has changed since the scan
/// began. The groups write these updates (`ReplicaUpdate`): a small value whole, a large one in pieces and from then on as edits.
/// The replica converges, but it sees no transaction atomically. A gap in the changes closes the connection, and the replica
/// resynchronizes.
///
/// The scan leaves out large values. A replica gets them as updates. A client that wants only the file gets them in it
/// (`RecordPieces`).
public final class Export {
    /// What the client has said with REPLCONF.
    public struct Options {
        var port = 0
        /// `capa eof`: it takes a file whose length is not known in advance.
        var takesMark = false
        /// `rdb-only`, and `rdb-filter-only functions`.
        var wantsFileOnly = false
        var wantsKeys = true
        var dialect = DumpDialect.redis
        /// It is certain to know fields that expire.
        var knowsFieldExpiries = false

        public init() {}

        /// Sets one option of REPLCONF. Returns the error, if any.
        public mutating func set(_ name: String, to value: String) -> String? {
            switch name.asciiLowercased() {
            case "listening-port": port = Int(value) ?? 0
            case "capa":
                if value.asciiLowercased() == "eof" { takesMark = true }
                // Redis says this since 8.0.
                if value.asciiLowercased() == "rdb-channel-repl" { knowsFieldExpiries = true }
            case "rdb-only": wantsFileOnly = value == "1"
            case "rdb-filter-only": wantsKeys = false
            // Only Valkey says this.
            case "version": dialect = Int(value.prefix { $0 != "." }) ?? 0 >= 9 ? .valkey : .redis
            case "ip-address", "rdb-no-compress", "rdb-no-checksum": break
            default: return "ERR Unrecognized REPLCONF option: \(name)"
            }
            return nil
        }
    }

    private enum Phase: Equatable {
        /// Until every later change will be seen.
        case starting
        case libraries
        /// The database is `Keyspace.databaseCount` when only large values are left.
        case scanning(database: Int, cursor: UInt64)
        /// The replica finds the file's end only if nothing follows it, so the stream waits for its first ACK.
        case loading
        case streaming
    }

    private struct Key: Hashable {
        let database: Int
        let name: [UInt8]
    }

    /// Backpressure: nothing more is read while the replica has not taken this much.
    private static let unsentBytesMax = 1 << 20
    /// Of the names of changed keys that wait. Beyond it the replica is too slow, and is disconnected.
    private static let changedBytesMax = 256 << 20
    /// Large values would otherwise keep their leader busy.
    private static let bytesPerSecondMax: Int64 = 64 << 20
    /// A node whose knowledge of the changes is older may be partitioned. It asks the groups more often than that.
    private static let viewAgeMax = Interval.milliseconds(500)
    private static let pingInterval = Interval.seconds(1)
    /// The journal has no functions, so the libraries are compared this often.
    private static let librariesInterval = Interval.milliseconds(250)
    private static let retryInterval = Interval.milliseconds(100)

    public let session: SessionID
    /// What distant leaders add to `viewAgeMax`.
    private var slack = Interval.seconds(0)
    /// The connection must be closed once its output is written.
    public private(set) var isEnded = false
    /// The memory of the changed keys that wait to be sent.
    public private(set) var changedBytes = 0
    /// As of this turn: see `ChangeFollower`.
    var hasGap = false, freshAt: Instant?
    private let address: String
    private let options: Options
    private let isPartial: Bool
    private let mark: String
    private let startedAt: Instant
    private var phase = Phase.starting
    private var file: RDBWriter
    private var changed = Deque<Key>()
    private var changedSet = Set<Key>()
    /// The large values of which the replica or the file has some or all, each with its position for the next request.
    private var positions: [Key: [UInt8]] = [:]
    /// The values that are being sent in pieces. Only the first continues, so that the replica holds few of them twice.
    private var copying = Deque<Key>()
    private var copyingSet = Set<Key>()
    /// The end of the record that is being written to the file.
    private var tail: [UInt8] = []
    /// The keys that the file had only in part or not at all, until they are sent.
    private var missing = Set<Key>()
    /// The requests of one round. The next begins when all have their replies, so that no older value follows a newer one.
    private var round: [(request: GroupRequest, keys: [Key])] = []
    private var librariesChecksum: Int64 = 0
    /// When the libraries were last requested, and when the last request that got its reply was sent.
    private var librariesRequestedAt, librariesFreshAt: Instant
    private var librariesDueAt = Instant(nanoseconds: 0)
    private var selected: Int?
    private var pingAt = Instant(nanoseconds: 0)
    /// The replication offset behind all that was sent, behind the last change, and as the replica has acknowledged it.
    private var (offset, changesEnd, acknowledged): (Int, Int, Int?) = (0, 0, nil)
    /// When the next round may begin.
    private var resumeAt: Instant
    private(set) var deadline: Instant

    /// - Parameter isPartial: the command is PSYNC.
    init(
        to session: SessionID, at address: String, _ options: Options, isPartial: Bool,
        _ context: inout NodeContext
    ) {
        self.session = session
        self.address = address
        self.options = options
        self.isPartial = isPartial
        mark = String(
            (0..<3).map { _ in IntegerText.hexadecimal(context.random.next()) }.joined().prefix(40))
        file = RDBWriter(options.dialect)
        (startedAt, resumeAt, deadline) = (context.now.boot, context.now.boot, context.now.boot)
        (librariesRequestedAt, librariesFreshAt) = (startedAt, startedAt)
    }

    /// What its user must be permitted for as long as it lasts.
    public var command: [[UInt8]] {
        (isPartial ? ["psync", "?", "-1"] : ["sync"]).map { Array($0.utf8) }
    }

    var followsChanges: Bool { !options.wantsFileOnly }

    /// Redis 7.0 refuses a hash with fields that expire; in a file it even exits. Redis 7.4 cannot be told from it. So both get
    /// such expiries by HPEXPIREAT, which 7.0 skips.
    private var dialect: String {
        followsChanges && options.dialect == .redis && !options.knowsFieldExpiries
            ? Feed.untimed : options.dialect.rawValue
    }

    private func isFresh(now: Instant) -> Bool {
        freshAt.map { now - $0 <= Self.viewAgeMax + slack } ?? false
    }

    /// For INFO. If the state is `online` and nothing is pending, the replica has every write that was acknowledged
    /// `view_age_ms` ago.
    public func summary(now: Instant) -> String {
        let keys = round.reduce(changed.count + copying.count) { $0 + $1.keys.count }
        let state =
            phase != .streaming || !missing.isEmpty
            ? "sync" : self.isFresh(now: now) ? "online" : "stale"
        let age = max(
            0, (now - min(freshAt ?? startedAt, librariesFreshAt)).nanoseconds / 1_000_000)
        return
            "port=\(options.port),state=\(state),offset=\(acknowledged ?? 0),pending_keys=\(keys),"
            + "pending_bytes=\(max(0, changesEnd - (acknowledged ?? 0))),view_age_ms=\(age),"
            + "changes_offset=\(changesEnd),replid=\(mark)"
    }

    func changed(_ name: Span<UInt8>, in database: Int) {
        if phase != .starting, followsChanges { add(Key(database: database, name: name.copied)) }
    }

    private func add(_ key: Key) {
        guard changedSet.insert(key).inserted else { return }
        changed.append(key)
        changedBytes += key.name.count + 96
    }

    /// REPLCONF ACK.
    public func acknowledge(_ offset: Int) {
        acknowledged = offset
        if phase == .loading { phase = .streaming }
    }

    /// Writes the replies that have arrived, and sends the next requests.
    ///
    /// - Parameter queuedBytes: the connection's unsent bytes besides `output`.
    public func advance(
        into output: inout ByteBuffer, queuedBytes: Int, _ router: inout Router,
        _ context: inout NodeContext
    ) {
        let now = context.now.boot
        deadline = now + Self.retryInterval
        slack = context.liveness.slack
        let isFresh = self.isFresh(now: now)
        if phase == .starting {
            guard isFresh || !followsChanges else {
                if now - startedAt > context.configuration.requestTimeout {
                    end(&output, Router.downError, &context)
                }
                return
            }
            begin(&output)
        } else if followsChanges, hasGap || changedBytes > Self.changedBytesMax {
            return end(
                &output,
                hasGap
                    ? "a flush, a split, a new leader or a key above 16 KB has interrupted the changes"
                    : "it is too slow", &context)
        }
        guard round.allSatisfy({ $0.request.reply != nil }) else { return }
        for (request, keys) in exchange(&round, with: []) {
            guard let error = request.reply?.errorText else {
                take(request.reply ?? .null, for: keys, &output, now: now)
                continue
            }
            guard !error.hasPrefix("ERR") else { return end(&output, error, &context) }
            if phase == .streaming { keys.forEach(add) }
            resumeAt = now + Self.retryInterval
        }
        guard !isEnded else { return }
        guard now >= resumeAt, output.count + queuedBytes < Self.unsentBytesMax else {
            return deadline = max(resumeAt, now + .milliseconds(2))
        }
        if phase == .streaming, now >= pingAt, isFresh {
            stream(["PING"], [], &output)
            pingAt = now + Self.pingInterval
        }
        request(&router, &context)
    }

    private func begin(_ output: inout ByteBuffer) {
        if isPartial { output.append("+FULLRESYNC \(mark) 0\r\n") }
        phase = .libraries
        guard !options.takesMark else { return output.append("$EOF:\(mark)\r\n") }
        // The length must come first, so the file is empty and the keys follow as commands.
        let empty = file.finish()
        output.append("$\(empty.count)\r\n")
        output.append(empty.readable)
    }

    private func end(_ output: inout ByteBuffer, _ reason: String, _ context: inout NodeContext) {
        if phase == .starting { output.append("-\(reason)\r\n") }
        context.log(.warning, "export-ended addr=\(address) reason=\"\(reason)\"")
        isEnded = true
    }

    // MARK: Requests

    private func request(
        _ router: inout Router, _ context: inout NodeContext
    ) {
        let now = context.now.boot
        switch phase {
        case .starting, .loading: return
        case .scanning where !copying.isEmpty:
            let key = copying[0]
            let record = Feed.request(
                .record, dialect, "\(context.random.next() >> 1)",
                keys: [key.name, positions[key] ?? []])
            let group = context.cluster.group(of: HashSlot.of(key: key.name.span))
            round = [
                (router.send(record, to: group, database: key.database, context), [key])
            ]
        case .scanning(let database, let cursor):
            let group = context.cluster.group(of: HashSlot(UInt16(ScanCursor(raw: cursor).slot)))
            let scan = Feed.request(.scan, "\(cursor)", dialect)
            round = [(router.send(scan, to: group, database: database, context), [])]
        case .streaming where now < librariesDueAt:
            for batch in takeBatches(context) {
                let update = Feed.request(
                    .update, dialect, "\(context.random.next() >> 1)",
                    "skein:partial:\(mark.prefix(16)):",
                    keys: batch.keys.flatMap { [$0.name, positions[$0] ?? []] })
                round.append(
                    (
                        router.send(
                            update, to: batch.group, database: batch.keys[0].database, context),
                        batch.keys
                    ))
            }
        case .libraries, .streaming:
            librariesRequestedAt = now
            round = [
                (
                    router.send(
                        Feed.request(.libraries, "\(librariesChecksum)"),
                        to: context.cluster.group(of: HashSlot(0)), context), []
                )
            ]
        }
    }

    /// The oldest changed keys by group and database, until one batch fills a request, and the next piece of a large value.
    private func takeBatches(_ context: borrowing NodeContext) -> [(
        group: GroupID, keys: [Key], bytes: Int
    )] {
        var batches: [(group: GroupID, keys: [Key], bytes: Int)] = []
        while let key = changed.first, batches.count < 64 {
            guard !copyingSet.contains(key) else {
                _ = takeChanged()
                continue
            }
            let group = context.cluster.group(of: HashSlot.of(key: key.name.span))
            let at =
                batches.firstIndex { $0.group == group && $0.keys[0].database == key.database }
                ?? batches.count
            if at == batches.count { batches.append((group, [], 0)) }
            batches[at].bytes += key.name.count + (positions[key]?.count ?? 0) + 16
            guard batches[at].keys.isEmpty || batches[at].bytes <= Feed.keyBytesMax else { break }
            batches[at].keys.append(takeChanged())
        }
        guard let key = copying.first else { return batches }
        return batches + [(context.cluster.group(of: HashSlot.of(key: key.name.span)), [key], 0)]
    }

    private func takeChanged() -> Key {
        let key = changed.removeFirst()
        changedSet.remove(key)
        changedBytes -= key.name.count + 96
        return key
    }

    // MARK: Replies

    private func take(
        _ reply: ParsedReply, for keys: [Key], _ output: inout ByteBuffer, now: Instant
    ) {
        let parts = reply.elements
        let before = offset
        switch phase {
        case .scanning(let database, _) where !keys.isEmpty:
            takePiece(parts, of: keys[0], &output)
            if copying.isEmpty, database == Keyspace.databaseCount { endFile(&output) }
        case .scanning(let database, _):
            write(parts.last?.bytes ?? [], &output)
            for name in parts.dropFirst().first?.elements.compactMap(\.bytes) ?? [] {
                let key = Key(database: database, name: name)
                if followsChanges {
                    add(key)
                    missing.insert(key)
                } else {
                    copying.append(key)
                }
            }
            let cursor = UInt64(parts.first?.number ?? 0)
            let next = database + (cursor == 0 ? 1 : 0)
            phase = .scanning(database: next, cursor: cursor)
            if copying.isEmpty, next == Keyspace.databaseCount { endFile(&output) }
        case .libraries:
            librariesFreshAt = librariesRequestedAt
            if parts.count == 3, let records = parts[1].bytes {
                librariesChecksum = parts[0].number ?? 0
                write(records, &output)
            }
            if options.wantsKeys {
                phase = .scanning(database: 0, cursor: 0)
            } else {
                endFile(&output)
            }
        case .streaming where keys.isEmpty:
            // Counted from the reply, or a distant leader would leave no time for keys.
            (librariesFreshAt, librariesDueAt) = (
                librariesRequestedAt, now + Self.librariesInterval
            )
            guard parts.count == 3, let payload = parts[2].bytes else { return }
            librariesChecksum = parts[0].number ?? 0
            stream(["FUNCTION", "RESTORE"], [payload, Array("FLUSH".utf8)], &output)
            changesEnd = offset
        case .streaming:
            for (key, update) in zip(keys, parts) { takeUpdate(update.elements, of: key, &output) }
            keys.dropFirst(parts.count).forEach(add)
            resumeAt =
                max(now, resumeAt)
                + Interval(
                    nanoseconds: Int64(offset - before) * 1_000_000_000 / Self.bytesPerSecondMax)
        case .starting, .loading: invariantFailed("an export has a request in phase \(phase)")
        }
    }

    /// - Parameter parts: none if the key is gone.
    private func takePiece(_ parts: [ParsedReply], of key: Key, _ output: inout ByteBuffer) {
        if parts.count == 3 {
            write(parts[1].bytes ?? [], &output)
            tail += parts[2].bytes ?? []
        }
        positions[key] = parts.first?.bytes.flatMap { $0.isEmpty ? nil : $0 }
        guard positions[key] == nil else { return }
        write(exchange(&tail, with: []), &output)
        copying.removeFirst()
    }

    private func takeUpdate(_ parts: [ParsedReply], of key: Key, _ output: inout ByteBuffer) {
        guard parts.count == 3, let position = parts[0].bytes, let commands = parts[1].bytes,
            let progress = parts[2].number.flatMap(Feed.Progress.init)
        else { invariantFailed("a group's update cannot be read") }
        select(key.database, &output)
        output.append(commands)
        offset += commands.count
        changesEnd = offset
        positions[key] = position.isEmpty ? nil : position
        guard progress != .partial else {
            if copyingSet.insert(key).inserted { copying.append(key) }
            return
        }
        missing.remove(key)
        // Changes were not queued while it was being copied.
        let wasCopying = copyingSet.remove(key) != nil
        if wasCopying { copying.removeFirst() }
        if wasCopying || progress == .behind { add(key) }
    }

    /// Sends RDB records: in the file, or as commands if the replica has got an empty one.
    private func write(_ records: [UInt8], _ output: inout ByteBuffer) {
        guard !options.takesMark else {
            let bytes = file.write(records.span)
            return output.append(bytes.readable)
        }
        var writer = RDBWriter(options.dialect)
        var whole = writer.write(records.span)
        let end = writer.finish()
        whole.append(end.readable)
        do throws(RDBReader.Failure) {
            var reader = try RDBReader(whole.readable)
            while let record = try reader.next(in: whole.readable) {
                if case .library(let code) = record {
                    stream(["FUNCTION", "LOAD", "REPLACE"], [code], &output)
                }
                guard case .key(let key) = record else { continue }
                select(key.database, &output)
                let payload = reader.payload(of: key, in: whole.readable)
                let words = ["\(key.expiry ?? 0)", "REPLACE", "ABSTTL"].map { Array($0.utf8) }
                stream(["RESTORE"], [key.name, words[0], payload] + words[1...], &output)
                changesEnd = offset
            }
        } catch { invariantFailed("a group's records cannot be read: \(error)") }
    }

    private func endFile(_ output: inout ByteBuffer) {
        guard options.takesMark else { return phase = .streaming }
        let end = file.finish()
        output.append(end.readable)
        output.append(mark)
        // SYNC is older than acknowledgements.
        phase = isPartial ? .loading : .streaming
        if options.wantsFileOnly {
            isEnded = true
        } else if !isPartial {
            resumeAt = deadline + .seconds(1)
        }
    }

    private func select(_ database: Int, _ output: inout ByteBuffer) {
        if selected != database { stream(["SELECT", "\(database)"], [], &output) }
        selected = database
    }

    private func stream(_ words: [String], _ rest: [[UInt8]], _ output: inout ByteBuffer) {
        var writer = ReplyWriter(bytes: output.take())
        let before = writer.bytes.count
        writer.array(words.count + rest.count)
        for word in words { writer.bulk(word) }
        for word in rest { writer.bulk(word.span) }
        offset += writer.bytes.count - before
        swap(&writer.bytes, &output)
    }
}
