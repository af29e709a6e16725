import Administration
import Glibc
internal import RDB
import RESP
internal import ToolSupport

/// `skein import redis://HOST`: loads the sources' RDB files, applies their streams, and cuts over.
///
/// The only state is in the cluster. Each batch of a stream is one transaction that also stores the new offset, under a WATCH of
/// the old one. So no write is applied twice: not after this process dies, nor after an uncertain reply, nor beside a second
/// importer. The cluster refuses all writes of an importer that was given up or replaced (`ImportFence`).
/// `import-mode` keeps keys from expiring here before the source's late PERSIST or INCR arrives.
final class LiveImport {
    /// The cluster's keys must be replaced by those of new RDB files.
    private struct NeedsFullSync: Error { let reason: String }

    private static let batchCommandsMax = 1000
    /// A command that runs out of time so often is left to the cut-over: a RENAME of 100 MB across groups, for example.
    private static let timeoutsMax = 3
    /// Lag below this counts as in sync, in bytes.
    private static let lagMax = 64 << 10
    /// How long the source is paused if this process dies during the cut-over, in milliseconds.
    private static let pauseMax: Int64 = 30_000
    private static let fence = [
        "CONFIG", "SET", "min-replicas-to-write", "1000", "min-replicas-max-lag", "10",
    ]
    /// How long the source may be unreachable.
    private static let outageMax: Int64 = 300_000

    private let command: Import
    private let target: ImportTarget
    private let libraries: Libraries
    private let indexes: SourceIndexes
    private var links: [ReplicationLink] = []
    /// The links' servers.
    private var followed: [Source.Primary] = []
    /// Nil unless the source is a Redis Cluster.
    private var moves: SlotMoves?
    /// As last read from the cluster, or written to it. The links of new primaries come last, and at first have none.
    private var positions: [ImportState.Position] = []
    private var batchCommands = batchCommandsMax
    private var appliedCount = 0
    /// How often in a row the smallest batch has run out of time.
    private var timeouts = 0
    /// The keys of commands that failed here, and those that later commands have combined with them. The cut-over copies them.
    private var failedKeys: Set<KeyName> = []
    private var reportedProblems: Set<String> = []
    private var progress = ProgressLine()
    private var wantsCutOver: Bool
    /// `--flush`, until it has been done. It does not cover what the source may turn into later.
    private var mayFlush: Bool

    init(_ command: Import, into target: ImportTarget) {
        self.command = command
        self.target = target
        wantsCutOver = command.live.cutOver
        mayFlush = command.flush
        libraries = Libraries(target, skipsUnsupported: command.skipUnsupported)
        indexes = SourceIndexes(target, skipsUnsupported: command.skipUnsupported)
    }

    func run() throws {
        if command.live.abort {
            try target.begin()
            try target.end()
            tell(
                "the import was aborted; the cluster keeps the keys copied so far, and accepts writes again"
            )
            return tell(
                "If a cut-over was interrupted, the source may still refuse writes until CONFIG SET min-replicas-to-write 0."
            )
        }
        try checkTarget()
        var resumes = !command.flush
        var lastSuccess: Int64?
        while true {
            defer { for link in exchange(&links, with: []) { link.cancel() } }
            do {
                let source = try Source(command.source, command.live)
                try checkIndependence(of: source)
                if lastSuccess == nil {
                    try Comparison(source, target).checkPermissions()
                    // Only now, so that a mistyped command does not end an import that is running.
                    try target.begin()
                    try checkTarget()
                }
                lastSuccess = lastSuccess ?? now()
                if resumes, case .following(let known) = try target.state() {
                    try resume(source, after: known)
                } else {
                    try synchronize(source)
                }
                resumes = true
                defer { lastSuccess = now() }
                return try follow(source)
            } catch let error as NeedsFullSync {
                tell(error.reason)
                resumes = false
            } catch let error as ConnectionError {
                guard let lastSuccess, !error.isAboutPassword, now() - lastSuccess < Self.outageMax
                else { throw ConnectionError("the source: \(error)") }
                try target.throwIfEnded()
                tell("the source: \(error); trying again")
                sleep(1)
            }
        }
    }

