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

/// Users, authentication and the audit log.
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

    public var securityRisks: [String] {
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
