import Administration
import ArgumentParser
import Glibc
internal import RDB
import RESP
internal import ToolSupport

/// `skein export redis://HOST --cut-over`: makes a Redis that follows the cluster with REPLICAOF the primary, if it has
/// exactly the cluster's data.
///
/// `import-mode` stops the cluster's writes, expiry and eviction, and stays on afterwards, so that a forgotten writer gets an
/// error. There is no moment in which both sides take writes.
///
/// It holds an importer's id (`ImportFence`), so that of two cut-overs at once, neither reopens the cluster behind the other.
///
/// All keys are compared while the writes are stopped. Comparing them earlier would shorten the pause, but leave the latest
/// changes unchecked.
struct ExportCutOver {
    private typealias Refusal = ImportTarget.Refusal

    /// A place in the replica's stream: the id of its synchronization, and the offset behind the last change.
    private struct Position: Equatable {
        let replicationID: String
        let offset: String?
    }

    /// Writes that were in flight when the mode began can void a comparison.
    private static let comparisonsMax = 3

    private let member: Member
    private let cluster: ImportTarget
    private let server: Source
    private let timeoutMilliseconds: Int64

    init(_ command: Export) throws {
        member = command.member
        timeoutMilliseconds = 1000 * Int64(command.live.timeout)
        cluster = try ImportTarget(member)
        var options = try Import.LiveOptions.parse([])
        (options.sourceCacert, options.sourceCert, options.sourceKey) = (
            command.live.targetCacert, command.live.targetCert, command.live.targetKey
        )
        server = try Source(command.file, options)
    }

    private var replica: NodeConnection { server.primaries[0].connection }

    /// Returns the number of keys compared.
    func run() throws -> Int {
        guard !server.isCluster, try replica.info("replication")["role"] == "slave" else {
            throw Refusal(
                description:
                    "\(server.primaries[0].name) is not a replica. If an earlier cut-over has promoted it, nothing is left to do. "
                    + "Otherwise send it REPLICAOF with a node's address first, which replaces its data"
            )
        }
        // Taking the importer's id would end it.
        guard try cluster.state() == nil else {
            throw Refusal(
                description:
                    "an import into this cluster is not finished: complete it, or abort it with `skein import --abort`"
            )
        }
        try Comparison(server, cluster).checkPermissions()
        // A missing permission must show before writes are stopped.
        _ = try cluster.indexes()
        _ = try wait(for: "the replica to be online") { $0["state"] == "online" }
        try cluster.begin()
        let wasStopped = try cluster.isInImportMode()
        let stoppedAt = now()
        say(
            "stopping the cluster's writes; if this is interrupted, run it again, or CONFIG SET import-mode no"
        )
        let (position, comparison, indexes): (Position, Comparison, [IndexDeclaration])
        let producers: [KeyName: [Words]]
        do {
            try cluster.setImportMode(true)
            (position, comparison) = try verify()
            producers = try self.producers(of: comparison.streams)
            indexes = try cluster.indexes()
            try cluster.confirm()
        } catch {
            throw reopen(after: "\(error)", unless: wasStopped)
        }
        // If the reply is lost, the replica may take writes, so the cluster stays closed.
        if let error = try replica.call(all: [words("REPLICAOF", "NO", "ONE")])[0].errorText {
            throw reopen(
                after: "the replica refuses REPLICAOF NO ONE: \(error)", unless: wasStopped)
        }
        guard try replica.info("replication")["master_replid2"] == position.replicationID else {
            throw Refusal(
                description:
                    "the replica began to synchronize again just before it was promoted, and may lack keys: send it REPLICAOF, and run this again"
            )
        }
        guard try cluster.isInImportMode() else {
            throw Refusal(
                description:
                    "the replica is promoted, but import-mode was turned off in the meantime: both sides now accept writes"
            )
        }
        // The fence that `skein import` has left.
        let fence = try? replica.call(all: [words("CONFIG", "GET", "min-replicas-to-write")])[0]
        if fence?.elements.last?.bytes == Array("1000".utf8) {
            try replica.call(["CONFIG", "SET", "min-replicas-to-write", "0"])
        }
        try record(producers)
        try create(indexes)
        let count = comparison.comparedCount
        say("compared \(plural(count, "key")): all equal")
        say(
            "cut over: writes were stopped for \(now() - stoppedAt) ms. Point your applications at \(server.product) now."
        )
        say("Skein refuses writes until CONFIG SET import-mode no.")
        return count
    }

    /// The commands that give streams their idempotent producers. The replication stream lacks them, so that servers before
    /// Redis 8.8 can follow it.
    private func producers(of streams: Set<KeyName>) throws -> [KeyName: [Words]] {
        var found: [KeyName: [Words]] = [:]
        for key in streams {
            let info = try cluster.retrying { node in
                try node.call(["SELECT", "\(key.database)"])
                let command = words("XINFO", "STREAM") + [key.name]
                let reply = try node.call(all: [command])[0]
                if reply.errorText != "ERR no such key" {
                    try ImportTarget.check(reply, of: command)
                }
                return reply
            }
            guard info["idmp-duration"] != .null,
                let payload = try cluster.perform([words("DUMP") + [key.name]], in: key.database)[0]
                    .bytes
            else { continue }
            found[key] = try DumpedValue(payload: payload.span).producerCommands(for: key.name)
        }
        return found
    }

