internal import Bytes
internal import Cluster
internal import Commands
internal import Configuration
internal import DequeModule
internal import NodeCore
internal import RESP
internal import Raft
internal import Routing
internal import Store

/// Serves SYNC or PSYNC: to `redis-cli --rdb`, or to a redis-server that follows the cluster with REPLICAOF.
///
/// Skein's log is no replication stream of Redis, and there is one for each group. So the replica gets values, not commands:
/// first an RDB file from a scan of all groups, then RESTORE or DEL for each key that has changed since the scan began. Each
/// key is consistent, and the replica converges, but it sees no transaction atomically. A key that changes again before it
/// is sent is sent once. A gap in the changes closes the connection, and the replica resynchronizes.
final class Export {
    /// What the client has said with REPLCONF.
    struct Options {
        var port = 0
        /// `capa eof`: it takes a file whose length is not known in advance.
        var takesMark = false
        /// `rdb-only`, and `rdb-filter-only functions`.
        var wantsFileOnly = false
        var wantsKeys = true
        var dialect = DumpDialect.redis

        /// Returns the error, if any.
        mutating func set(_ name: String, to value: String) -> String? {
            switch name.lowercased() {
            case "listening-port": port = Int(value) ?? 0
            case "capa": if value.lowercased() == "eof" { takesMark = true }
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
    /// A large value that changes all the time would otherwise keep its leader busy with dumps.
    private static let bytesPerSecondMax: Int64 = 64 << 20
    private static let pingInterval = Interval.seconds(1)
    private static let retryInterval = Interval.milliseconds(100)

    let session: SessionID
    let options: Options
    private let isPartial: Bool
    private let mark: String
    private let startedAt: Instant
    private var phase = Phase.starting
    private var file: RDBWriter
    private var changed = Deque<Key>()
    private var changedSet = Set<Key>()
    private var changedBytes = 0
    /// The requests of one round. The next begins when all have their replies, so that no older value follows a newer one.
    private var round: [(request: GroupRequest, keys: [Key])] = []
    private var librariesChecksum: Int64 = 0
    private var selected: Int?
    private var pingAt = Instant(nanoseconds: 0)
    /// The replication offset behind all that was sent, behind the last change, and as the replica has acknowledged it.
    private var (offset, changesEnd, acknowledged): (Int, Int, Int?) = (0, 0, nil)
    /// When the next round may begin.
    private var resumeAt: Instant
    private(set) var deadline: Instant

    /// - Parameter isPartial: the command is PSYNC.
    init(_ session: SessionID, _ options: Options, isPartial: Bool, _ context: inout NodeContext) {
        (self.session, self.options, self.isPartial) = (session, options, isPartial)
        mark = String(
            (0..<3).map { _ in IntegerText.hexadecimal(context.random.next()) }.joined().prefix(40))
        file = RDBWriter(options.dialect)
        (startedAt, resumeAt, deadline) = (context.now.boot, context.now.boot, context.now.boot)
    }

    var followsChanges: Bool { !options.wantsFileOnly }

    /// Redis does not tell its version, and 7.0 refuses a hash with fields that expire; in a file it even exits. So a replica
    /// gets such expiries by HPEXPIREAT, which an old one skips.
    private var dialect: String {
        followsChanges && options.dialect == .redis ? Feed.untimed : options.dialect.rawValue
    }

    /// For INFO. The replica has every change that this node knows of if both `pending` figures are 0.
    var summary: String {
        let keys = round.reduce(changed.count) { $0 + $1.keys.count }
        return
            "port=\(options.port),state=\(phase == .streaming ? "online" : "sync"),offset=\(acknowledged ?? 0),"
            + "pending_keys=\(keys),pending_bytes=\(max(0, changesEnd - (acknowledged ?? 0)))"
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
    func acknowledge(_ offset: Int) {
        acknowledged = offset
        if phase == .loading { phase = .streaming }
    }

    /// Writes the replies that have arrived, and sends the next requests.
    func advance(
        _ session: inout Session, hasGap: Bool, isFollowing: Bool, _ requests: inout GroupRequests,
        _ router: inout Router, _ context: inout NodeContext
    ) {
        let now = context.now.boot
        deadline = now + Self.retryInterval
        if phase == .starting {
            guard isFollowing || !followsChanges else {
                if now - startedAt > context.configuration.requestTimeout {
                    end(&session, Router.downError, &context)
                }
                return
            }
            begin(&session)
        } else if followsChanges, hasGap || changedBytes > Self.changedBytesMax {
            return end(
                &session,
                hasGap
                    ? "a flush, a split, a new leader or a key above 16 KB has interrupted the changes"
                    : "it is too slow", &context)
        }
        guard round.allSatisfy({ $0.request.reply != nil }) else { return }
        for (request, keys) in exchange(&round, with: []) {
            guard let error = request.reply?.errorText else {
                take(request.reply ?? .null, for: keys, &session, now: now)
                continue
            }
            guard !error.hasPrefix("ERR") else { return end(&session, error, &context) }
            keys.forEach(add)
            resumeAt = now + Self.retryInterval
        }
        guard !session.isClosing else { return }
        guard now >= resumeAt, session.unsentBytes < Self.unsentBytesMax else {
            return deadline = max(resumeAt, now + .milliseconds(2))
        }
        request(&session, &requests, &router, context)
    }

    private func begin(_ session: inout Session) {
        if isPartial { session.output.append("+FULLRESYNC \(mark) 0\r\n") }
        phase = .libraries
        guard !options.takesMark else { return session.output.append("$EOF:\(mark)\r\n") }
        // The length must come first, so the file is empty and the keys follow as commands.
        let empty = file.finish()
        session.output.append("$\(empty.count)\r\n")
        session.output.append(empty.readable)
    }

    private func end(_ session: inout Session, _ reason: String, _ context: inout NodeContext) {
        if phase == .starting { session.output.append("-\(reason)\r\n") }
        context.log(.warning, "export-ended addr=\(session.info.address) reason=\"\(reason)\"")
        session.isClosing = true
    }

    // MARK: Requests

    private func request(
        _ session: inout Session, _ requests: inout GroupRequests, _ router: inout Router,
        _ context: borrowing NodeContext
    ) {
        let now = context.now.boot
        switch phase {
        case .starting, .loading: return
        case .scanning(let database, let cursor):
            let group = context.cluster.group(of: HashSlot(UInt16(ScanCursor(raw: cursor).slot)))
            let scan = Feed.request(.scan, "\(cursor)", dialect)
            round = [(requests.send(scan, to: group, database: database, &router, context), [])]
        case .streaming where now < pingAt:
            for batch in takeBatches(context) {
                let values = Feed.request(
                    .values, dialect, keys: batch.keys.map(\.name))
                round.append(
                    (
                        requests.send(
                            values, to: batch.group, database: batch.keys[0].database, &router,
                            context), batch.keys
                    ))
            }
        case .libraries, .streaming:
            // The journal has no functions, so they are compared with each ping.
            if phase == .streaming { stream(["PING"], [], &session) }
            pingAt = now + Self.pingInterval
            round = [
                (
                    requests.send(
                        Feed.request(.libraries, "\(librariesChecksum)"),
                        to: context.cluster.group(of: HashSlot(0)), &router, context), []
                )
            ]
        }
    }

    /// The oldest changed keys by group and database, until one batch fills a request.
    private func takeBatches(_ context: borrowing NodeContext) -> [(
        group: GroupID, keys: [Key], bytes: Int
    )] {
        var batches: [(group: GroupID, keys: [Key], bytes: Int)] = []
        while let key = changed.first, batches.count < 64 {
            let group = context.cluster.group(of: HashSlot.of(key: key.name.span))
            let at =
                batches.firstIndex { $0.group == group && $0.keys[0].database == key.database }
                ?? batches.count
            if at == batches.count { batches.append((group, [], 0)) }
            batches[at].bytes += key.name.count + 8
            guard batches[at].keys.isEmpty || batches[at].bytes <= Feed.keyBytesMax else { break }
            batches[at].keys.append(changed.removeFirst())
            changedSet.remove(key)
            changedBytes -= key.name.count + 96
        }
        return batches
    }

    // MARK: Replies

    private func take(_ reply: ParsedReply, for keys: [Key], _ session: inout Session, now: Instant)
    {
        let (parts, before) = (reply.elements, offset)
        switch phase {
        case .scanning(let database, _):
            write(parts.last?.bytes ?? [], &session)
            for name in parts.dropFirst().first?.elements.compactMap(\.bytes) ?? [] {
                add(Key(database: database, name: name))
            }
            let cursor = UInt64(parts.first?.number ?? 0)
            guard cursor == 0, database + 1 == Keyspace.databaseCount else {
                return phase = .scanning(database: database + (cursor == 0 ? 1 : 0), cursor: cursor)
            }
            endFile(&session)
        case .libraries:
            if parts.count == 3, let records = parts[1].bytes {
                librariesChecksum = parts[0].number ?? 0
                write(records, &session)
            }
            if options.wantsKeys {
                phase = .scanning(database: 0, cursor: 0)
            } else {
                endFile(&session)
            }
        case .streaming where keys.isEmpty:
            guard parts.count == 3, let payload = parts[2].bytes else { return }
            librariesChecksum = parts[0].number ?? 0
            stream(["FUNCTION", "RESTORE"], [payload, Array("FLUSH".utf8)], &session)
        case .streaming:
            for (key, value) in zip(keys, parts) {
                send(
                    key, expiry: value.elements.first?.number ?? 0,
                    value.elements.count > 1 ? value.elements[1].bytes : nil, &session)
                sendFieldExpiries(value.elements.dropFirst(3), of: key, &session)
            }
            keys.dropFirst(parts.count).forEach(add)
            resumeAt =
                max(now, resumeAt)
                + Interval(
                    nanoseconds: Int64(offset - before) * 1_000_000_000 / Self.bytesPerSecondMax)
        case .starting, .loading: invariantFailed("an export has a request in phase \(phase)")
        }
    }

    /// Sends RDB records: in the file, or as commands if the replica has got an empty one.
    private func write(_ records: [UInt8], _ session: inout Session) {
        guard !options.takesMark else {
            let bytes = file.write(records.span)
            return session.output.append(bytes.readable)
        }
        var writer = RDBWriter(options.dialect)
        var whole = writer.write(records.span)
        let end = writer.finish()
        whole.append(end.readable)
        do throws(RDBReader.Failure) {
            var reader = try RDBReader(whole.readable)
            while let record = try reader.next(in: whole.readable) {
                if case .library(let code) = record {
                    stream(["FUNCTION", "LOAD", "REPLACE"], [code], &session)
                }
                guard case .key(let key) = record else { continue }
                send(
                    Key(database: key.database, name: key.name), expiry: key.expiry ?? 0,
                    reader.payload(of: key, in: whole.readable), &session)
            }
        } catch { invariantFailed("a group's records cannot be read: \(error)") }
    }

    private func endFile(_ session: inout Session) {
        guard options.takesMark else { return phase = .streaming }
        let end = file.finish()
        session.output.append(end.readable)
        session.output.append(mark)
        // SYNC is older than acknowledgements.
        phase = isPartial ? .loading : .streaming
        if options.wantsFileOnly {
            session.isClosing = true
        } else if !isPartial {
            resumeAt = deadline + .seconds(1)
        }
    }

    /// - Parameter payload: nil if the key is gone.
    private func send(_ key: Key, expiry: Int64, _ payload: [UInt8]?, _ session: inout Session) {
        if selected != key.database { stream(["SELECT", "\(key.database)"], [], &session) }
        selected = key.database
        if let payload {
            stream(
                ["RESTORE"],
                [
                    key.name, Array("\(expiry)".utf8), payload, Array("REPLACE".utf8),
                    Array("ABSTTL".utf8),
                ], &session)
        } else {
            stream(["DEL"], [key.name], &session)
        }
        changesEnd = offset
    }

    /// - Parameter pairs: field, expiry ...
    private func sendFieldExpiries(
        _ pairs: ArraySlice<ParsedReply>, of key: Key, _ session: inout Session
    ) {
        var fields: [[UInt8]] = []
        for at in stride(from: pairs.startIndex, to: pairs.endIndex - 1, by: 2) {
            fields.append(pairs[at].bytes ?? [])
            if at + 3 < pairs.endIndex, pairs[at + 3] == pairs[at + 1], fields.count < 1000 {
                continue
            }
            let words = ["\(pairs[at + 1].number ?? 0)", "FIELDS", "\(fields.count)"]
            stream(
                ["HPEXPIREAT"],
                [key.name] + words.map { Array($0.utf8) } + exchange(&fields, with: []), &session)
        }
        changesEnd = offset
    }

    private func stream(_ words: [String], _ rest: [[UInt8]], _ session: inout Session) {
        var writer = ReplyWriter(bytes: session.output.take())
        let before = writer.bytes.count
        writer.array(words.count + rest.count)
        for word in words { writer.bulk(word) }
        for word in rest { writer.bulk(word.span) }
        offset += writer.bytes.count - before
        swap(&writer.bytes, &session.output)
    }
}