    /// Throws if the source is a replica of the cluster: replacing the cluster's keys would delete the source's, too.
    ///
    /// - Parameter needsProof: also throw if a node that could be the source's primary does not reply.
    private func checkIndependence(of source: Source, needsProof: Bool = false) throws {
        for primary in source.primaries {
            let info = try primary.connection.info("replication")
            guard info["role"] == "slave" else { continue }
            guard info["master_link_status"] == "up" else {
                throw ConnectionError("\(primary.name) is a replica without a link to its primary")
            }
            let id = info["master_replid"] ?? ""
            let (lines, silent) = target.exports()
            guard lines.contains(where: { $0.hasSuffix(",replid=\(id)") }) else {
                guard needsProof, let node = silent.first else { continue }
                throw ImportTarget.Refusal(
                    description:
                        "nothing was deleted: \(primary.name) is a replica, and may follow node \(node), which does not reply. Bring that node back, or import from the replica's primary"
                )
            }
            throw ImportTarget.Refusal(
                description:
                    "\(primary.name) is a replica of this cluster. To make it the source, promote it with skein export --cut-over first"
            )
        }
    }

    /// Throws if the cluster has keys that are not from a live import in progress, and that must stay.
    private func checkTarget() throws {
        guard try !mayFlush && target.hasKeys() else { return }
        switch try target.state() {
        case .loading, .following: if try target.isInImportMode() { return }
        case .file, nil: break
        }
        throw ImportTarget.Refusal(
            description: "the cluster already has keys: pass --flush to delete them")
    }

    /// Throws if a new copy would replace the imported keys with something else than a later state of their source: one that
    /// has restarted without its data, for example, or another server at its address.
    private func checkHistory(of source: Source, keyCount: Int) throws {
        // One key is the state.
        let held = try target.keyCount() - 1
        guard !mayFlush, held > 0 else { return }
        var problem = keyCount == 0 ? "is empty" : nil
        if problem == nil, case .following(let known) = try target.state(),
            try source.primaries.count(where: { try $0.position(among: known) != nil })
                < known.count
        {
            problem = "has \(plural(keyCount, "key")), but not the history that was imported"
        }
        guard let problem else { return }
        throw ImportTarget.Refusal(
            description:
                "the source \(problem): it may have restarted without its data, or be another server. "
                + "The cluster keeps its \(plural(held, "key")), and stays read-only. "
                + "Pass --flush to replace them with the source's, or --abort to put them into service"
        )
    }

    private func tell(_ line: String) {
        progress.end()
        say(line)
    }

    // MARK: Beginning

    /// Opens the links, and waits until each has its RDB file or has begun to continue.
    private func connect(
        _ source: Source, _ plan: [(primary: Source.Primary, position: ImportState.Position?)]
    ) throws {
        followed = plan.map(\.primary)
        for (primary, position) in plan {
            links.append(
                try ReplicationLink(
                    try source.connect(primary.host, primary.port), after: position,
                    spoolingIn: command.live.spoolDir))
        }
        while true {
            let waiting = zip(links.map(\.progress), plan).filter {
                $1.position == nil ? $0.file == nil : $0.start == nil
            }.map(\.0)
            guard !waiting.isEmpty else { return progress.end() }
            if let failure = waiting.lazy.compactMap(\.failure).first { throw failure }
            progress.show(
                "waiting for the source, \(FileSize(links.reduce(0) { $0 + $1.progress.fileBytes })) received"
            )
            usleep(10_000)
        }
    }

    private func resume(_ source: Source, after known: [ImportState.Position]) throws {
        let plan = try source.primaries.map {
            (primary: $0, position: try $0.position(among: known))
        }
        let (old, new) = (plan.filter { $0.position != nil }, plan.filter { $0.position == nil })
        // A Redis Cluster may gain or lose primaries. Both at once is a primary that has lost its history.
        guard new.isEmpty || source.isCluster && old.count == known.count else {
            throw NeedsFullSync(reason: "the source's replication id has changed")
        }
        try connect(source, old + new)
        guard !links.prefix(old.count).contains(where: \.progress.isFullSync) else {
            throw NeedsFullSync(
                reason:
                    "the source no longer has the writes since the interruption (raise its repl-backlog-size)"
            )
        }
        positions = old.compactMap(\.position)
        if positions != known { try target.setState(.following(positions)) }
        let (_, files, starts) = try takeFiles()
        moves = source.isCluster ? SlotMoves(links, at: positions + starts) : nil
        if !files.isEmpty { try addPrimaries(of: source, files, starts) }
        tell("continuing with \(source.product) where the import was interrupted")
    }

