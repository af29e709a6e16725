internal import Bytes

/// How nodes authenticate each other.
public struct PeerSecurityDirectives: Equatable, Sendable {
    /// `cluster-secret-file`.
    public var secretFile = ""
    /// `tls-cluster`: certificates instead of the secret.
    public var usesCertificates = false
    /// `tls-cluster-cert-file` and its relatives; empty for those of the client port.
    public var files = CertificateFiles()
    /// `cluster-insecure`.
    public var mayBeInsecure = false

    public var isOn: Bool { usesCertificates || !secretFile.isEmpty }
}

/// Paths of PEM files; empty if not set.
public struct CertificateFiles: Equatable, Sendable {
    public var certificate = "", key = "", authorities = ""
}

/// TLS for clients.
public struct TLSDirectives: Equatable, Sendable {
    public enum ClientCheck: String, CaseIterable, Sendable { case yes, no, optional }
    /// The part of a client's certificate that names its user.
    public enum UserField: String, CaseIterable, Sendable { case off, cn }

    /// `tls-port` and `tls-redirect-port`; 0 for none.
    public var port = 0, redirectPort = 0
    public var files = CertificateFiles()
    /// `tls-auth-clients`.
    public var clientCheck = ClientCheck.yes
    /// `tls-auth-clients-user`.
    public var userField = UserField.off
    /// `tls-protocols`, `tls-ciphers` and `tls-ciphersuites`; empty for the defaults.
    public var protocols = "", ciphers = "", cipherSuites = ""
    /// `tls-replication`: `join` names TLS ports.
    public var isForJoining = false

    public var isOn: Bool { port != 0 || redirectPort != 0 }

    /// - Parameter version: "1.2" or "1.3".
    public func allows(_ version: String) -> Bool {
        protocols.isEmpty
            || Configuration.words(of: protocols.asciiLowercased()).contains("tlsv" + version)
    }
}

/// Users, logins and the audit log.
public struct AccessDirectives: Equatable, Sendable {
    public enum ChannelDefault: String, CaseIterable, Sendable { case resetchannels, allchannels }

    /// The `user` lines, each without that word. The server adds those of `aclfile`.
    public var users: [[[UInt8]]] = []
    /// `aclfile`.
    public var file = ""
    /// `acl-pubsub-default`.
    public var channelDefault = ChannelDefault.resetchannels
    /// `acllog-max-len`.
    public var logLength = 128
    /// `acl-max-staleness`, in seconds; 0 for no limit.
    public var stalenessSeconds = 0
    /// `acl-reset`: this start replaces the cluster's users with those of this node's files.
    public var resets = false
    /// `auth-timeout`, in seconds.
    public var loginSeconds = 30
    /// `auth-delay`, in milliseconds.
    public var loginDelayMax = 1000
    /// `masteruser` and `masterauth`: with these a node without a cluster secret asks to join.
    public var joinUser = "", joinPassword = ""
    /// `audit-log-file`.
    public var auditFile = ""
    /// `audit-commands`: names of ACL categories.
    public var auditedCategories: [String] = []

    public var hasAllChannels: Bool { channelDefault == .allchannels }
}

/// What the node tells its HTTP gateway.
public struct GatewayDirectives: Equatable, Sendable {
    public enum Algorithm: String, CaseIterable, Sendable {
        case none, hs256, hs384, hs512, rs256, rs384, rs512, ps256, es256, es384, es512, eddsa
    }

    /// `http-tls`.
    public var usesTLS = false
    /// `http-allowed-hosts`.
    public var hosts: [String] = []
    /// `http-trusted-proxies`: addresses and networks.
    public var proxies: [String] = []
    /// `http-jwt-algorithm`; `none` turns tokens off.
    public var algorithm = Algorithm.none
    /// The other `http-jwt-` directives.
    public var keyFile = "", keySetFile = "", issuer = "", audience = "", userClaim = "sub"
    /// `backup-dir`: where the admin API writes backups; empty if it may not.
    public var backupDirectory = ""
    /// `otlp-endpoint`: the URL of a collector of traces; empty for no tracing.
    public var traceEndpoint = ""
    /// `otlp-sample-percent`: the share of the requests without a `traceparent` that are traced.
    public var tracePercent = 100
}

extension Configuration {
    /// The port that stands for this node's clients: `port`, or `tls-port` if that is the only one.
    public var clientPort: Int { port == 0 ? tls.port : port }

    /// The files for `tls-cluster yes`.
    public var peerCertificates: CertificateFiles {
        let own = peerSecurity.files
        return CertificateFiles(
            certificate: own.certificate.isEmpty ? tls.files.certificate : own.certificate,
            key: own.key.isEmpty ? tls.files.key : own.key,
            authorities: own.authorities.isEmpty ? tls.files.authorities : own.authorities)
    }

    /// Why the cluster port must not be opened; nil if it may.
    public var objectionToClusterPort: String? {
        guard !peerSecurity.isOn, !peerSecurity.mayBeInsecure,
            let outer = bind.first(where: { !$0.isLoopback })
        else { return nil }
        return
            "anybody who reaches the cluster port at \(outer.text) could read and change all data: run 'skein secret new "
            + "FILE' and set cluster-secret-file on all nodes, or set tls-cluster yes, or accept it with cluster-insecure yes"
    }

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

    var securityRisks: [String] {
        var risks: [String] = []
        if peerSecurity.mayBeInsecure, !peerSecurity.isOn {
            risks.append(
                "cluster-insecure yes: anybody who reaches the cluster port can read and change all data"
            )
        }
        if peerSecurity.usesCertificates, tls.isOn, tls.clientCheck != .no,
            peerCertificates.authorities == tls.files.authorities
        {
            risks.append(
                "tls-cluster yes: every client's certificate also opens the cluster port; set tls-cluster-ca-cert-file to another CA"
            )
        }
        if access.resets {
            risks.append("acl-reset yes: every start replaces the cluster's users; remove it")
        }
        if tls.isOn, !httpPorts.isEmpty, !gateway.usesTLS {
            risks.append(
                "http-port without http-tls: passwords and values travel unencrypted there")
        }
        if tls.isOn, !etcd.listeners.isEmpty, !etcd.usesTLS {
            risks.append(
                "an etcd port without etcd-tls: passwords and values travel unencrypted there")
        }
        return risks
    }
}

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
