import Foundation
import JSONCoding
import Reconciliation
import Testing

@testable import Manifests

struct ManifestTests {
    private func manifests(_ changes: JSON = [:]) throws -> Manifests {
        let spec: JSON = ["replicas": .integer(3), "image": "skein:1", "storage": ["size": "1Gi"]]
        return try Manifests(
            resource: [
                "metadata": ["name": "db", "namespace": "shop", "uid": "7"],
                "spec": spec.merging(changes),
            ],
            operatorNamespace: "system")
    }

    private func template(_ changes: JSON = [:]) throws -> JSON {
        let manifests = try manifests(changes)
        let set = manifests.statefulSet(
            replicas: manifests.spec.replicas, storageBytes: manifests.spec.storageBytes)
        return set["spec"]["template"]
    }

    @Test func `the chart has the operator's pod`() throws {
        let pod = Manifests.basicPod(
            configMap: "<name>", secret: "<secret>", headlessService: "<name>-headless")
        let file = URL(filePath: #filePath + "/../../../../conf/helm/skein/pod.json").standardized
        if ProcessInfo.processInfo.environment["SKEIN_REWRITE"] != nil {
            let text = try JSONSerialization.data(
                withJSONObject: JSONSerialization.jsonObject(with: Data(pod.text.utf8)),
                options: [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes])
            try (text + [0x0A]).write(to: file)
        }
        let stored = try #require(JSONReader.object(in: Array(Data(contentsOf: file))))
        #expect(
            stored.sorted.text == JSONReader.object(in: Array(pod.text.utf8))?.sorted.text,
            "run this test with SKEIN_REWRITE=1, then scripts/test render")
    }

    /// A new operator with another hash would restart every pod.
    @Test func `the revision of a spec never changes`() throws {
        let spec = try manifests(Self.restarting.reduce([:]) { $0.merging($1) }).spec
        #expect(spec.podRevision == "e4b63fe6248a3946")
    }

    static let restarting: [JSON] = [
        ["image": "skein:2"], ["resources": ["limits": ["memory": "1Gi", "cpu": "1"]]],
        ["config": ["io-threads": "2"]], ["secrets": ["tlsSecret": "a"]],
        ["secrets": ["encryptionKeySecret": "a"]], ["backup": ["credentialsSecret": "a"]],
        ["podTemplate": ["metadata": ["annotations": ["restart": "1"]]]],
    ]

    @Test(arguments: restarting) func `what shapes the pod changes the revision`(change: JSON)
        throws
    {
        #expect(try manifests(change).spec.podRevision != manifests().spec.podRevision)
    }

    @Test func `scaling and run-time changes leave the template alone`() throws {
        let changed = try template([
            "replicas": .integer(5), "storage": ["size": "2Gi"], "config": ["maxmemory": "1gb"],
            "etcdTenants": .list(["name": "a", "port": .integer(2379)]), "holdVersion": .bool(true),
            "secrets": ["rotation": "1", "passwordSecret": "own"], "backup": ["url": "s3://a/b"],
            "podTemplate": [:],
        ])
        let original = try template()
        #expect(changed.text == original.text)
    }

