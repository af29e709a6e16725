/// One node's reply to SKEIN.STATUS.
public struct NodeStatus: Sendable {
    /// A node of the cluster according to this node's map.
    public struct Member: Sendable {
        public let number: Int
        public let name, host: String
        /// The labels `region`, `zone` and `host`; empty if the node has none.
        public let region, zone, machine: String
        /// The client port; 0 if unknown.
        public let port: Int
        /// Any of `witness`, `drained` and `leaving`.
        public let flags: [String]
        /// Whether the reporting node gets its heartbeats.
        public let isHeard: Bool
        /// From 1; nil if it is in none, as a drained node is.
        public let copyset: Int?

        /// `HOST:PORT`, with an IPv6 address in brackets.
        public var address: String { address(port: port) }

        func address(port: Int) -> String {
            host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
        }
    }

    /// A node's tiering, since its start.
    public struct Storage: Sendable {
        /// `storage-engine`.
        public let engine: String
        /// `ok`, or why no values can move to disk: `full`, `max-size` or `nothing-to-spill`.
        public let status: String
        public let coldBytes: Int
        /// Uses of keys whose value was in memory, and of those whose value had to be loaded.
        public let hits, misses: Int
        /// In microseconds; 0 before the first load.
        public let loadP99: Int

        /// In thousandths, rounded down.
        public var hitRate: Int { misses == 0 ? 1000 : hits * 1000 / (hits + misses) }
    }

    struct Group: Sendable {
        let number: Int
        let slots: String
        /// Where it is, and where it should be.
        let voters, target: [Int]
        let readers: [Int]
        let mustSurviveRegion: Bool
        /// Why it is not where its policy wants it.
        let violation: String?
        let isNew: Bool
        let bytes, rate: Int
    }

    struct Replica: Sendable {
        /// Why it cannot serve or vote; empty if it can.
        let state: String
        let voters, outgoing: [Int]
        let term, commit, unapplied, leader: Int
        /// It is the leader, and can serve.
        let leads: Bool
        /// On a leader: the lag, in entries, of each follower that it reaches and sends entries to.
        let followers: [Int: Int]
        /// On a leader: the voter whose lag is about to fill a witness's log; otherwise 0.
        let fillsWitness: Int
        /// On a witness: the index of the oldest entry in its log; otherwise 0.
        let witnessFirst: Int
    }

    public let number: Int
    /// The cluster's id; empty if the node has never belonged to one.
    public let cluster: String
    /// Why the node is not a member; empty if it is.
    public let reason: String
    public private(set) var members: [Member] = []
    let state: String
    /// The peers that it reaches only through another member.
    let relayed: [String]
    /// The run-time directives that are stored for all nodes; nil if the cluster version is too old for that.
    let storedDirectives: [String]?
    /// The cluster-wide and stored directives for which its configuration file has another value.
    public let fileDiffers: [String]
    /// The fingerprints of the cluster secrets that it has loaded, with the one in use first.
    public let secrets: [String]
    /// Such as `40% loaded, 25 s left`; nil unless it is loading a snapshot or replaying a long log.
    let loadProgress: String?
    let settingsVersion: Int
    /// Its `appendfsync`; nil if that is `always`.
    let relaxedSyncs: String?
    /// Why it refuses or holds writes, such as `import-mode` or `memory-full`.
    let refusals: [String]
    /// What else it knows first-hand to be wrong, such as `disk-slow` or `archive-failing`.
    let warnings: [String]
    /// Whether the importer of a live import is connected to it.
    let hasImporter: Bool
    let httpPort: Int?
    /// Nil with `storage-engine memory`.
    let storage: Storage?
    public let replicationFactor: Int
    let mapVersion: Int
    /// The replicas that each group can have on the present nodes, and those that it should have.
    let replicasPossible, replicasWanted: Int
    /// `ClusterMap.scarceMachines`; 0 if there are enough.
    let scarceMachines: Int
    /// How many more nodes make another copyset; 0 if nodes alone do not.
    let nodesUntilCopyset: Int
    private(set) var groups: [Group] = []
    private(set) var replicas: [Int: Replica] = [:]
    /// By group, what its leader says about keys that are used together.
    private(set) var notices: [Int: String] = [:]
    /// By name, which is ASCII: the numbers of the etcd tenants that it serves or has a replica of.
    private(set) var tenants: [String: [String: Int]] = [:]
    /// The fields of `INFO archive`, without their prefix; empty without `archive-url`.
    private(set) var archive: [String: String] = [:]
    /// The fields of `INFO standby`, without their prefix; empty without `standby-of`.
    private(set) var standby: [String: String] = [:]
    /// Its recent commands, and why some nodes hold no keys; empty if its release is older.
    private(set) var traffic: [String: String] = [:]
    /// Its secondary indexes; empty if it has none.
    private(set) var search: [String: String] = [:]
    /// The placement policy; empty if no node has a region and no policy is set.
    private(set) var policy: [String: String] = [:]
    /// In microseconds, to each region that it reaches.
    private(set) var roundTrips: [String: Int] = [:]
    /// By group, the state of its read replicas: `loading`, `serving` or `suspended`.
    private(set) var readers: [Int: String] = [:]

