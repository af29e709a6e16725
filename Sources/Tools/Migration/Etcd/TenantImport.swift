public import Administration
import Glibc
import RESP
public import ToolSupport

/// One version of an etcd key.
public struct EtcdPair: Equatable {
    var key: [UInt8]
    var value: [UInt8] = []
    var createRevision = 0
    var modRevision: Int
    /// 0 for a deletion.
    public var version = 0
    public var lease = 0

    public init(
        key: [UInt8], value: [UInt8] = [], createRevision: Int = 0, modRevision: Int,
        version: Int = 0, lease: Int = 0
    ) {
        (self.key, self.value, self.version, self.lease) = (key, value, version, lease)
        (self.createRevision, self.modRevision) = (createRevision, modRevision)
    }
}

/// Fills a tenant by the steps of SKEIN.ETCD IMPORT, each of which is repeated through failovers.
///
/// The group executes a step only while this import's id is the tenant's. So after another importer has begun, or the tenant
/// has been put into service, nothing but `begin` and `resume` could change it. Call only one of those, once.
public final class TenantImport {
    /// The most pairs or leases in one step.
    static let stepItemsMax = 4096
    /// A step ends at this size, so that its log entry does not hold up the group's other clients.
    private static let stepBytes = 1 << 20

    let tenant: String
    private let cluster: ImportTarget
    private let id = Int.random(in: 1 ... .max)

    public init(of tenant: String, into cluster: ImportTarget) {
        self.tenant = tenant
        self.cluster = cluster
    }

    public func status() throws -> TenantStatus { try TenantStatus(try call("STATUS", [])) }

    /// Closes an empty tenant to clients, or replaces an unfinished import.
    public func begin() throws {
        let found = try status()
        // Only for the advice: the group checks this, too.
        guard found.state != "serving" || found.keys == 0 && found.leases == 0 else {
            throw ImportTarget.Refusal(
                description:
                    "the tenant \(tenant) already has \(plural(found.keys, "key")) and \(plural(found.leases, "lease")): choose another, or run skein etcd delete \(tenant)"
            )
        }
        try step(words("BEGIN"))
    }

    /// Takes over an unfinished import instead of beginning one. Returns the revision that it has recorded.
    func resume(from source: Int) throws -> Int {
        try step(words("RESUME", "\(source)")).elements.last?.integer ?? 0
    }

    /// Lets a later import resume after this revision. Before cluster version 7 it does nothing.
    func recordProgress(source: Int, revision: Int) throws {
        do { try step(words("PROGRESS", "\(source)", "\(revision)")) } catch {
            guard "\(error)".hasSuffix("ERR syntax error") else { throw error }
        }
    }

    /// Sets and deletes keys, in this order.
    public func load(_ pairs: [EtcdPair]) throws {
        var rest = pairs[...]
        while !rest.isEmpty {
            var command = words("LOAD")
            var bytes = 0
            for pair in rest.prefix(Self.stepItemsMax) where bytes < Self.stepBytes {
                command += [pair.key, pair.value]
                command += words(
                    "\(pair.createRevision)", "\(pair.modRevision)", "\(pair.version)",
                    "\(pair.lease)")
                bytes += pair.key.count + pair.value.count
                rest.removeFirst()
            }
            try step(command)
        }
    }

    /// Replaces all leases with these: granted seconds by id.
    ///
    /// - Parameter known: the present ones, if the caller knows them.
    public func setLeases(_ wanted: [Int: Int], replacing known: [Int: Int]? = nil) throws {
        let present = try known ?? leases()
        let changes = Array(present.mapValues { _ in 0 }.merging(wanted) { $1 }).filter {
            present[$0.key] != wanted[$0.key]
        }
        for start in stride(from: 0, to: changes.count, by: Self.stepItemsMax) {
            try step(
                words("LEASE")
                    + changes[start...].prefix(Self.stepItemsMax).flatMap {
                        words("\($0.key)", "\($0.value)")
                    })
        }
    }

    /// Granted seconds by id.
    private func leases() throws -> [Int: Int] {
        var leases: [Int: Int] = [:]
        var position: Words = []
        while let slice = try call("LEASES", position).elements.last?.elements, !slice.isEmpty {
            for lease in slice {
                let fields = try Self.elements(of: lease, count: 2)
                leases[fields[0].integer] = fields[1].integer
                position = words("AFTER", fields[0].string)
            }
        }
        return leases
    }

    /// About 1 MB of the loaded keys in a range, and the key at which to continue.
    func read(from key: [UInt8], to end: [UInt8]) throws -> (pairs: [EtcdPair], next: [UInt8]?) {
        let reply = try call(
            "READ",
            words("IMPORT", "\(id)", "0", "1", "0", "RANGE") + [key, end] + words("0", "0", "n"))
        let range = try Self.elements(
            of: reply.elements.last?.elements.last?.elements.first ?? .null, count: 4)
        let pairs = try range[2].elements.map { pair in
            let fields = try Self.elements(of: pair, count: 6)
            return EtcdPair(
                key: fields[0].bytes ?? [], value: fields[1].bytes ?? [],
                createRevision: fields[2].integer,
                modRevision: fields[3].integer, version: fields[4].integer, lease: fields[5].integer
            )
        }
        return (pairs, range[3].bytes)
    }

    /// Throws if this import was given up or replaced.
    func throwIfEnded() throws { _ = try read(from: [0], to: []) }

    /// Opens the tenant to clients. Returns its revision, which is higher than `revision` if it has been before.
    @discardableResult
    public func end(at revision: Int) throws -> Int {
        try step(words("END", "\(revision)")).elements.first?.integer ?? revision
    }

    /// Sends any step of this import, and returns its reply.
    @discardableResult
    public func step(_ step: Words) throws -> NodeReply {
        try call("IMPORT", words("\(id)") + step)
    }

    private func call(_ subcommand: String, _ arguments: Words) throws -> NodeReply {
        let command = words("SKEIN.ETCD", subcommand, tenant) + arguments
        return try cluster.retrying { node in
            var reply = try node.call(all: [command])[0]
            // Discarding earlier contents takes a moment, which is not an outage.
            for _ in 0..<200 where reply.errorText?.hasPrefix("TRYAGAIN") == true {
                usleep(50_000)
                reply = try node.call(all: [command])[0]
            }
            guard reply.errorText?.hasSuffix("database space exceeded") != true else {
                throw ImportTarget.Refusal(
                    description:
                        "the data exceeds the tenant's quota: raise it with skein etcd set \(tenant) --quota, and run this again"
                )
            }
            try ImportTarget.check(reply, of: command)
            return try NodeReply(reply)
        }
    }

    private static func elements(of reply: NodeReply, count: Int) throws -> [NodeReply] {
        guard reply.elements.count == count else {
            throw ImportTarget.Refusal(
                description: "the cluster's reply to SKEIN.ETCD is malformed")
        }
        return reply.elements
    }
}