    /// These commands change no entry, so they cannot undo a write that the promoted server has taken meanwhile.
    private func record(_ producers: [KeyName: [Words]]) throws {
        var failures: [(key: KeyName, error: String)] = []
        for (key, commands) in producers {
            try replica.call(["SELECT", "\(key.database)"])
            let replies = try stride(from: 0, to: commands.count, by: 256).flatMap {
                try replica.call(all: Array(commands[$0...].prefix(256)))
            }
            if let error = replies.compactMap(\.errorText).first { failures.append((key, error)) }
        }
        // Indexes belong to this database.
        try replica.call(["SELECT", "0"])
        guard let (key, error) = failures.first else { return }
        say(
            "warning: the state of XADD IDMP is not fully copied for \(plural(failures.count, "stream")), such as \(quoted(key: key.name)), so repeated messages may be added again: \(error)"
        )
    }

    /// The replication stream has no definitions, because a server without the `FT.*` commands could not follow it.
    private func create(_ indexes: [IndexDeclaration]) throws {
        for index in indexes {
            let commands =
                [index.creation] + index.aliases.map { words("FT.ALIASUPDATE") + [$0, index.name] }
            guard let error = try replica.call(all: commands).compactMap(\.errorText).first else {
                continue
            }
            say("warning: the search index \(quoted(key: index.name)) is not copied: \(error)")
        }
    }

    private func reopen(after reason: String, unless wasStopped: Bool) -> Refusal {
        let state =
            if !wasStopped, (try? cluster.setImportMode(false)) != nil {
                "takes writes again"
            } else if (try? cluster.isInImportMode()) == nil {
                "is left to whoever has taken over: see CONFIG GET import-mode"
            } else {
                "refuses writes until CONFIG SET import-mode no"
            }
        return Refusal(
            description: "\(reason). This command has not promoted the replica, and Skein \(state)")
    }

    /// Compares both sides. Returns the position at which they were equal, and the comparison that has shown it.
    private func verify() throws -> (Position, Comparison) {
        var position = try catchUp()
        for _ in 0..<Self.comparisonsMax {
            say("comparing all keys")
            let comparison = Comparison(server, cluster, acceptsLikeness: true)
            try comparison.scan {}
            // The two sides were asked at different times, between which a key may have expired.
            try comparison.recheck()
            try poll(for: "the functions to be equal") {
                let list = words("FUNCTION", "LIST", "WITHCODE")
                let (theirs, ours) = (
                    try replica.call(all: [list])[0], try cluster.perform([list])[0]
                )
                return Self.libraries(in: theirs) == Self.libraries(in: ours) ? () : nil
            }
            let before = exchange(&position, with: try catchUp())
            guard before == position else { continue }
            let differing = comparison.suspects.union(comparison.unsupported)
            if differing.isEmpty {
                if let key = comparison.alike.first {
                    say(
                        "warning: RedisJSON has reordered members or changed the last digit of a number in \(plural(comparison.alike.count, "document")), such as \(quoted(key: key.name)); they count as equal"
                    )
                }
                return (position, comparison)
            }
            let names = differing.prefix(5).map { quoted(key: $0.name) }
            throw Refusal(
                description:
                    "\(plural(differing.count, "key differs", "keys differ")), such as \(names.joined(separator: ", ")) (to copy all keys again, send the replica REPLICAOF NO ONE, and then REPLICAOF)"
            )
        }
        throw Refusal(
            description: "keys keep changing, or the replica keeps resynchronizing")
    }

    /// The code is the last field of each library.
    private static func libraries(in list: ParsedReply) -> Set<[UInt8]> {
        Set(list.elements.compactMap { $0.elements.last?.bytes })
    }

    /// Waits until the replica has every write that was acknowledged before the call.
    private func catchUp() throws -> Position {
        let begun = now()
        var askedAt = begun
        let line = try wait(for: "the replica to catch up") { line in
            defer { askedAt = now() }
            return line["state"] == "online" && line["pending_keys"] == "0"
                && line["pending_bytes"] == "0"
                && line["view_age_ms"].flatMap { Int64($0) } ?? .max < askedAt - begun - 1
        }
        return Position(replicationID: line["replid"] ?? "", offset: line["changes_offset"])
    }

    /// Waits until a condition holds for the replica's line in INFO, on the node that it follows.
    private func wait(for goal: String, _ isReached: ([String: String]) -> Bool) throws -> [String:
        String]
    {
        var nodes = try reachableNodes()
        var last = "no node that can be reached has it as a replica"
        return try poll(for: "\(goal): \(last)") {
            let id = try replica.info("replication")["master_replid"] ?? ""
            for (at, node) in nodes.enumerated().reversed() {
                guard let info = try? node.info("replication") else {
                    nodes.remove(at: at)
                    continue
                }
                guard let line = info.values.first(where: { $0.hasSuffix(",replid=\(id)") }) else {
                    continue
                }
                last = line
                let fields = Source.Primary.fields(of: line)
                if isReached(fields) { return fields }
            }
            return nil
        }
    }

    private func reachableNodes() throws -> [NodeConnection] {
        let first = try member.connect()
        return try NodeLine.all(through: first).filter { $0.number > 0 && $0.port > 0 }
            .compactMap { node in
                guard node.link != "myself" else { return first }
                guard let connection = member.connect(to: node),
                    (try? connection.call(["PING"])) != nil
                else { return nil }
                return connection
            }
    }

    private func poll<Result>(for goal: @autoclosure () -> String, _ attempt: () throws -> Result?)
        throws -> Result
    {
        let end = now() + timeoutMilliseconds
        while true {
            if let result = try attempt() { return result }
            guard now() < end else {
                throw Refusal(description: "timeout while waiting for \(goal())")
            }
            usleep(20_000)
        }
    }
}