    /// Parses the lines of the reply, with numbers given as text; nil if they are not a SKEIN.STATUS reply.
    public init?(_ lines: [[String: String]]) {
        guard let own = lines.first, own["kind"] == "self" else { return nil }
        number = own.integer("number")
        mapVersion = own.integer("map-version")
        cluster = own.text("cluster")
        state = own.text("state")
        reason = own.text("reason")
        httpPort = own.integer("http-port") > 0 ? own.integer("http-port") : nil
        storage = own["storage-engine"].map {
            Storage(
                engine: $0, status: own.text("storage-status"),
                coldBytes: own.integer("cold-bytes"), hits: own.integer("hits"),
                misses: own.integer("misses"), loadP99: own.integer("load-p99"))
        }
        let left = own.integer("load-seconds-left")
        loadProgress = own["loaded-percent"].map {
            "\($0)% loaded" + (left > 0 ? ", \(left) s left" : "")
        }
        relayed = own.words("relayed")
        fileDiffers = own.words("file-differs")
        relaxedSyncs = own["appendfsync"].flatMap { $0 == "always" ? nil : $0 }
        storedDirectives = own["stored"].map { _ in own.words("stored") }
        secrets = own.words("secrets")
        settingsVersion = own.integer("settings-version")
        replicationFactor = own.integer("replication-factor")
        replicasPossible = own.integer("replicas-possible")
        replicasWanted = own.integer("replicas-wanted")
        refusals = own.words("refusals")
        warnings = own.words("warnings")
        hasImporter = own.integer("importer") == 1
        scarceMachines = own.integer("scarce-hosts")
        nodesUntilCopyset = own.integer("nodes-until-copyset")
        for line in lines { add(line) }
    }

    /// - Throws: `AdminError` if it is not a SKEIN.STATUS reply.
    public init(_ reply: NodeReply) throws {
        guard let status = NodeStatus(reply.elements.map { ReplyFields($0).fields }) else {
            throw AdminError.noSkein
        }
        self = status
    }

    /// The name of the node with this number, or the number if the map has none.
    public func name(of number: Int) -> String {
        members.first { $0.number == number }?.name ?? "\(number)"
    }

    private mutating func add(_ line: [String: String]) {
        let number = line.integer("number")
        switch line.text("kind") {
        case "member":
            members.append(
                Member(
                    number: number, name: line.text("name"), host: line.text("host"),
                    region: line.text("region"),
                    zone: line.text("zone"), machine: line.text("host-label"),
                    port: line.integer("port"), flags: line.words("flags"),
                    isHeard: line.integer("heard") == 1,
                    copyset: line.integer("copyset") > 0 ? line.integer("copyset") : nil))
        case "group":
            groups.append(
                Group(
                    number: number, slots: line.text("slots"), voters: line.integers("voters"),
                    target: line.integers("target"), readers: line.integers("readers"),
                    mustSurviveRegion: line.integer("survive-region") == 1,
                    violation: line["violation"], isNew: line.integer("parent") > 0,
                    bytes: line.integer("bytes"), rate: line.integer("rate")))
        case "replica":
            var followers: [Int: Int] = [:]
            for word in line.words("followers") {
                let pair = word.split(separator: ":").compactMap { Int($0) }
                if pair.count == 2 { followers[pair[0]] = pair[1] }
            }
            replicas[number] = Replica(
                state: line.text("state"), voters: line.integers("voters"),
                outgoing: line.integers("outgoing"), term: line.integer("term"),
                commit: line.integer("commit"), unapplied: line.integer("unapplied"),
                leader: line.integer("leader"), leads: line.integer("leads") == 1,
                followers: followers, fillsWitness: line.integer("fills-witness"),
                witnessFirst: line.integer("witness-first"))
        case "reader": readers[number] = line.text("state")
        case "region": roundTrips[line.text("name")] = line.integer("round-trip")
        case "policy": policy = line
        case "archive": archive = line
        case "standby": standby = line
        case "search": search = line
        case "traffic": traffic = line
        case "notice": notices[number] = line.text("text")
        case "tenant": tenants[line.text("name")] = line.compactMapValues { Int($0) }
        default: break
        }
    }
}

extension [String: String] {
    func text(_ name: String) -> String { self[name] ?? "" }
    func integer(_ name: String) -> Int { Int(text(name)) ?? 0 }
    func words(_ name: String) -> [String] {
        text(name).split(separator: ",").map { String($0) }
    }
    func integers(_ name: String) -> [Int] { words(name).compactMap { Int($0) } }
}
