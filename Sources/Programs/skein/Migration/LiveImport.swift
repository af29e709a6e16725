import Administration
import Glibc
import RESP

/// `skein import redis://HOST`: loads the sources' RDB files, applies their streams, and cuts over.
///
/// The only state is in the cluster. Each batch of a stream is one transaction that also stores the new offset, under a WATCH of
/// the old one. So no write is applied twice: not after this process dies, nor after an uncertain reply, nor beside a second
/// importer. `import-mode` keeps keys from expiring here before the source's late PERSIST or INCR arrives.
final class LiveImport {
    /// The cluster's keys must be replaced by those of new RDB files.
    private struct NeedsFullSync: Error { let reason: String }

    private static let batchCommandsMax = 1000
    private static let batchBytes = 256 << 10
    /// A command that runs out of time so often is left to the cut-over: a RENAME of 100 MB across groups, for example.
    private static let timeoutsMax = 3
    /// Lag below this counts as in sync, in bytes.
    private static let lagMax = 64 << 10
    /// How long the source is paused if this process dies during the cut-over, in milliseconds.
    private static let pauseMax: Int64 = 30_000
    /// How long the source may be unreachable.
    private static let outageMax: Int64 = 300_000

    private let command: Import
    private let target: ImportTarget
    private var links: [ReplicationLink] = []
    /// As last read from the cluster, or written to it.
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

    init(_ command: Import, into target: ImportTarget) {
        (self.command, self.target, wantsCutOver) = (command, target, command.live.cutOver)
    }

    func run() throws {
        let state = try target.state()
        if command.live.abort {
            return try end(
                "the import is given up; the cluster keeps what was copied, and takes writes again")
        }
        var isOwn = state == .loading
        if case .following = state {
            guard try target.isInImportMode() else { return try end("the cut-over was complete") }
            isOwn = true
        }
        guard try command.flush || isOwn && target.isInImportMode() || !target.hasKeys() else {
            throw ConnectionError("the cluster has keys already: say --flush to delete them")
        }
        var (resumes, lastSuccess) = (!command.flush, Int64?.none)
        while true {
            defer { for link in exchange(&links, with: []) { link.cancel() } }
            do {
                let source = try Source(command.source, command.live)
                if lastSuccess == nil { try Comparison(source, target).checkPermissions() }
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
                tell("\(error.reason): copying everything again")
                resumes = false
            } catch let error as ConnectionError {
                guard let lastSuccess, !error.isAboutPassword, now() - lastSuccess < Self.outageMax
                else { throw ConnectionError("the source: \(error)") }
                tell("the source: \(error); trying again")
                sleep(1)
            }
        }
    }

    private func tell(_ line: String) {
        progress.end()
        say(line)
    }

    private func end(_ line: String) throws {
        try target.setImportMode(false)
        try target.setState(nil)
        tell(line)
    }

    // MARK: Beginning

    /// Opens the links, and waits until all have come as far as `isReady`.
    private func connect(
        _ source: Source, after known: [ImportState.Position]?,
        until isReady: (ReplicationLink.Progress) -> Bool
    ) throws {
        for (at, primary) in source.primaries.enumerated() {
            links.append(
                try ReplicationLink(
                    try source.connect(primary.host, primary.port), after: known?[at],
                    spoolingIn: command.live.spoolDir))
        }
        while true {
            let waiting = links.map(\.progress).filter { !isReady($0) }
            guard !waiting.isEmpty else { return progress.end() }
            if let failure = waiting.lazy.compactMap(\.failure).first { throw failure }
            progress.show(
                "waiting for the source, \(FileSize(links.reduce(0) { $0 + $1.progress.fileBytes })) received"
            )
            usleep(10_000)
        }
    }

    private func resume(_ source: Source, after known: [ImportState.Position]) throws {
        guard known.count == source.primaries.count else {
            throw NeedsFullSync(reason: "the source has other primaries now")
        }
        try connect(source, after: known) { $0.start != nil }
        guard !links.contains(where: \.progress.isFullSync) else {
            throw NeedsFullSync(
                reason:
                    "the source no longer has the writes since the interruption (raise its repl-backlog-size)"
            )
        }
        positions = known
        tell("continuing with \(source.product) where the import was interrupted")
    }

