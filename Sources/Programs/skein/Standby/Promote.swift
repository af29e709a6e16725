import Administration
import ArgumentParser
import Glibc
import JSONValue
import NodeCore
import RESP
import Server

/// `skein promote`
struct Promote: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Turns a standby into a cluster that accepts writes.",
        discussion: """
            The standby applies all that its archive has, and ends that archive for good: no other standby can be \
            promoted from it, and the old primary can no longer add to it. Make sure first that no client can reach \
            the old primary, which this does not stop. Once begun, the promotion goes on without this command.
            """)

    @OptionGroup var member: Member

    @Option(help: "How many seconds to wait.")
    var timeout: UInt32 = 600

    func run() throws {
        let begun = now()
        let record: StandbyRecord
        do {
            let cluster = try ImportTarget(member)
            try member.connect().call(["SKEIN.STANDBY", "PROMOTE"])
            record = try wait(for: cluster, until: begun + Int64(timeout) * 1000)
            waitForLaggingNodes(of: cluster)
        } catch let refusal as ImportTarget.Refusal { throw Output.failure(refusal.description) }
        let time = record.position?.time ?? 0
        let age = max(0, now(CLOCK_REALTIME) - record.currentAt) / 1000
        Output.result([
            "promoted": .bool(true), "time": .integer(Int(time)),
            "complete_at": .integer(Int(record.currentAt)),
        ]) {
            [
                "promoted in \(seconds(since: begun)) s, with all writes up to \(UTCTime.text(milliseconds: time))",
                "The archive was known complete as of \(UTCTime.text(milliseconds: record.currentAt)), \(age) s ago. Any later writes are lost.",
                "Remove standby-of from the nodes' files, and set archive-url to a new place.",
            ]
        }
    }

    private func wait(for cluster: ImportTarget, until deadline: Int64) throws -> StandbyRecord {
        var shown = ""
        repeat {
            let record = try cluster.standbyRecord()
            switch record.phase {
            case .promoted: if try acceptsWrites(cluster) { return record }
            case .superseded:
                throw Output.failure("another cluster was promoted; this one stays read-only")
            case .loading, .following:
                let reason = record.error.isEmpty ? "the standby is still loading" : record.error
                if reason != shown, record.phase == .loading || !record.error.isEmpty {
                    complain("waiting: \(reason)")
                    shown = reason
                }
            }
            usleep(50_000)
        } while now() < deadline
        throw Output.failure("the promotion is not complete, and goes on: see 'skein status'")
    }

    /// A node refuses writes until it has applied the promotion. One that is cut off must not hold up a failover.
    private func waitForLaggingNodes(of cluster: ImportTarget) {
        let deadline = now() + 5000
        var lagging = cluster.standbyNodes()
        while !lagging.isEmpty, now() < deadline {
            usleep(50_000)
            lagging = cluster.standbyNodes()
        }
        for name in lagging { complain("node \(name) replies READONLY until it has caught up") }
    }

    /// Each group opens a moment after the cluster's settings have changed. This write reaches all, and changes nothing.
    private func acceptsWrites(_ cluster: ImportTarget) throws -> Bool {
        let reply = try cluster.retrying { try $0.call(all: [words("SWAPDB", "0", "0")])[0] }
        return reply.errorText?.hasPrefix("NOPERM") ?? true
    }
}

extension ImportTarget {
    func standbyRecord() throws -> StandbyRecord {
        let bytes = try perform([words("SKEIN.STANDBY", "STATE")])[0].bytes ?? []
        guard let record = StandbyRecord(decoding: bytes) else {
            throw Refusal(description: "the cluster's reply to SKEIN.STANDBY is malformed")
        }
        return record
    }
}
