import Foundation

/// A temporary directory that is deleted with its last reference.
final class TestFolder {
    let url = FileManager.default.temporaryDirectory
        .appending(path: "skein-process-\(UUID().uuidString)")

    deinit { try? FileManager.default.removeItem(at: url) }
}

/// Nodes on free ports of 127.0.0.1 in a temporary
/// directory. All of it is removed with the last reference.
final class TestCluster {
    private(set) var nodes: [NodeProcess] = []
    private let folder: TestFolder
    private let directives: [String]

    /// Writes the configuration files, with `directives` added for all nodes. Starts nothing yet.
    init(nodes count: Int = 3, directives: [String] = []) throws {
        let folder = TestFolder()
        self.folder = folder
        // Every group is on every node, unless a test is about something else.
        let isGiven = directives.contains { $0.hasPrefix("replication-factor") }
        let directives = directives + (isGiven ? [] : ["replication-factor 7"])
        self.directives = directives
        let ports = freePorts(2 * count)
        let members = (0..<count).map { "n\($0 + 1)=127.0.0.1:\(ports[count + $0])" }
        for index in 0..<count {
            let name = "n\(index + 1)"
            let node = NodeProcess(name: name, port: ports[index], in: folder)
            node.clusterPort = ports[count + index]
            try FileManager.default.createDirectory(
                at: node.dataFolder, withIntermediateDirectories: true)
            let lines =
                [
                    "node-name \(name)", "port \(ports[index])",
                    "cluster-port \(ports[count + index])",
                    "dir \"\(node.dataFolder.path)\"",
                    "initial-cluster \(members.joined(separator: ","))",
                ] + directives
            try lines.joined(separator: "\n").appending("\n")
                .write(to: node.configuration, atomically: true, encoding: .utf8)
            nodes.append(node)
        }
    }

    /// Starts one more node on an empty directory. It waits to be added, or asks `member` for that.
    func addNode(through member: NodeProcess? = nil) throws -> NodeProcess {
        let ports = freePorts(2)
        let node = NodeProcess(name: "n\(nodes.count + 1)", port: ports[0], in: folder)
        node.clusterPort = ports[1]
        try FileManager.default.createDirectory(
            at: node.dataFolder, withIntermediateDirectories: true)
        let lines = [
            "node-name \(node.name)", "port \(ports[0])", "cluster-port \(ports[1])",
            "dir \"\(node.dataFolder.path)\"",
            member.map { "join 127.0.0.1:\($0.port)" } ?? "join yes",
        ]
        try (lines + directives).joined(separator: "\n").appending("\n")
            .write(to: node.configuration, atomically: true, encoding: .utf8)
        nodes.append(node)
        try node.start()
        guard
            eventually(within: .seconds(10), { try node.client().call("PING") == .simple("PONG") })
        else { throw NotReady(node: node.name, log: node.log) }
        return node
    }

    deinit {
        for node in nodes { node.kill() }
    }

    /// Starts a cluster and waits until every node accepts writes.
    static func running(nodes: Int = 3, directives: [String] = []) throws -> TestCluster {
        let cluster = try TestCluster(nodes: nodes, directives: directives)
        try cluster.start()
        return cluster
    }

    func start() throws {
        for node in nodes { try node.start() }
        for node in nodes {
            guard eventually(within: .seconds(10), { try self.isReady(node) }) else {
                throw NotReady(node: node.name, log: node.log)
            }
        }
    }

    /// A node that replays its log can forward a write, and still reply -LOADING later if the replay turns out to be long.
    private func isReady(_ node: NodeProcess) throws -> Bool {
        try acceptsWrites(node)
            && node.client(timeout: .seconds(6)).call("SKEIN.READY") == .simple("OK")
    }

    struct NotReady: Error, CustomStringConvertible {
        let node: String
        let log: String
        var description: String { "\(node) accepts no writes; its log:\n\(log.suffix(2000))" }
    }

    func acceptsWrites(_ node: NodeProcess) throws -> Bool {
        if case .integer = try node.client(timeout: .seconds(6)).call("DEL", "no-such-key") {
            return true
        }
        return false
    }

    /// The node that reports `raft_role:leader`; nil if there is none.
    func leader() -> NodeProcess? {
        nodes.first { $0.isRunning && isLeader($0) }
    }

    func isLeader(_ node: NodeProcess) -> Bool {
        let text = try? node.client(timeout: .seconds(2)).call("INFO", "replication").string
        return text?.contains("raft_role:leader") ?? false
    }

    func followers() -> [NodeProcess] {
        guard let leader = leader() else { return [] }
        return nodes.filter { $0.isRunning && $0 !== leader }
    }
}

/// Ports that are not in use, below the range that the kernel assigns to outgoing connections.
func freePorts(_ count: Int) -> [Int] {
    var ports: [Int] = []
    while ports.count < count {
        let port = Int.random(in: 20000..<32000)
        guard !ports.contains(port), let descriptor = listeningSocket(port: port) else { continue }
        close(descriptor)
        ports.append(port)
    }
    return ports
}

/// A socket that listens on 127.0.0.1; nil if the port is in use.
func listeningSocket(port: Int) -> Int32? {
    let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
    var address = loopback(port: port)
    let bound = withUnsafePointer(to: &address) {
        $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
            bind(descriptor, $0, socklen_t(MemoryLayout<sockaddr_in>.size))
        }
    }
    guard bound == 0, listen(descriptor, 8) == 0 else {
        close(descriptor)
        return nil
    }
    return descriptor
}
