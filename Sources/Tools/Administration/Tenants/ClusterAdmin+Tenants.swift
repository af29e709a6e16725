public import JSONCoding

/// The reply to SKEIN.ETCD STATUS.
public struct TenantStatus: Sendable {
    public let revision: Int
    let fields: ReplyFields

    /// `absent`, `serving`, `importing` or `dropping`.
    public var state: String { fields["state"] }
    public var exists: Bool { state == "serving" || state == "importing" }
    public var keys: Int { fields.integer("keys") }
    public var leases: Int { fields.integer("leases") }

    /// Of an unfinished import that can be resumed.
    public var importProgress: (source: Int, revision: Int)? {
        let source = fields.integer("source")
        return source == 0 ? nil : (source, fields.integer("imported"))
    }

    /// - Throws: `AdminError` if it is another reply.
    public init(_ reply: NodeReply) throws {
        guard reply.elements.count == 3 else { throw AdminError.noSkein }
        revision = reply.elements[0].integer
        fields = ReplyFields(reply.elements[2])
    }
}

/// What to change about an etcd tenant. Nil keeps the present value.
public struct TenantSettings: Sendable {
    /// The port of the first node on each host; further nodes there get the following ones. 0 closes the ports.
    public var port: Int?
    public var quotaBytes: Int?
    /// The age at which history is compacted; 0 leaves compaction to the clients.
    public var retentionSeconds: Int?

    public init() {}
}

/// The changes return under `results` what happened to the port of each node that was concerned: its `endpoint`, whether it was
/// `changed` and `persisted`, and the `error` if it was not, or if the node does not listen on it.
extension ClusterAdmin {
    /// A linearizable read.
    private func tenant(_ name: String) async throws -> TenantStatus {
        try TenantStatus(try await link.call(["SKEIN.ETCD", "STATUS", name]))
    }

    /// The status of a tenant. Throws unless it exists or has a port.
    public func knownTenant(_ name: String) async throws -> TenantStatus {
        let found = try await tenant(name)
        if !found.exists, try await !status().tenants.contains(where: { $0.name == name }) {
            throw AdminError(.notFound, "there is no tenant \(name)")
        }
        return found
    }

    /// The etcd tenants that exist or have a port, and in which the user may use some key.
    public func tenants() async throws -> JSON {
        let stored = try await link.call(["SKEIN.ETCD", "LIST"]).elements.map(\.string)
        let summaries = try await status().tenants
        var rows: [JSON] = []
        for name in Set(stored + summaries.map(\.name)).sorted() {
            let summary = summaries.first { $0.name == name } ?? TenantSummary(name: name)
            do { rows.append(summary.json(with: try await tenant(name))) } catch let error
                as AdminError
                where error.kind == .forbidden
            { continue }
        }
        return ["tenants": .array(rows)]
    }

    /// Creates an empty tenant. Throws if it exists.
    public func createTenant(_ name: String, _ settings: TenantSettings) async throws -> JSON {
        guard try await !tenant(name).exists else {
            throw AdminError(
                .refused, "the tenant \(name) already exists: change it with skein etcd set")
        }
        return try await configure(name, settings, creates: true)
    }

    /// Changes a tenant that exists or has a port.
    public func changeTenant(_ name: String, _ settings: TenantSettings) async throws -> JSON {
        _ = try await knownTenant(name)
        return try await configure(name, settings, creates: false)
    }

    /// Deletes a tenant unless its keys have changed since `seen`, and closes its ports. Also returns whether a client has
    /// `recreated` it in between.
    public func deleteTenant(_ name: String, seen: TenantStatus) async throws -> JSON {
        let plan = try await planPorts(of: name, from: 0)
        if seen.exists {
            // Before the ports close, so that a refusal does not interrupt the clients.
            try await drop(name, at: seen.revision)
        }
        let results = try await apply(plan, to: name)
        let isRecreated = (try? await tenant(name).exists) == true
        return [
            "tenant": .string(name), "results": .array(results), "recreated": .bool(isRecreated),
        ]
    }

    private func drop(_ name: String, at revision: Int) async throws {
        do { _ = try await link.call(["SKEIN.ETCD", "DROP", name, "\(revision)"]) } catch let error
            as AdminError
            where error.kind == .refused
        {
            guard try await tenant(name).revision != revision else { throw error }
            throw AdminError(
                .refused,
                "nothing was deleted: \(name) was modified in the meantime. Stop its clients, or close its ports with skein etcd set \(name) --etcd-port 0"
            )
        }
    }

    private func configure(_ name: String, _ settings: TenantSettings, creates: Bool) async throws
        -> JSON
    {
        var plan: [PortChange] = []
        if let port = settings.port { plan = try await planPorts(of: name, from: port) }
        var options: [String] = []
        if let bytes = settings.quotaBytes { options += ["QUOTA", "\(bytes)"] }
        if let seconds = settings.retentionSeconds { options += ["RETENTION", "\(seconds)"] }
        if creates || !options.isEmpty {
            _ = try await link.call(["SKEIN.ETCD", "CONFIGURE", name] + options)
        }
        return ["tenant": .string(name), "results": .array(try await apply(plan, to: name))]
    }
}
