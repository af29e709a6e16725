internal import Bytes
internal import Settings

extension Directive {
    static let peerSecurity: [Directive] = [
        .text("cluster-secret-file", \.peerSecurity.secretFile, .atStart),
        .flag("cluster-insecure", \.peerSecurity.mayBeInsecure, .atStart),
        .flag("tls-cluster", \.peerSecurity.usesCertificates, .atStart),
        .text("tls-cluster-cert-file", \.peerSecurity.files.certificate, .atRunTime),
        .text("tls-cluster-key-file", \.peerSecurity.files.key, .atRunTime),
        .text("tls-cluster-ca-cert-file", \.peerSecurity.files.authorities, .atRunTime),
    ]

    static let access: [Directive] = [
        .text("aclfile", \.access.file, .atStart),
        .choice("acl-pubsub-default", \.access.channelDefault, .clusterWide),
        .integer("acllog-max-len", \.access.logLength, 0...100_000, .atRunTime),
        .integer("acl-max-staleness", \.access.stalenessSeconds, 0...Int(Int32.max), .clusterWide),
        .flag("acl-reset", \.access.resets, .atStart),
        .integer("auth-timeout", \.access.loginSeconds, 1...3600, .atRunTime),
        .integer("auth-delay", \.access.loginDelayMax, 0...10_000, .atRunTime),
        .text("masteruser", \.access.joinUser, .atStart),
        .text("masterauth", \.access.joinPassword, .atStart),
        .text("audit-log-file", \.access.auditFile, .atStart),
        list("audit-commands", \.access.auditedCategories),
        .text("encryption-key-file", \.encryptionKeyFile, .atStart),
    ]

    static let gateway: [Directive] = [
        .text("backup-dir", \.gateway.backupDirectory, .atStart),
        .text(
            "otlp-endpoint", \.gateway.traceEndpoint, .atStart,
            check: { (url) throws(ValueError) in
                guard
                    url.isEmpty
                        || ["http://", "https://"].contains(where: {
                            url.hasPrefix($0) && url != $0
                        })
                else {
                    throw ValueError("argument must be a URL that begins with http:// or https://")
                }
            }),
        .integer("otlp-sample-percent", \.gateway.tracePercent, 0...100, .atStart),
        .flag("http-tls", \.gateway.usesTLS, .atStart),
        list("http-allowed-hosts", \.gateway.hosts),
        list("http-trusted-proxies", \.gateway.proxies),
        .choice("http-jwt-algorithm", \.gateway.algorithm, .atStart),
        .text("http-jwt-key-file", \.gateway.keyFile, .atStart),
        .text("http-jwt-jwks-file", \.gateway.keySetFile, .atStart),
        .text("http-jwt-issuer", \.gateway.issuer, .atStart),
        .text("http-jwt-audience", \.gateway.audience, .atStart),
        .text("http-jwt-user-claim", \.gateway.userClaim, .atStart),
    ]

    private static func list(
        _ name: String, _ field: any WritableKeyPath<Configuration, [String]> & Sendable
    ) -> Directive {
        .words(
            name, .atStart, read: { $0[keyPath: field].joined(separator: " ") },
            write: {
                $0[keyPath: field] = $1.flatMap(Configuration.words).filter { !$0.isEmpty }.map {
                    $0.asciiLowercased()
                }
            })
    }

    static let tls: [Directive] = [
        .integer("tls-port", \.tls.port, 0...65535, .atStart),
        .integer("tls-redirect-port", \.tls.redirectPort, 0...65535, .atStart),
        .text("tls-cert-file", \.tls.files.certificate, .atRunTime),
        .text("tls-key-file", \.tls.files.key, .atRunTime),
        .text("tls-ca-cert-file", \.tls.files.authorities, .atRunTime),
        .choice("tls-auth-clients", \.tls.clientCheck, .atRunTime),
        .choice("tls-auth-clients-user", \.tls.userField, .atRunTime),
        .text(
            "tls-protocols", \.tls.protocols, .atRunTime,
            check: { (text) throws(ValueError) in
                guard
                    Configuration.words(of: text.asciiLowercased()).allSatisfy(
                        ["", "tlsv1.2", "tlsv1.3"].contains)
                else {
                    throw ValueError("only TLSv1.2 and TLSv1.3 are possible")
                }
            }),
        .text("tls-ciphers", \.tls.ciphers, .atRunTime),
        .text("tls-ciphersuites", \.tls.cipherSuites, .atRunTime),
        .flag("tls-replication", \.tls.isForJoining, .atStart),
    ]
}

extension Configuration {
    var securityConflicts: [Conflict] {
        var found: [Conflict] = []
        func refuse(_ directives: String..., if isWrong: Bool, _ reason: String) {
            if isWrong { found.append(Conflict(directives: directives, reason: reason)) }
        }
        if let reason = objectionToClusterPort {
            refuse("bind", "cluster-insecure", if: !foundsAlone, reason)
        }
        let peers = peerCertificates
        refuse(
            "tls-cluster",
            if: peerSecurity.usesCertificates
                && [peers.certificate, peers.key, peers.authorities].contains(""),
            "tls-cluster needs tls-cert-file, tls-key-file and tls-ca-cert-file, or their tls-cluster- variants"
        )
        refuse(
            "tls-port", "tls-redirect-port", "tls-cert-file", "tls-key-file",
            if: tls.isOn && [tls.files.certificate, tls.files.key].contains(""),
            "a TLS port needs tls-cert-file and tls-key-file")
        refuse(
            "tls-port", "tls-redirect-port", "tls-auth-clients", "tls-ca-cert-file",
            if: tls.isOn && tls.clientCheck != .no && tls.files.authorities.isEmpty,
            "client certificates cannot be checked without tls-ca-cert-file: set it, or tls-auth-clients no"
        )
        let others = [port, peerPort, redirectPort] + httpPorts
        refuse(
            "tls-port", "tls-redirect-port", "port", "cluster-port", "redirect-port", "http-port",
            if: tls.port != 0 && (others + [tls.redirectPort]).contains(tls.port)
                || tls.redirectPort != 0 && others.contains(tls.redirectPort),
            "each TLS port needs a number of its own")
        refuse(
            "aclfile", if: !access.file.isEmpty && !access.users.isEmpty,
            "users are defined in aclfile or by user lines, not both")
        refuse(
            "audit-commands", "audit-log-file",
            if: !access.auditedCategories.isEmpty && access.auditFile.isEmpty,
            "audit-commands needs audit-log-file")
        refuse(
            "http-tls", if: gateway.usesTLS && [tls.files.certificate, tls.files.key].contains(""),
            "http-tls needs tls-cert-file and tls-key-file")
        let tokens = [gateway.issuer, gateway.audience, gateway.keyFile + gateway.keySetFile]
        refuse(
            "http-jwt-algorithm", "http-jwt-key-file", "http-jwt-jwks-file", "http-jwt-issuer",
            "http-jwt-audience",
            if: gateway.algorithm == .none
                ? tokens != ["", "", ""]
                : tokens.contains("") || ![gateway.keyFile, gateway.keySetFile].contains(""),
            "JWT needs http-jwt-algorithm, http-jwt-issuer, http-jwt-audience, and either http-jwt-key-file or http-jwt-jwks-file"
        )
        return found
    }
}
