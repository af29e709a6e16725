import Administration
public import ArgumentParser
internal import DataFiles
import Glibc
import JSONCoding
internal import Migration
import NodeCore
import RESP
internal import ToolSupport

/// `skein promote`
public struct Promote: ParsableCommand {
    public static let configuration = CommandConfiguration(
        abstract: "Turns a standby into a cluster that accepts writes.",
        discussion: """
            The standby applies everything in its archive, and then closes the archive \
            permanently: no other standby can be promoted from it, and the old primary can no \
            longer write to it. This command does not stop the old primary, so first make sure \
            that no client can reach it. Once started, the promotion continues even if the command \
            is interrupted. Run the command again to resume waiting.
            """)

    @OptionGroup var member: Member

    @Option(help: "How many seconds to wait.")
    var timeout: UInt32 = 600

    public init() {}

    public func run() throws {
        let begun = now()
        let record: StandbyRecord
        do {
            let cluster = try ImportTarget(member)
            let version = try request()
            record = try wait(for: cluster, from: version, until: begun + Int64(timeout) * 1000)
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

    /// Returns a version of the cluster's settings that includes the request.
    private func request() throws -> Int {
        let node = try member.connect()
        do {
            try node.call(["SKEIN.STANDBY", "PROMOTE"])
        } catch let error as ConnectionError where error.description.hasPrefix("INPROG") {
            complain("waiting: a promotion is already in progress")
        }
        return try settingsVersion(of: node)
    }

    /// 0 if the user may not run INFO.
    private func settingsVersion(of node: NodeConnection) throws -> Int {
        do {
            return try node.info("server")["settings_version"].flatMap { Int($0) } ?? 0
        } catch let error as ConnectionError where error.isAboutPassword { return 0 }
    }

    private func wait(for cluster: ImportTarget, from requested: Int, until deadline: Int64) throws
        -> StandbyRecord
    {
        var shown = ""
        repeat {
            let (version, record) = try cluster.retrying {
                try (settingsVersion(of: $0), $0.standbyRecord())
            }
            switch record.phase {
            case .promoted: if try acceptsWrites(cluster) { return record }
            case .superseded:
                throw Output.failure("another cluster was promoted; this one stays read-only")
            case .loading, .following:
                // After a reconnect, the node may be one that has not applied the request yet.
                guard record.isPromoting || version < requested else {
                    throw Output.failure(
                        "the promotion was cancelled, because standby-of was changed")
                }
                let reason = record.error.isEmpty ? "the standby is still loading" : record.error
                if reason != shown, record.phase == .loading || !record.error.isEmpty {
                    complain("waiting: \(reason)")
                    shown = reason
                }
            }
            usleep(50_000)
        } while now() < deadline
        throw Output.failure("the promotion is still in progress: see 'skein status'")
    }

    /// A node refuses writes until it has applied the promotion. One that is partitioned must not hold up a failover.
    private func waitForLaggingNodes(of cluster: ImportTarget) {
        let deadline = now() + 5000
        var unconfirmed = Set(cluster.nodes.map(\.name))
        var pending = cluster.nodes.filter { $0.link != "down" }
        while !pending.isEmpty, now() < deadline {
            let node = pending.removeFirst()
            switch cluster.info("standby", of: node)["standby_state"] {
            case "none": unconfirmed.remove(node.name)
            case nil: break
            default:
                pending.append(node)
                usleep(20_000)
            }
        }
        for name in unconfirmed.sorted() {
            complain("node \(name) has not confirmed: it may reply READONLY until it has caught up")
        }
    }

    /// Each group opens a moment after the cluster's settings have changed. This write reaches all, and changes nothing.
    private func acceptsWrites(_ cluster: ImportTarget) throws -> Bool {
        let reply = try cluster.retrying { try $0.call(all: [words("SWAPDB", "0", "0")])[0] }
        return reply.errorText?.hasPrefix("NOPERM") ?? true
    }
}

extension ImportTarget {
    func standbyRecord() throws -> StandbyRecord { try retrying { try $0.standbyRecord() } }
}

extension NodeConnection {
    fileprivate func standbyRecord() throws -> StandbyRecord {
        let command = words("SKEIN.STANDBY", "STATE")
        let reply = try call(all: [command])[0]
        try ImportTarget.check(reply, of: command)
        guard let record = StandbyRecord(decoding: reply.bytes ?? []) else {
            throw ImportTarget.Refusal(
                description: "the cluster's reply to SKEIN.STANDBY is malformed")
        }
        return record
    }
}