    /// Loads the RDB files of a Redis Cluster's new primaries. Their keys came from the others, whose streams go first.
    private func addPrimaries(
        of source: Source, _ files: [MappedFile], _ starts: [ImportState.Position]
    ) throws {
        for (at, file) in files.enumerated() {
            try file.withBytes { bytes in
                var reader = try RDBReader(bytes)
                while let record = try reader.next(in: bytes) {
                    if case .key(let key) = record, moves?.isOverfull == false {
                        moves?.expect(
                            KeyName(database: key.database, name: key.name),
                            inFileOf: positions.count + at)
                    }
                }
            }
        }
        try catchUp(source)
        tell("following \(followed[positions.count...].map(\.name).joined(separator: ", ")), too")
        try load(files, upTo: positions + starts)
    }

    /// Checks the RDB files that the links have received. Returns them, and where their streams begin.
    private func takeFiles() throws -> (Survey, [MappedFile], [ImportState.Position]) {
        var survey = Survey()
        var files: [MappedFile] = []
        var starts: [ImportState.Position] = []
        for (link, primary) in zip(links, followed) {
            guard let file = link.progress.file, var start = link.progress.start else { continue }
            files.append(try MappedFile(file.descriptor, name: "the RDB file of \(primary.name)"))
            link.dropFile()
            start.database = try survey.add(
                files[files.count - 1], named: "the RDB file of \(primary.name)")
            starts.append(start)
        }
        try survey.check(skipsUnsupported: command.skipUnsupported)
        return (survey, files, starts)
    }

    private func load(_ files: [MappedFile], upTo reached: [ImportState.Position]) throws {
        let loader = Loader(into: target, libraries, dropsExpired: false)
        for file in files { try loader.load(file) }
        try loader.finish()
        try target.setState(.following(reached))
        positions = reached
    }

    private func synchronize(_ source: Source) throws {
        tell(
            "following \(source.product) at \(source.primaries.map(\.name).joined(separator: ", "))"
        )
        // A refusal comes before anything is written.
        try indexes.read(from: source)
        try connect(source, source.primaries.map { ($0, nil) })
        let (survey, files, starts) = try takeFiles()
        moves = source.isCluster ? SlotMoves(links, at: starts) : nil
        if !command.skipMemoryCheck { try target.checkMemory(for: survey.bytes, besideKeys: false) }
        let begun = now()
        try checkTarget()
        try checkHistory(of: source, keyCount: survey.keyCount)
        if try target.hasKeys() { try checkIndependence(of: source, needsProof: true) }
        if try target.state() != nil { tell("copying everything again") }
        try target.setImportMode(true)
        // Others could write until now.
        do { try checkTarget() } catch {
            try target.setImportMode(false)
            throw error
        }
        try target.retrying { node in
            let commands = [
                words("SELECT", "0"), words("MULTI"), words("FLUSHALL"),
                target.command(storing: .loading), words("EXEC"), words("FUNCTION", "FLUSH"),
            ]
            for (reply, command) in zip(try node.call(all: commands), commands) {
                try ImportTarget.check(reply, of: command)
            }
        }
        mayFlush = false
        // First, because an import that continues has no file to find the aliases in.
        indexes.consider(aliases: survey.searchNames)
        try indexes.reconcile(with: source)
        try load(files, upTo: starts)
        survey.print()
        tell("loaded \(plural(survey.keyCount, "key")) in \(seconds(since: begun)) s")
    }

    // MARK: Following

    /// The bytes that have arrived and are not applied.
    private var lag: Int {
        zip(links, positions).reduce(0) { $0 + max(0, $1.0.progress.offset - $1.1.offset) }
    }

