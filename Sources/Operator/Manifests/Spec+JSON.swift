internal import JSONCoding
internal import Reconciliation

/// Why no objects can be made from a resource.
public struct InvalidSpec: Error, Equatable, CustomStringConvertible {
    public let description: String
}

extension Spec {
    /// Merging and comparing objects takes quadratic time, on threads that all clusters and the lease share.
    private static let valuesMax = 2000

    /// - Parameter source: the resource's `spec`.
    init(name: String, _ source: JSON) throws(InvalidSpec) {
        guard source.valueCount <= Self.valuesMax else {
            throw InvalidSpec(description: "the spec has more than \(Self.valuesMax) values")
        }
        guard let replicas = source["replicas"].integer, replicas >= Self.founders else {
            throw InvalidSpec(description: "spec.replicas must be at least \(Self.founders)")
        }
        guard let bytes = Manifests.bytes(ofQuantity: source["storage"]["size"].plain) else {
            throw InvalidSpec(description: "spec.storage.size must be a size such as 10Gi")
        }
        let secrets = source["secrets"]
        self.init(
            name: name, replicas: replicas, storageBytes: bytes,
            deletesVolumes: source["storage"]["whenDeleted"].plain == "Delete",
            config: Self.directives(in: source), rotation: secrets["rotation"].plain,
            generatesPassword: secrets["passwordSecret"].nonemptyText == nil,
            backupURL: source["backup"]["url"].nonemptyText,
            restores: !source["restoreFrom"].isAbsent,
            standbyURL: source["standbyOf"]["url"].nonemptyText,
            wantsNetworkPolicy: source["networkPolicy"]["enabled"].isOn,
            wantsPodMonitor: source["podMonitor"]["enabled"].isOn,
            holdVersion: source["holdVersion"].isOn, paused: source["paused"].isOn)
        if let seconds = secrets["passwordGraceSeconds"].integer { passwordGraceSeconds = seconds }
        tlsSecret = secrets["tlsSecret"].nonemptyText
        podRevision = revision(of: source)
    }

    /// The Secret whose keys become the nodes' environment. `backup` and `standbyOf` exclude each other.
    static func archiveSecretName(in source: JSON) -> String? {
        source["standbyOf"]["credentialsSecret"].nonemptyText
            ?? source["backup"]["credentialsSecret"].nonemptyText
    }

    /// `config`, and the directives that follow from it and from `etcdTenants`. Those change without a restart.
    private static func directives(in source: JSON) -> [String: String] {
        var directives: [String: String] = [:]
        for (name, value) in source["config"].fields { directives[name.lowercased()] = value.plain }
        let tenants = source["etcdTenants"].elements.map {
            "\($0["name"].plain) \($0["port"].plain)"
        }
        if !tenants.isEmpty { directives["etcd-tenant"] = tenants.sorted().joined(separator: " ") }
        // Never `yes`: the operator and the probes have no certificate.
        if directives["tls-auth-clients-user"]?.lowercased() == "cn" {
            directives["tls-auth-clients"] = "optional"
        }
        return directives
    }

    /// FNV-1a of the fields that need a restart. A change to this function restarts every pod of every cluster, except
    /// that an optional field can be added: absent ones do not count.
    private func revision(of source: JSON) -> String {
        let fields: JSON = [
            "image": source["image"], "resources": source["resources"],
            "podTemplate": source["podTemplate"], "config": JSON(sorting: restartDirectives),
            "tlsSecret": source["secrets"]["tlsSecret"],
            "encryptionKeySecret": source["secrets"]["encryptionKeySecret"],
            "archiveSecret": JSON(Self.archiveSecretName(in: source)),
        ]
        let present = JSON.object(fields.fields.filter { !$0.1.isAbsent && $0.1.text != "{}" })
        let hash = present.sorted.text.utf8.reduce(0xCBF2_9CE4_8422_2325 as UInt64) {
            ($0 ^ UInt64($1)) &* 0x100_0000_01B3
        }
        return String(hash, radix: 16)
    }
}
