import Administration
import Glibc
import RESP
internal import ToolSupport

/// The servers that `skein verify` runs against, and how its clients reach them.
struct VerifyTarget: Sendable {
    /// A connection, and the address of its server.
    typealias Link = (node: NodeConnection, address: String)

    /// Longer than `request-timeout`, so that a node says what became of a command before its client gives up.
    private static let replySeconds = 15

    private let database: Database
    private let sentinel: String?
    private let readsEventually: Bool
    private var places: [NodePlace]
    private(set) var isSkein = false
    /// Its name and version.
    private(set) var product = "a server"
    private(set) var warnings: [String] = []

    /// Finds out what is there. Given one address of Skein, it also uses the other nodes that it can reach.
    ///
    /// - Parameter waitSeconds: how long the servers may take to accept a write.
    init(_ database: Database, sentinel: String?, readsEventually: Bool, waitSeconds: Int) throws {
        (self.database, self.sentinel, self.readsEventually) = (database, sentinel, readsEventually)
        places = try database.member.places
        let node = try findWritable(within: waitSeconds)
        let probe = try node.call(all: [words("SKEIN.READY")])[0]
        isSkein = probe.errorText?.hasPrefix("ERR unknown command") != true
        // A user who has only the workloads' permissions does without the rest.
        let server = (try? node.info("server")) ?? [:]
        product =
            isSkein
            ? "Skein \(server["skein_version"] ?? "")"
            : server["valkey_version"].map { "Valkey \($0)" }
                ?? "Redis \(server["redis_version"] ?? "")"
        if product.hasSuffix(" ") { product.removeLast() }
        if let policy = try? node.info("memory")["maxmemory_policy"], policy.hasPrefix("allkeys") {
            warnings.append(
                "maxmemory-policy is \(policy): a key that was evicted counts as a lost write")
        }
        guard isSkein, sentinel == nil, places.count == 1 else { return }
        for other in (try? NodeLine.all(through: node)) ?? []
        where other.number > 0 && other.link != "myself" && !other.isWitness {
            if database.member.connect(to: other) != nil {
                places.append(NodePlace(host: other.host, port: other.port))
            } else {
                warnings.append(
                    "no client used \(other.name), because \(other.host):\(other.port) was unreachable"
                )
            }
        }
    }

    /// The login with the addresses of all nodes, so that it works while the given node is down.
    var member: Member {
        var member = database.member
        (member.host, member.port) = (places.map(Self.name), nil)
        return member
    }

    var title: String {
        let addresses = places.map(Self.name).joined(separator: ", ")
        return "\(product) " + (sentinel == nil ? "at " : "through the Sentinels at ") + addresses
            + (readsEventually ? ", read with EVENTUAL" : "")
    }

    private static func name(of place: NodePlace) -> String {
        place.host.contains(":") ? "[\(place.host)]:\(place.port)" : "\(place.host):\(place.port)"
    }

    /// The address that `connect` begins with. Consecutive numbers go round all addresses.
    func address(_ number: Int) -> String { Self.name(of: places[number % places.count]) }

    /// - Parameter isClient: whether it reads as `--consistency` says. Otherwise it has the server's default.
    func connect(_ number: Int, isClient: Bool = false) throws -> Link {
        var place = places[number % places.count]
        if let sentinel {
            let reply = try logIn(at: place).call(all: [
                words("SENTINEL", "get-master-addr-by-name", sentinel)
            ])[0]
            guard reply.elements.count == 2, let host = reply.elements[0].bytes,
                let port = reply.elements[1].number
            else {
                throw ConnectionError(
                    "\(Self.name(of: place)) knows no primary \(sentinel): \(reply.summary)")
            }
            place = NodePlace(host: String(decoding: host, as: UTF8.self), port: Int(port))
        }
        let node = try logIn(at: place)
        try database.select(on: node)
        if isClient, readsEventually { try node.call(["SKEIN.CONSISTENCY", "EVENTUAL"]) }
        node.setTimeout(seconds: Self.replySeconds)
        return (node, Self.name(of: place))
    }

    private func logIn(at place: NodePlace) throws -> NodeConnection {
        try database.member.login.connect(host: place.host, port: place.port, seconds: 2)
    }

    private func findWritable(within seconds: Int) throws -> NodeConnection {
        let end = now() + 1000 * Int64(seconds)
        while true {
            var reasons: [String] = []
            for number in places.indices {
                do {
                    let (node, address) = try connect(number)
                    // No run has this key.
                    let reply = try node.call(all: [words("DEL", VerifyRun.commonPrefix)])[0]
                    guard let error = reply.errorText else { return node }
                    guard !Self.isPermanent(error) else { throw UnsupportedTarget(address, error) }
                    reasons.append("\(address) takes no writes: \(error)")
                } catch let error as ConnectionError where !error.isAboutPassword {
                    reasons.append(error.description)
                }
            }
            guard now() < end, !Interruption.isRequested else {
                throw ConnectionError(reasons.joined(separator: "; "))
            }
            usleep(100_000)
        }
    }

    /// Whether an error reply means that the workloads cannot run at all.
    static func isPermanent(_ error: String) -> Bool {
        isDenialInScript(error)
            || ["NOAUTH", "NOPERM", "MOVED", "CROSSSLOT", "ERR unknown command"].contains(
                where: error.hasPrefix)
    }

    /// Whether a missing permission has ended a script, whose earlier commands stay. The second text is that of Redis 7.0.
    static func isDenialInScript(_ error: String) -> Bool {
        ["ERR ACL failure", "ERR The user executing the script"].contains(where: error.hasPrefix)
    }

    /// Such a reply, with what to do about it.
    struct UnsupportedTarget: Error, CustomStringConvertible {
        let description: String

        init(_ address: String, _ error: String) {
            let advice =
                if error.hasPrefix("MOVED") || error.hasPrefix("CROSSSLOT") {
                    ". Cluster mode is not supported: give Skein's usual port"
                } else if error.hasPrefix("ERR unknown command") {
                    ". It needs Skein, Redis 7 or Valkey; for a Sentinel, give --sentinel"
                } else if error.hasPrefix("NOPERM") || VerifyTarget.isDenialInScript(error) {
                    ". The user needs ~\(VerifyRun.commonPrefix)* +@all -@dangerous -@admin"
                } else {
                    ""
                }
            description = "\(address) replies \(printable(Array(error.utf8)))\(advice)"
        }
    }
}
