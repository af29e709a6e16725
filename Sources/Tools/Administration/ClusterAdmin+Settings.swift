public import JSONCoding

extension ClusterAdmin {
    private static let secrets: Set = ["requirepass", "masterauth", "tls-key-file-pass"]

    /// Hides a URL's user and password. The user alone may be an API key.
    private static func withoutCredentials(_ url: String) -> String {
        guard let at = url.utf8.lastIndex(of: UInt8(ascii: "@")) else { return url }
        return url.prefix { $0 != ":" } + "://(hidden)"
            + String(decoding: url.utf8[at...], as: UTF8.self)
    }

    /// `cluster`, `node` or `restart`, by directive.
    private func scopes() async throws -> ReplyFields {
        ReplyFields(try await link.call(["SKEIN.SCOPES"]))
    }

    /// The directives that match any of the patterns, with each node's value. Passwords are hidden.
    public func settings(matching patterns: [String]) async throws -> JSON {
        let (replies, missing) = try await askAll(["CONFIG", "GET"] + patterns)
        let scopes = try await scopes()
        let stored = try await ownStatus().storedDirectives ?? []
        let values = replies.map { ReplyFields($0.reply).fields }
        let rows: [JSON] = Set(values.flatMap(\.keys)).sorted().map { name in
            func shown(_ value: String?) -> JSON {
                if name == "otlp-endpoint" { return JSON(value.map(Self.withoutCredentials)) }
                return Self.secrets.contains(name) && value?.isEmpty == false
                    ? "(hidden)" : JSON(value)
            }
            // Nodes show this cluster-wide password either as it is or as its digest.
            let forms = Dictionary(grouping: values.map { $0[name] }) {
                name == "requirepass" && $0?.utf8.starts(with: "sha256:".utf8) == true
            }
            let isUniform = forms.values.allSatisfy {
                Set($0.map { $0.map { Array($0.utf8) } }).count == 1
            }
            return [
                "name": .string(name), "scope": .string(scopes.fields[name] ?? "restart"),
                "stored": .bool(stored.contains(name)),
                "value": isUniform ? shown(values[0][name]) : .null,
                "values": .object(zip(replies, values).map { ($0.node, shown($1[name])) }),
            ]
        }
        return ["settings": .array(rows), "missing": JSON(missing)]
    }

    /// Changes directives on all nodes, or on one. The first node checks all values, so an invalid one changes nothing.
    /// A change for all nodes is then stored in the cluster. That comes last, because it needs a majority and the change does not.
    ///
    /// - Parameter rewrite: also update the configuration files.
    /// - Returns: under `results` each node's error or null, under `cluster` whether a cluster-wide directive was set,
    ///   and under `temporary` why the change lasts only until a restart, or null.
    public func set(
        _ pairs: [(name: String, value: String)], on name: String? = nil, rewrite: Bool = false
    )
        async throws -> JSON
    {
        guard !pairs.isEmpty else { throw AdminError(.invalid, "no directive was given") }
        let own = try await memberStatus()
        let scopes = try await scopes()
        let local = pairs.filter { scopes[$0.name.lowercased()] != "cluster" }
        func command(_ pairs: [(name: String, value: String)]) -> [String] {
            ["CONFIG", "SET"] + pairs.flatMap { [$0.name, $0.value] }
        }
        var members = local.isEmpty && !rewrite ? [] : own.members
        var errors: [Int: AdminError] = [:]
        func ask(_ nodes: [NodeStatus.Member], _ words: [String]) async throws {
            let nodes = nodes.filter { errors[$0.number] == nil }
            for (node, outcome) in zip(nodes, try await link.ask(nodes, words)) {
                if case .failure(let error) = outcome { errors[node.number] = error }
            }
        }
        var temporary: String?
        if let name {
            temporary = "only a change for all nodes is stored"
            guard local.count == pairs.count else {
                throw AdminError(.invalid, "a cluster-wide directive cannot be set for one node")
            }
            let number = try await node(name).number
            members = own.members.filter { $0.number == number }
            try await ask(members, command(local))
            if let error = errors[number] { throw error.asInvalid }
        } else {
            // Authenticates everywhere first, because the password may be about to change.
            _ = try await link.ask(members, ["SKEIN.STATUS"])
            do { _ = try await link.call(command(pairs)) } catch let error as AdminError {
                throw error.asInvalid
            }
            if !local.isEmpty {
                try await ask(members.filter { $0.number != own.number }, command(local))
                let names = local.map(\.name).filter { scopes[$0.lowercased()] == "node" }
                temporary = try await store(names, own, members, errors: &errors)
            }
        }
        if rewrite { try await ask(members, ["CONFIG", "REWRITE"]) }
        let results: [JSON] = members.map {
            ["node": .string($0.name), "error": JSON(errors[$0.number]?.description)]
        }
        return [
            "cluster": .bool(local.count < pairs.count), "results": .array(results),
            "temporary": JSON(rewrite ? nil : temporary),
        ]
    }

    /// Stores the connected node's values for all nodes. Returns why they were not stored, or nil.
    ///
    /// - Parameter errors: by node, why it did not take the values. A failure to store them is added for the other nodes.
    private func store(
        _ names: [String], _ own: NodeStatus, _ members: [NodeStatus.Member],
        errors: inout [Int: AdminError]
    ) async throws -> String? {
        guard !names.isEmpty else { return nil }
        guard own.storedDirectives != nil else { return "storing it needs cluster version 8" }
        guard errors.values.allSatisfy({ $0.kind == .unavailable }) else {
            return "a node has refused it"
        }
        do { _ = try await link.call(["CONFIG", "SET", "STORE"] + names) } catch let error
            as AdminError
        {
            for member in members where errors[member.number] == nil {
                errors[member.number] = AdminError(
                    error.kind, "changed, but storing the change has failed: \(error)")
            }
            return "the cluster has not confirmed that it is stored"
        }
        errors = errors.mapValues {
            AdminError($0.kind, "\($0). The node gets the value when it reaches the cluster")
        }
        return nil
    }

    /// Removes the values that `set` has stored, so that each node's configuration file applies again.
    public func unset(_ names: [String]) async throws {
        do { _ = try await link.call(["CONFIG", "SET", "UNSET"] + names) } catch let error
            as AdminError
        {
            throw error.asInvalid
        }
    }

    /// By node, the cluster-wide and stored directives for which its configuration file has another value.
    public func differingFiles() async throws -> [(node: String, directives: [String])] {
        try await status().nodes.map { ($0.member.name, $0.fileDiffers) }
    }
}

extension AdminError {
    /// A node that refuses a value refuses it in any state.
    fileprivate var asInvalid: AdminError {
        kind == .refused ? AdminError(.invalid, description) : self
    }
}
