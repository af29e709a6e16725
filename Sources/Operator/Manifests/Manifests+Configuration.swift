// A node's configuration has three sources:
//
//   the ConfigMap          run-time directives that a node has accepted, so a change cannot prevent a restart
//   the pod's annotations  directives that need a restart, so a mistake stops only the first pod that gets it
//   skein-pod              name, password and topology. It writes these and the annotations to /run/skein/pod.conf

public import JSONCoding
internal import Reconciliation

extension Manifests {
    /// Lists whose elements must be separate words in a file. The other lists are also accepted in quotes.
    private static let wordLists: Set = [
        "client-output-buffer-limit", "maxmemory-evict-databases", "maxmemory-evict-prefixes",
    ]

    /// The ConfigMap with skein.conf.
    ///
    /// - Parameter directives: each value as the argument of `CONFIG SET`.
    public func configMap(directives: [String: String]) -> JSON {
        let file = """
            include /run/skein/pod.conf
            protected-mode no
            dir /data
            cluster-secret-file /secret/\(Key.clusterSecret)
            \(Self.lines(directives))
            """
        let annotations: JSON = [Annotation.directives: .string(JSON(sorting: directives).text)]
        return manifest(
            "v1", "ConfigMap",
            ["metadata": ["annotations": annotations], "data": ["skein.conf": .string(file)]])
    }

    var podConfiguration: String {
        var own = ["http-port": "\(Port.http)", "redirect-port": "\(Port.redirect)"]
        if tlsSecretName != nil {
            own = [
                "port": "0", "tls-port": "\(Port.client)", "tls-redirect-port": "\(Port.redirect)",
                "http-port": "\(Port.http)", "http-tls": "yes", "etcd-tls": "yes",
                "tls-cert-file": "/run/tls/tls.crt", "tls-key-file": "/run/tls/tls.key",
                "tls-ca-cert-file": "/run/tls/\(Key.authorities)", "tls-auth-clients": "no",
            ]
        }
        // A certificate has names, and a pod's address changes.
        own["cluster-preferred-endpoint-type"] = "hostname"
        if encryptionSecretName != nil {
            own["encryption-key-file"] = "/run/encryption/\(Key.encryption)"
        }
        return Self.lines(spec.restartDirectives.merging(own) { $1 })
    }

    var foundingConfiguration: String {
        let founders = (0..<Spec.founders).map { "\(spec.podName($0))=\(host($0)):\(Port.peer)" }
        var directives = ["initial-cluster": founders.joined(separator: ",")]
        directives["standby-of"] = spec.standbyURL
        return Self.lines(directives)
    }

    private static func lines(_ directives: [String: String]) -> String {
        directives.sorted { $0.key < $1.key }.map { name, value in
            let words = wordLists.contains(name) ? value.split(separator: " ").map(String.init) : []
            return ([name] + (words.isEmpty ? [value] : words)).map(quoted).joined(separator: " ")
                + "\n"
        }.joined()
    }

    /// One word of skein.conf, whatever the text contains.
    private static func quoted(_ text: String) -> String {
        let escaped = text.utf8.map { byte in
            (0x20..<0x7F).contains(byte) && !#""'\"#.utf8.contains(byte)
                ? String(Unicode.Scalar(byte))
                : "\\x\(byte < 16 ? "0" : "")\(String(byte, radix: 16))"
        }.joined()
        let resemblesComment = text.contains("#") || text.hasPrefix(";") || text.hasPrefix("//")
        return escaped == text && !text.isEmpty && !text.utf8.contains(0x20) && !resemblesComment
            ? text : "\"\(escaped)\""
    }
}
