internal import Settings

extension Directive {
    static let etcd: [Directive] = [
        .integer("etcd-port", \.etcd.port, 0...65535, .atRunTime),
        .words(
            "etcd-tenant", .atRunTime,
            read: { $0.etcd.tenants.map { "\($0.tenant) \($0.port)" }.joined(separator: " ") },
            write: { (configuration, words) throws(ValueError) in
                configuration.etcd.tenants = try EtcdDirectives.listeners(
                    in: words.flatMap(Configuration.words).filter { !$0.isEmpty })
            }),
        .flag("etcd-tls", \.etcd.usesTLS, .atStart),
        .milliseconds(
            "etcd-watch-progress-interval", \.etcd.progressInterval, 100...86_400_000, .atStart),
    ]

    /// Whether a line of a file adds to the earlier ones, unless its value is empty.
    var accumulates: Bool { name == "etcd-tenant" }
}

extension Configuration {
    var etcdConflict: Conflict? {
        let names = ["etcd-port", "etcd-tenant"]
        let ports = etcd.listeners.map(\.port)
        let others = [port, peerPort, redirectPort, tls.port, tls.redirectPort] + httpPorts
        if etcd.usesTLS, [tls.files.certificate, tls.files.key].contains("") {
            return Conflict(
                directives: ["etcd-tls", "tls-cert-file", "tls-key-file"],
                reason: "etcd-tls needs tls-cert-file and tls-key-file")
        }
        if !ports.isEmpty, clientPort == 0 {
            return Conflict(
                directives: names + ["port"],
                reason: "the etcd API needs a port for clients, because it is served through it")
        }
        if etcd.listeners.count(where: { $0.tenant == "default" }) > 1 {
            return Conflict(directives: names, reason: "the tenant 'default' has etcd-port already")
        }
        guard Set(ports).subtracting(others).count < ports.count else { return nil }
        return Conflict(directives: names, reason: "each etcd tenant needs a port of its own")
    }
}

extension EtcdDirectives {
    /// Parses pairs of a name and a port. If a name is repeated, its last port counts.
    fileprivate static func listeners(in words: [String]) throws(ValueError) -> [Listener] {
        guard words.count.isMultiple(of: 2) else {
            throw ValueError("each tenant needs a name and a port")
        }
        var listeners: [Listener] = []
        for at in stride(from: 0, to: words.count, by: 2) {
            let name = words[at]
            guard name.utf8.count <= 64,
                name.utf8.allSatisfy("abcdefghijklmnopqrstuvwxyz0123456789._-".utf8.contains)
            else { throw ValueError("a tenant's name has 1 to 64 characters of a-z 0-9 . _ -") }
            let port = try Directive.parseInteger(words[at + 1], in: 1...65535)
            listeners.removeAll { $0.tenant == name }
            listeners.append(Listener(tenant: name, port: port))
            guard listeners.count <= tenantsMax else {
                throw ValueError("a node serves at most \(tenantsMax) tenants")
            }
        }
        return listeners
    }
}