    private func synchronize(_ source: Source) throws {
        tell(
            "following \(source.product) at \(source.primaries.map(\.name).joined(separator: ", "))"
        )
        try connect(source, after: nil) { $0.file != nil }
        var (survey, files) = (Survey(), [MappedFile]())
        positions = []
        for (link, primary) in zip(links, source.primaries) {
            guard let file = link.progress.file, var start = link.progress.start else { continue }
            files.append(try MappedFile(file.descriptor, name: "the RDB file of \(primary.name)"))
            link.dropFile()
            start.database = try survey.add(
                files[files.count - 1], named: "the RDB file of \(primary.name)")
            positions.append(start)
        }
        try survey.check(skipsUnsupported: command.skipUnsupported)
        if !command.skipMemoryCheck { try target.checkMemory(for: survey.bytes, besideKeys: false) }
        let begun = now()
        // The state comes first, so that the next run knows the keys for its own.
        try target.setState(.loading)
        try target.setImportMode(true)
        try target.retrying { node in
            let commands = [
                words("SELECT", "0"), words("MULTI"), words("FLUSHALL"),
                ImportState.loading.command, words("EXEC"), words("FUNCTION", "FLUSH"),
            ]
            for (reply, command) in zip(try node.call(all: commands), commands) {
                try ImportTarget.check(reply, of: command)
            }
        }
        target.settle()
        let loader = Loader(into: target, dropsExpired: false)
        for file in files { try loader.load(file) }
        try loader.finish()
        try target.setState(.following(positions))
        survey.print()
        tell("loaded \(survey.keyCount) keys in \(seconds(since: begun)) s")
    }

    // MARK: Following

    /// The bytes that have arrived and are not applied.
    private var lag: Int {
        zip(links, positions).reduce(0) { $0 + max(0, $1.0.progress.offset - $1.1.offset) }
    }

