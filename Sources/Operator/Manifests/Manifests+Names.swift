extension Manifests {
    /// The ports of every pod. With `secrets.tlsSecret`, those for clients accept only TLS.
    public enum Port {
        public static let client = 6379
        /// For clients in cluster mode.
        public static let redirect = 6380
        public static let http = 8081
        public static let peer = 16379
    }

    /// Keys of Secrets.
    public enum Key {
        public static let clusterSecret = "cluster.secret"
        public static let password = "password"
        public static let authorities = "ca.crt"
        static let encryption = "encryption.key"
    }

    /// Names of annotations. The types of `Reconciliation` explain the public ones.
    public enum Annotation {
        public static let revision = "skein.dev/revision"
        public static let bootstrap = "skein.dev/bootstrap"
        public static let region = "skein.dev/region"
        public static let zone = "skein.dev/zone"
        public static let host = "skein.dev/host"
        public static let directives = "skein.dev/directives"
        public static let clusterID = "skein.dev/cluster-id"
        public static let replace = "skein.dev/replace"
        public static let withdrawn = "skein.dev/withdrawn"
        public static let restartedAt = "kubectl.kubernetes.io/restartedAt"
        /// The lines of skein.conf that stay the same for the life of a pod.
        static let config = "skein.dev/config"
        /// The lines that apply only with `Bootstrap.found`.
        static let founding = "skein.dev/founding"
        static let prefix = "skein.dev/"
    }

    /// The label whose value is the name of the resource.
    public static let clusterLabel = "skein.dev/cluster"
    /// The label that is `true` on the pods of the client Service.
    public static let servingLabel = "skein.dev/serving"
    static let zoneLabel = "topology.kubernetes.io/zone"
    static let hostLabel = "kubernetes.io/hostname"
}