    private func follow(_ source: Source) throws {
        let isInteractive = isatty(STDIN_FILENO) == 1
        var hasCaughtUp = false
        var reportedAt = now()
        var checkedAt = now()
        while !(hasCaughtUp && wantsCutOver) {
            if try !apply(source) { usleep(2000) }
            if now() - checkedAt >= 1000 {
                checkedAt = now()
                try target.throwIfEnded()
                try source.refresh()
            }
            let status = "lag \(FileSize(lag)), \(plural(appliedCount, "write")) applied"
            progress.show(status)
            if isatty(STDERR_FILENO) != 1, now() - reportedAt >= 10_000 {
                reportedAt = now()
                say(status)
            }
            if !hasCaughtUp, lag <= Self.lagMax {
                hasCaughtUp = true
                let how =
                    (isInteractive ? "press Enter, or " : "")
                    + "stop this and run it again with --cut-over"
                tell(
                    wantsCutOver
                        ? "in sync"
                        : "in sync. Skein serves reads now. When your applications are ready to switch, \(how)"
                )
            }
            var input = pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0)
            if isInteractive, poll(&input, 1, 0) > 0, readLine() != nil {
                wantsCutOver = hasCaughtUp
            }
        }
        try cutOver(source)
    }

    /// Applies one batch of each stream. Returns false if there was nothing to apply.
    @discardableResult
    private func apply(_ source: Source) throws -> Bool {
        var hasApplied = false
        if indexes.isStale { try indexes.reconcile(with: source) }
        let limits = try moves?.limits(after: positions.map(\.offset), asking: writtenOffsets)
        if moves?.isOverfull == true { throw NeedsFullSync(reason: "too many keys have moved") }
        for at in positions.indices {
            let limit = limits?[at] ?? .max
            let failure = links[at].progress.failure
            if min(limit, links[at].progress.offset) > positions[at].offset,
                try target.retrying({ try applyBatch(of: at, upTo: limit, source, $0) })
            {
                hasApplied = true
            } else if let failure {
                throw failure
            }
        }
        return hasApplied
    }

    /// Returns false if no whole command or transaction has arrived.
    private func applyBatch(of at: Int, upTo limit: Int, _ source: Source, _ node: NodeConnection)
        throws -> Bool
    {
        let reading = [
            words("SELECT", "0"), words("WATCH") + [ImportState.key],
            words("GET") + [ImportState.key],
        ]
        let replies = try node.call(all: reading)
        for (reply, command) in zip(replies, reading) { try ImportTarget.check(reply, of: command) }
        guard case .following(var known) = ImportState(replies[2]), known.count == positions.count
        else {
            throw ImportTarget.Refusal(
                description:
                    "this import has ended: it was aborted, or another importer has taken over"
            )
        }
        positions = known
        links[at].discard(upTo: known[at].offset)
        guard
            var batch = try links[at].batch(at: known[at], upTo: limit, commandsMax: batchCommands)
        else {
            try node.call(["UNWATCH"])
            return false
        }
        if batch.concernsAllKeys, source.isCluster {
            throw NeedsFullSync(reason: "a primary was flushed")
        }
        // Only the stream names a new alias, so it is copied before the position moves on.
        if indexes.consider(aliases: batch.aliases) {
            try node.call(["UNWATCH"])
            return true
        }
        if batch.changesIndexes || batch.concernsAllKeys { indexes.isStale = true }
        moves?.spareMovedKeys(in: &batch, of: at)
        for name in batch.unknown {
            guard command.skipUnsupported else {
                throw ImportTarget.Refusal(
                    description:
                        "the source has executed '\(name)', which Skein does not support: pass --skip-unsupported to continue without such writes"
                )
            }
            report("leaving out '\(name)'")
        }
        for (reply, command) in zip(try node.call(all: batch.scriptCommands), batch.scriptCommands)
        {
            guard let error = reply.errorText, !Libraries.isRepetition(reply) else { continue }
            if !error.hasPrefix("ERR") { try ImportTarget.check(reply, of: command) }
            report(
                "Skein refuses \(ImportTarget.describe(command)) (\(error)); the cut-over compares the libraries"
            )
        }
        if let large = batch.largeValue {
            // Outside the transaction, since it may be repeated.
            try Loader.build(large.value, at: large.key, expiry: large.expiry, in: target)
            try node.call(["SELECT", "0"])
        }
        known[at] = batch.end
        known[at].replicationID = links[at].progress.start?.replicationID ?? batch.end.replicationID
        if timeouts >= Self.timeoutsMax, !batch.concernsAllKeys {
            for command in exchange(&batch.commands, with: []) {
                fail(command, "it takes too long")
            }
        }
        if try commit(batch, .following(known), node) {
            positions = known
            appliedCount += batch.commands.count
        }
        return true
    }

    /// Returns false if the transaction was not executed, and the position must be read again.
    private func commit(_ batch: StreamBatch, _ state: ImportState, _ node: NodeConnection) throws
        -> Bool
    {
        // SWAPDB must not carry the state into another database.
        var commands =
            batch.concernsAllKeys ? [(database: 0, words: words("DEL") + [ImportState.key])] : []
        var database = 0
        for next in batch.commands + [(0, target.command(storing: state))] {
            if next.database != database {
                commands.append((next.database, words("SELECT", "\(next.database)")))
            }
            commands.append(next)
            database = next.database
        }
        // A cross-group transaction has a time limit, so a smaller one may succeed.
        let size = exchange(&batchCommands, with: max(1, batch.commands.count / 2))
        let replies = try node.call(all: [words("MULTI")] + commands.map(\.words) + [words("EXEC")])
        for (reply, command) in zip(replies.dropFirst(), commands) {
            try ImportTarget.check(reply, of: command.words)
        }
        guard let result = replies.last, result != .null,
            batch.commands.count <= 1 || result.errorText?.hasPrefix("ERR") != true
        else { return false }
        if size == 1, result.errorText?.hasPrefix("CLUSTERDOWN") == true { timeouts += 1 }
        try ImportTarget.check(result, of: words("EXEC"))
        timeouts = 0
        batchCommands = min(Self.batchCommandsMax, 2 * size)
        for (reply, command) in zip(result.elements, commands) {
            if let error = reply.errorText {
                fail(command, error)
            } else if !failedKeys.isEmpty {
                let keys = StreamBatch.keys(of: command.words, in: command.database)
                if !failedKeys.isDisjoint(with: keys) { failedKeys.formUnion(keys) }
            }
        }
        return true
    }

    private func fail(_ command: (database: Int, words: Words), _ reason: String) {
        report(
            "\(String(decoding: command.words[0], as: UTF8.self)) has failed here (\(reason)); its keys are stale until the cut-over copies them"
        )
        failedKeys.formUnion(StreamBatch.keys(of: command.words, in: command.database))
    }

    /// Tells each problem once, and at most a hundred.
    private func report(_ problem: String) {
        if reportedProblems.count < 100, reportedProblems.insert(problem).inserted {
            tell("warning: \(problem)")
        }
    }

    // MARK: The cut-over

    /// How far the links' servers have written.
    private func writtenOffsets() throws -> [Int] { try followed.map { try $0.writtenOffset() } }

    /// Applies everything that the sources have written by now.
    private func catchUp(_ source: Source) throws {
        let offsets = try writtenOffsets()
        while zip(positions, offsets).contains(where: { $0.offset < $1 }) {
            if try !apply(source) { usleep(500) }
        }
    }

    private func cutOver(_ source: Source) throws {
        for primary in source.primaries
        where try !command.live.writersStopped
            && primary.connection.info("replication")["role"] != "master"
        {
            throw ImportTarget.Refusal(
                description:
                    "\(primary.name) is a replica, so its writes cannot be paused: run this again with its primary"
            )
        }
        // A pause that cannot be ended would outlast the cut-over.
        try control(source, ["CLIENT", "UNPAUSE"])
        try source.refresh()
        // First, because a refused library or index ends the cut-over.
        try catchUp(source)
        try indexes.reconcile(with: source)
        var libraryCount = try libraries.reconcile(with: source)
        tell("comparing all keys")
        let comparison = Comparison(source, target)
        try comparison.scan {
            progress.show(
                "\(plural(comparison.comparedCount, "key")) compared, lag \(FileSize(lag))")
            repeat { if try !apply(source) { break } } while lag > Self.lagMax
        }
        for _ in 0..<5 where !comparison.suspects.isEmpty {
            try comparison.recheck { try catchUp(source) }
        }
        try catchUp(source)
        try checkSupport(comparison)
        // An importer whose import has ended must leave the source alone, too.
        try target.confirm()
        let pausedAt = now()
        var isFenced = false
        func finishCopy() throws {
            try source.refresh()
            try catchUp(source)
            comparison.suspects.formUnion(failedKeys)
            try comparison.recheck(repairs: true)
            try checkSupport(comparison)
            libraryCount += try libraries.reconcile(with: source)
            if indexes.isStale { try indexes.reconcile(with: source) }
        }
        var mayHaveResumed: Bool { now() - pausedAt >= Self.pauseMax - 1000 }
        do {
            try control(source, ["CLIENT", "PAUSE", "\(Self.pauseMax)", "WRITE"])
            try finishCopy()
            guard !mayHaveResumed || command.live.writersStopped else {
                throw ImportTarget.Refusal(
                    description:
                        "the cut-over took too long, and the source takes writes again: run it once more"
                )
            }
            // Before Skein takes writes, so that there is never a moment in which both do.
            isFenced = (try? control(source, Self.fence)) != nil
            if !isFenced { try control(source, ["CLIENT", "PAUSE", "86400000", "WRITE"]) }
            // This process or its network may have stalled until the pause was over.
            if mayHaveResumed { try finishCopy() }
            try target.confirm()
        } catch {
            if isFenced { undo(source, ["CONFIG", "SET", "min-replicas-to-write", "0"]) }
            undo(source, ["CLIENT", "UNPAUSE"])
            throw error
        }
        try target.end()
        let pause = now() - pausedAt
        if isFenced { undo(source, ["CLIENT", "UNPAUSE"]) }
        releaseBlockedClients(of: source)
        if isFenced, !command.live.writersStopped { fenceReplicas(of: source) }
        let differing = comparison.suspects.prefix(5).map { quoted(key: $0.name) }.joined(
            separator: ", ")
        tell(
            "compared \(plural(comparison.comparedCount, "key"))"
                + (comparison.unsupported.isEmpty
                    ? ": "
                    : ", left out \(comparison.unsupported.count) of unsupported types; the others: ")
                + (differing.isEmpty
                    ? "all equal"
                    : "\(comparison.suspects.count) differed and were copied again, such as \(differing)")
        )
        if libraryCount > 0 {
            tell("function libraries that were copied again or deleted: \(libraryCount)")
        }
        if !libraries.leftOut.isEmpty {
            tell("function libraries that were left out: \(libraries.leftOut.count)")
        }
        if indexes.count + indexes.leftOut.count > 0 {
            tell("search indexes: \(indexes.count) copied, \(indexes.leftOut.count) left out")
        }
        tell("cut over: writes were paused for \(pause) ms. Point your applications at Skein now.")
        guard !command.live.writersStopped else { return }
        tell(
            isFenced
                ? "The source refuses writes until it restarts, or until CONFIG SET min-replicas-to-write 0."
                : "The source refuses CONFIG SET, so its writes stay paused for a day, or until CLIENT UNPAUSE."
        )
    }

    /// Throws if the cut-over would leave keys behind that the operator has not given up.
    private func checkSupport(_ comparison: Comparison) throws {
        guard !command.skipUnsupported, let key = comparison.unsupported.first else { return }
        throw ImportTarget.Refusal(
            description:
                "not cut over: Skein cannot hold \(plural(comparison.unsupported.count, "key")) of the source, such as \(quoted(key: key.name)). Pass --skip-unsupported to continue without such keys"
        )
    }

    /// Ends a pause or a fence, or tells the operator to do so.
    private func undo(_ source: Source, _ words: [String]) {
        do { try control(source, words) } catch {
            tell("warning: send \(words.joined(separator: " ")) to the source yourself: \(error)")
        }
    }

    /// A replica that takes over from its primary must refuse writes, too.
    private func fenceReplicas(of source: Source) {
        var replicas: [(host: String, port: Int)] = []
        for primary in source.primaries {
            do { replicas += try primary.replicas() } catch {
                tell("warning: the replicas of \(primary.name) are not fenced: \(error)")
            }
        }
        for (host, port) in replicas {
            do { try source.connect(host, port).call(Self.fence) } catch {
                tell(
                    "warning: the replica \(host):\(port) would take writes if it were promoted: \(error)"
                )
            }
        }
    }

    /// Nothing will arrive for the clients that wait in BLPOP and its like, so they get an error, and can turn to Skein.
    private func releaseBlockedClients(of source: Source) {
        for primary in source.primaries {
            do {
                let count = try primary.unblockClients()
                if count > 0 {
                    tell("released \(plural(count, "blocked client")) of \(primary.name)")
                }
            } catch {
                tell(
                    "warning: clients may still wait in blocking commands on \(primary.name), so restart them: \(error)"
                )
            }
        }
    }

    /// Sends a command to all primaries, unless the operator has stopped the writers.
    private func control(_ source: Source, _ words: [String]) throws {
        guard !command.live.writersStopped else { return }
        for primary in source.primaries {
            guard
                let error = try primary.connection.call(all: [words.map { Array($0.utf8) }])[0]
                    .errorText
            else { continue }
            throw ImportTarget.Refusal(
                description:
                    "\(primary.name) refuses \(words[0]) \(words[1]): \(error). Stop its writers yourself, and pass --writers-stopped"
            )
        }
    }
}