    @Test(arguments: [
        ("dir", "a\njoin no", #"dir "a\x0ajoin no""#), ("dir", #"a" '\"#, #"dir "a\x22 \x27\x5c""#),
        ("dir", "", #"dir """#), ("a\njoin", "no", #""a\x0ajoin" no"#),
        ("maxmemory-evict-prefixes", "a: é", #"maxmemory-evict-prefixes a: "\xc3\xa9""#),
        ("maxmemory-evict-prefixes", "a# b:", "maxmemory-evict-prefixes \"a#\" b:"),
        ("maxmemory-evict-prefixes", "", #"maxmemory-evict-prefixes """#),
    ])
    func `a directive stays one line`(name: String, value: String, line: String) throws {
        let file = try manifests().configMap(directives: [name: value])["data"]["skein.conf"].plain
        #expect(file.hasSuffix("cluster.secret\n\(line)\n"))
    }

    @Test func `a pod template merges by name`() throws {
        let custom: JSON = [
            "containers": .list(
                ["name": "sidecar"],
                [
                    "name": "skein", "env": .list(["name": "POD_IP", "value": "::1"]),
                    "livenessProbe": .null,
                ]),
            "volumes": .list(["name": "run", "ephemeral": [:]]),
            "securityContext": ["runAsUser": .integer(7)], "topologySpreadConstraints": .list(),
        ]
        let pod = try template(["podTemplate": ["spec": custom]])["spec"]
        #expect(pod["containers"].elements.map { $0["name"].plain } == ["skein", "sidecar"])
        let node = pod["containers"].elements[0]
        #expect(node["image"].plain == "skein:1" && !node.text.contains("livenessProbe"))
        #expect(node["env"].text.contains(#"},{"name":"POD_IP","value":"::1"},{"#))
        #expect(pod["volumes"].elements.count == 4 && !pod.text.contains("emptyDir"))
        #expect(pod["securityContext"]["runAsUser"].integer == 7)
        #expect(pod["securityContext"]["runAsNonRoot"].isOn)
        #expect(pod["topologySpreadConstraints"].elements.isEmpty)
    }

    @Test func `a pod template can neither permit founding nor leave the selector`() throws {
        let custom: JSON = [
            "labels": ["skein.dev/cluster": "other"],
            "annotations": ["skein.dev/bootstrap": "found", "a": "b"],
        ]
        let metadata = try template(["podTemplate": ["metadata": custom]])["metadata"]
        #expect(metadata["labels"]["skein.dev/cluster"].plain == "db")
        #expect(metadata["annotations"]["skein.dev/bootstrap"].isAbsent)
        #expect(metadata["annotations"]["a"].plain == "b")
    }

    @Test func `a restore has the node's mounts and its own credentials`() throws {
        let mounts = JSON.list(["name": "nfs", "mountPath": "/archive"])
        let after: JSON = [
            "backup": ["credentialsSecret": "new"],
            "podTemplate": [
                "spec": ["containers": .list(["name": "skein", "volumeMounts": mounts])]
            ],
        ]
        let before = after.merging([
            "restoreFrom": ["url": "s3://a/$(NAME)", "credentialsSecret": "old"]
        ])
        let restore = try #require(template(before)["spec"]["initContainers"].elements.first)
        #expect(restore["args"].plain == "--archive=s3://a/$$(NAME),--at=latest")
        #expect(restore["envFrom"].elements.map { $0["secretRef"]["name"].plain } == ["old"])
        #expect(restore["volumeMounts"].text.contains("/archive"))
        #expect(try manifests(before).requiredSecrets(isFounded: true).map(\.name) == ["new"])
        #expect(try manifests(before).spec.podRevision == manifests(after).spec.podRevision)
    }

    @Test func `the network policy admits the operator, and no client to the peer port`() throws {
        let policy = try manifests(["etcdTenants": .list(["name": "a", "port": .integer(2379)])])
            .object(.networkPolicy)
        let rules = policy["spec"]["ingress"].elements
        let ports = rules.map { $0["ports"].elements.compactMap { $0["port"].integer } }
        try #require(
            ports == [[6379, 6380, 8081, 2379, 16379], [6379], [6379, 6380, 8081, 2379]])
        #expect(rules[1]["from"].elements[0]["namespaceSelector"].text.contains(#":"system""#))
        #expect(rules[2]["from"].text == #"[{"podSelector":{}}]"#)
    }

    @Test func `only the credentials outlive the resource`() throws {
        let manifests = try manifests()
        #expect(!manifests.credentials(data: [:], annotations: [:]).text.contains("owner"))
        for kind in ObjectKind.allCases {
            #expect(
                manifests.object(kind)["metadata"]["ownerReferences"].elements.first?["uid"].plain
                    == "7")
        }
    }

    @Test(
        arguments: [
            ("10Gi", 10_737_418_240), ("1.1G", 1_100_000_000), ("1.1Gi", 1_181_116_007),
            ("1181116006400m", 1_181_116_007), ("5e3", 5000), ("1E", 1_000_000_000_000_000_000),
            ("8Ei", nil), ("1e99", nil), ("-1", nil), ("1.2.3", nil), ("Gi", nil), ("1GB", nil),
        ] as [(String, Int?)])
    func `quantities are exact`(text: String, bytes: Int?) {
        #expect(Manifests.bytes(ofQuantity: text) == bytes)
        if let bytes {
            #expect(Manifests.bytes(ofQuantity: Manifests.quantity(bytes: bytes)) == bytes)
        }
    }
}
