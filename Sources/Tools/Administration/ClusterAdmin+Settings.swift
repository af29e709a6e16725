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
                "value": isUniform ? shown(values[0][name]) : .null,
                "values": .object(zip(replies, values).map { ($0.node, shown($1[name])) }),
            ]
        }
        return ["settings": .array(rows), "missing": JSON(missing)]
    }

    /// Changes directives on all nodes, or on one. The first node checks all values, so an invalid one changes nothing.
    ///
    /// - Parameter rewrite: also update the configuration files.
    /// - Returns: under `results` each node's error or null, and under `cluster` whether a cluster-wide directive was set.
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
        if let name {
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
            }
        }
        if rewrite { try await ask(members, ["CONFIG", "REWRITE"]) }
        let results: [JSON] = members.map {
            ["node": .string($0.name), "error": JSON(errors[$0.number]?.description)]
        }
        return ["cluster": .bool(local.count < pairs.count), "results": .array(results)]
    }

    /// By node, the cluster-wide directives for which its configuration file has another value.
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
