internal import Bytes
internal import NodeCore
internal import RESP
internal import Raft

@testable import Simulator

/// The nodes' side of the archive. The scenarios play the archiver.
extension Scenario {
    static let archiveFeedScenarios: [Scenario] = [
        Scenario(
            "archive-feed",
            "the archiver gets the committed entries from disk and from memory, also through another node, and no others",
            options: smallLogCache, play: feedEntries),
        Scenario(
            "archive-stalled",
            "the log waits for an archiver that keeps up, but not for a stalled one, and the nodes warn",
            options: shortLog, play: stallArchive),
        Scenario(
            "archive-remembered",
            "after a restart of all nodes, the archiver may begin an archive only if archive-url was set again",
            options: shortLog, play: rememberArchive),
    ]

    private static func smallLogCache() -> SwarmOptions {
        var options = threeNodes()
        options.logCacheBytes = 8 << 10
        options.limits.logChunkBytes = 4 << 10
        return options
    }

    private static func shortLog() -> SwarmOptions {
        var options = threeNodes()
        options.segmentBytes = 32 << 10
        options.walMaxSize = 512 << 10
        return options
    }

    private static func feedEntries(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        try stage.overwrite(times: 20, at: leader)
        let commit = stage.reading(leader)?.commit ?? 0
        var (next, diskReads) = (LogIndex(1), 0)
        for _ in 0..<1000 where next <= commit {
            let reply = try stage.entries(
                from: next, of: leader, through: stage.others(than: leader)[0])
            if reply == .simple("PENDING") {
                diskReads += 1
                stage.pass(.milliseconds(5))
                continue
            }
            for index in try entryIndexes(in: reply) {
                try stage.expect(index == next, "entry \(index) instead of \(next)")
                next += 1
            }
        }
        try stage.expect(next > commit, "the entries end at \(next), before \(commit)")
        stage.met("reads from disk", times: diskReads)

        stage.isolate(leader)
        stage.send(1, ClientCommand("SET", "uncommitted", "1"))
        stage.pass(.milliseconds(50))
        let given = try entryIndexes(
            in: try stage.entries(from: commit, of: leader, through: leader))
        let reading = stage.reading(leader)
        try stage.require(reading?.lastIndex != reading?.commit, "an uncommitted entry")
        try stage.expect(given.last ?? 0 <= reading?.commit ?? 0, "an uncommitted entry was given")
        stage.rejoin(leader)
        _ = try stage.awaitReplies(1)
    }

    private static func entryIndexes(in reply: ParsedReply) throws(ScenarioError) -> [LogIndex] {
        guard let bytes = reply.elements.last?.bytes else {
            throw .broken("no entries, but \(reply.summary)")
        }
        var records = EntryRecords(bytes.span)
        var indexes: [LogIndex] = []
        do throws(DecodeError) {
            while let entry = try records.next() { indexes.append(entry.index) }
        } catch { throw .broken("a damaged entry: \(error)") }
        return indexes
    }

    private static func rememberArchive(_ stage: Stage) throws(ScenarioError) {
        func setURL(_ url: String) throws(ScenarioError) {
            let leader = try stage.waitForLeader()
            try stage.call(2, to: leader, ClientCommand("CONFIG", "SET", "archive-url", url))
            stage.pass(.seconds(2))
        }
        func knowsArchive() throws(ScenarioError) -> Bool {
            let leader = try stage.waitForLeader()
            let state = try stage.call(2, to: leader, ClientCommand("SKEIN.ARCHIVE", "STATE"))
            try stage.require(state.elements.count > 3, "STATE: \(state.summary)")
            return state.elements[3] == .integer(1)
        }
        try setURL("file:///a")
        try stage.expect(try !knowsArchive(), "an archive is known before it was begun")
        try stage.reportArchived(1, to: try stage.waitForLeader())
        stage.pass(.seconds(1))
        for node in stage.nodes { stage.kill(node, powerCut: true) }
        for node in stage.nodes { stage.start(node) }
        stage.pass(.seconds(5))
        try stage.expect(try knowsArchive(), "the restart has made the nodes forget the archive")
        try setURL("")
        try setURL("file:///a")
        try stage.expect(try !knowsArchive(), "the operator cannot begin a new archive")
        stage.met("restarts of all nodes")
    }

    private static func stallArchive(_ stage: Stage) throws(ScenarioError) {
        let leader = try stage.waitForLeader()
        func isGone(after index: LogIndex) throws(ScenarioError) -> Bool {
            try stage.entries(from: index + 1, of: leader, through: leader) == .null
        }
        try stage.call(2, to: leader, ClientCommand("CONFIG", "SET", "archive-url", "file:///a"))
        var archived = stage.reading(leader)?.commit ?? 0
        try stage.reportArchived(archived, to: leader)
        try stage.expect(try stage.info("archive_lag_ms", of: leader) == 0, "lag without writes")
        for _ in 0..<2 {
            try stage.overwrite(times: 1, at: leader)
            try stage.call(2, ClientCommand("SAVE"))
        }
        stage.pass(.seconds(1))
        try stage.expect(try !isGone(after: archived), "the log did not wait for the archiver")

        stage.pass(.seconds(15))
        try stage.reportArchived(archived, to: leader)
        stage.pass(.seconds(1))
        try stage.expect(try isGone(after: archived), "the log waits without a time limit")
        try stage.expect(stage.count("archive-lagging") == 3, "not every node has warned")

        archived = stage.reading(leader)?.commit ?? 0
        try stage.reportArchived(archived, to: leader)
        try stage.expect(stage.count("archive-caught-up") == 3, "not every node has recovered")
        try stage.overwrite(times: 400, at: leader)
        stage.pass(.seconds(2))
        try stage.expect(try isGone(after: archived), "the log waits without a size limit")
        stage.met("truncations", times: stage.count("log-cut", on: leader))
    }
}

extension Stage {
    /// Logs 3 KB each time.
    fileprivate func overwrite(times: Int, at node: Int) throws(ScenarioError) {
        try connect(1, to: node)
        for _ in 0..<times {
            let reply = try call(
                1, ClientCommand("SET", "fed", String(repeating: "v", count: 3000)))
            try expect(reply == .simple("OK"), "SET: \(reply.summary)")
        }
    }

    fileprivate func entries(from first: LogIndex, of node: Int, through relay: Int)
        throws(ScenarioError) -> ParsedReply
    {
        let command = ClientCommand(
            "SKEIN.ASK", "\(node)", "SKEIN.ARCHIVE", "ENTRIES", "1", "\(first)", "\(Int64.max)")
        let reply = try call(2, to: relay, command)
        return reply.elements.last ?? reply
    }

    /// Tells all nodes that the archive has group 1 up to `index`, and all of the system group.
    fileprivate func reportArchived(_ index: LogIndex, to node: Int) throws(ScenarioError) {
        var progress = ArchiveProgress(url: "file:///a")
        progress.positions = [0: .max, 1: index]
        var command = ClientCommand("SKEIN.ASK", "ALL", "SKEIN.ARCHIVE", "REPORT")
        command.arguments.append(progress.encoded)
        let reply = try call(2, to: node, command)
        try expect(reply.elements.count { $0 == .simple("OK") } == 3, "REPORT: \(reply.summary)")
    }
}