    private func follow(_ source: Source) throws {
        let isInteractive = isatty(STDIN_FILENO) == 1
        var (hasCaughtUp, reportedAt) = (false, now())
        while !(hasCaughtUp && wantsCutOver) {
            if try !apply(source) { usleep(2000) }
            let status = "lag \(FileSize(lag)), \(appliedCount) writes applied"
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
        for at in links.indices {
            let failure = links[at].progress.failure
            if links[at].progress.offset > positions[at].offset,
                try target.retrying({ try applyBatch(of: at, source, $0) })
            {
                hasApplied = true
            } else if let failure {
                throw failure
            }
        }
        return hasApplied
    }

    /// Returns false if no whole command or transaction has arrived.
    private func applyBatch(of at: Int, _ source: Source, _ node: NodeConnection) throws -> Bool {
        let reading = [
            words("SELECT", "0"), words("WATCH") + [ImportState.key],
            words("GET") + [ImportState.key],
        ]
        let replies = try node.call(all: reading)
        for (reply, command) in zip(replies, reading) { try ImportTarget.check(reply, of: command) }
        guard case .following(var known) = ImportState(replies[2]), known.count == links.count
        else {
            throw ImportTarget.Refusal(
                description:
                    "the key skein:import is gone: the import was given up, or another one has begun"
            )
        }
        positions = known
        guard var batch = try nextBatch(of: at) else {
            try node.call(["UNWATCH"])
            return false
        }
        if batch.concernsAllKeys, source.isCluster {
            throw NeedsFullSync(reason: "a primary was flushed")
        }
        for name in batch.unknown {
            guard command.skipUnsupported else {
                throw ImportTarget.Refusal(
                    description:
                        "the source has executed '\(name)', which Skein cannot: say --skip-unsupported to go on without such writes"
                )
            }
            report("leaving out '\(name)'")
        }
        for (reply, command) in zip(try node.call(all: batch.scriptCommands), batch.scriptCommands)
        {
            // A repeated FUNCTION DELETE or RESTORE fails.
            if reply.errorText?.hasPrefix("ERR") != true {
                try ImportTarget.check(reply, of: command)
            }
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

    private func nextBatch(of at: Int) throws -> StreamBatch? {
        var count = Self.batchBytes
        while true {
            let bytes = try links[at].read(after: positions[at].offset, count: count)
            let batch = try StreamBatch(bytes, at: positions[at], commandsMax: batchCommands)
            if batch.end.offset > positions[at].offset { return batch }
            guard bytes.count == count else { return nil }
            count *= 4
        }
    }

    /// Returns false if the transaction was not executed, and the position must be read again.
    private func commit(_ batch: StreamBatch, _ state: ImportState, _ node: NodeConnection) throws
        -> Bool
    {
        // SWAPDB must not carry the state into another database.
        var commands =
            batch.concernsAllKeys ? [(database: 0, words: words("DEL") + [ImportState.key])] : []
        var database = 0
        for next in batch.commands + [(0, state.command)] {
            if next.database != database {
                commands.append((next.database, words("SELECT", "\(next.database)")))
            }
            commands.append(next)
            database = next.database
        }
        // A transaction over several groups has a time limit, so a smaller one may succeed.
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

    /// Applies everything that the sources have written by now.
    private func catchUp(_ source: Source) throws {
        let offsets = try source.primaries.map {
            try $0.connection.info("replication")["master_repl_offset"].flatMap { Int($0) } ?? 0
        }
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
        tell("comparing all keys")
        let comparison = Comparison(source, target)
        try comparison.scan {
            progress.show("\(comparison.comparedCount) keys compared, lag \(FileSize(lag))")
            repeat { if try !apply(source) { break } } while lag > Self.lagMax
        }
        for _ in 0..<5 where !comparison.suspects.isEmpty {
            try comparison.recheck { try catchUp(source) }
        }
        try catchUp(source)
        let pausedAt = now()
        let isFenced: Bool
        do {
            try control(source, ["CLIENT", "PAUSE", "\(Self.pauseMax)", "WRITE"])
            try catchUp(source)
            comparison.suspects.formUnion(failedKeys)
            try comparison.recheck(repairs: true)
            guard now() - pausedAt < Self.pauseMax - 1000 || command.live.writersStopped else {
                throw ImportTarget.Refusal(
                    description:
                        "the cut-over took too long, and the source takes writes again: run it once more"
                )
            }
            // Before Skein takes writes, so that there is never a moment in which both do.
            isFenced =
                (try? control(
                    source,
                    [
                        "CONFIG", "SET", "min-replicas-to-write", "1000", "min-replicas-max-lag",
                        "10",
                    ])) != nil
            if !isFenced { try control(source, ["CLIENT", "PAUSE", "86400000", "WRITE"]) }
        } catch {
            try? control(source, ["CLIENT", "UNPAUSE"])
            throw error
        }
        try target.setImportMode(false)
        let pause = now() - pausedAt
        if isFenced { try? control(source, ["CLIENT", "UNPAUSE"]) }
        try target.setState(nil)
        let differing = comparison.suspects.prefix(5).map {
            "'\(String(decoding: $0.name.prefix(80), as: UTF8.self))'"
        }.joined(separator: ", ")
        tell(
            "compared \(comparison.comparedCount) keys"
                + (comparison.unsupported.isEmpty
                    ? ": "
                    : ", left out \(comparison.unsupported.count) of unsupported types; the others: ")
                + (differing.isEmpty
                    ? "all equal"
                    : "\(comparison.suspects.count) differed and were copied again, such as \(differing)")
        )
        tell("cut over: writes were paused for \(pause) ms. Point your applications at Skein now.")
        guard !command.live.writersStopped else { return }
        tell(
            isFenced
                ? "The source refuses writes until it restarts, or until CONFIG SET min-replicas-to-write 0."
                : "The source refuses CONFIG SET, so its writes stay paused for a day, or until CLIENT UNPAUSE."
        )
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
                    "\(primary.name) refuses \(words[0]) \(words[1]): \(error). Stop its writers yourself, and say --writers-stopped"
            )
        }
    }
}
