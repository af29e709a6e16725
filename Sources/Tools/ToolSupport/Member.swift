public import Administration
public import ArgumentParser
internal import DataFiles
import Dispatch
import RESP
public import Synchronization

/// The options of every command that talks to a cluster.
public struct Member: ParsableArguments, Sendable {
    @Option(
        name: .shortAndLong,
        help: """
            A member's address, as HOST or HOST:PORT. Default: 127.0.0.1. To give several, \
            separate them with commas or repeat the option; the first one that replies is used.
            """)
    public var host: [String] = []

    @Option(name: .shortAndLong, help: "The member's client port. Default: 6379.")
    public var port: Int?

    @OptionGroup var output: Output

    @OptionGroup(title: "Login") public var login: Login

    public init() {}

    public func validate() throws {
        guard (1...65535).contains(port ?? 1) else {
            throw ValidationError("--port must be from 1 to 65535.")
        }
        // A script's empty variable must not select the node on this machine.
        guard !host.contains(where: { $0.allSatisfy { $0 == "," } }), login.url != "" else {
            throw ValidationError("The address in --host or --url is empty.")
        }
        guard !host.contains(where: { $0.contains("/") }) else {
            throw ValidationError("--host takes HOST or HOST:PORT. For a URL, use --url.")
        }
    }

    public var places: [NodePlace] {
        get throws {
            let location = try login.location
            let hosts = host.flatMap { $0.split(separator: ",").map(String.init) }
            return try (hosts.isEmpty ? [location?.host ?? "127.0.0.1"] : hosts).map { text in
                guard let place = NodePlace(text) else {
                    return NodePlace(host: text, port: port ?? location?.port ?? 6379)
                }
                if let port, port != place.port, hosts.count == 1 {
                    throw ConnectionError("--host says port \(place.port), --port \(port)")
                }
                return place
            }
        }
    }

    /// Connects to the first address that replies. Each reply may take `seconds` at most.
    ///
    /// - Parameter first: the position of the address to begin with.
    public func connect(seconds: Int = 15, first: Int = 0) throws -> NodeConnection {
        let places = try places
        guard places.count > 1 else {
            return try login.connect(host: places[0].host, port: places[0].port, seconds: seconds)
        }
        var reasons: [String] = []
        for place in places.indices.map({ places[($0 + first) % places.count] }) {
            do {
                // A node that is frozen accepts connections, too.
                let connection = try login.connect(host: place.host, port: place.port, seconds: 2)
                _ = try connection.call(all: [words("SKEIN.READY")])
                connection.setTimeout(seconds: seconds)
                return connection
            } catch let error as ConnectionError where !error.isAboutPassword {
                reasons.append(error.description)
            }
        }
        throw ConnectionError(reasons.joined(separator: "; "))
    }

    /// Connects to another member at the address that the cluster reports; nil if it does not reply soon.
    public func connect(to node: NodeLine) -> NodeConnection? {
        try? login.connect(host: node.host, port: node.port, seconds: 2)
    }

    /// Runs `body` with the cluster, and waits for its end.
    public func administer<Value: Sendable>(
        replySeconds: Int = 15, _ body: @escaping @Sendable (ClusterAdmin) async throws -> Value
    ) throws -> Value {
        let admin = ClusterAdmin(DirectLink(self, replySeconds: replySeconds))
        let (outcome, isDone) = (
            Shared<Result<Value, any Error>?>(nil), DispatchSemaphore(value: 0)
        )
        Task.detached {
            let result: Result<Value, any Error>
            do { result = .success(try await body(admin)) } catch { result = .failure(error) }
            outcome.value.withLock { $0 = result }
            isDone.signal()
        }
        isDone.wait()
        return try outcome.value.withLock { try $0.unsafelyUnwrapped.get() }
    }
}

/// A value that several threads use.
public final class Shared<Value: Sendable>: Sendable {
    public let value: Mutex<Value>

    public init(_ value: Value) { self.value = Mutex(value) }
}

/// Reaches each node at its own port for clients, so that a node is heard even if the others cannot reach it.
private final class DirectLink: ClusterLink {
    /// A connection that is opened when needed. It blocks, so it has a thread of its own.
    private final class Line: @unchecked Sendable {
        private let queue = DispatchQueue(label: "node")
        private let connect: () throws -> NodeConnection
        /// Only `queue` uses it.
        private var connection: NodeConnection?

        init(connect: @escaping () throws -> NodeConnection) { self.connect = connect }

        func call(_ words: [String]) async -> Result<NodeReply, AdminError> {
            await withCheckedContinuation { continuation in
                queue.async { continuation.resume(returning: self.exchange(words)) }
            }
        }

        private func exchange(_ words: [String]) -> Result<NodeReply, AdminError> {
            do {
                // An idle connection has nothing to read, unless the node has closed it.
                if connection?.isReadable(within: 0) == true { connection = nil }
                let node = try connection ?? connect()
                connection = node
                let reply = try node.call(all: [words.map { Array($0.utf8) }])[0]
                if let text = reply.errorText { return .failure(AdminError(reply: text)) }
                return .success(try NodeReply(reply))
            } catch {
                connection = nil
                let isLogin = (error as? ConnectionError)?.isAboutPassword == true
                return .failure(AdminError(isLogin ? .unauthenticated : .unavailable, "\(error)"))
            }
        }
    }

    /// How long another node may take to accept the connection, and to reply.
    private static let askSeconds = 2

    private let first: Line
    private let connect: @Sendable (NodeStatus.Member) throws -> NodeConnection
    /// By address.
    private let lines = Mutex<[String: Line]>([:])
    /// The number of the node behind `first`, whose advertised address may not be reachable from here.
    private let own = Mutex<Int?>(nil)

    init(_ member: Member, replySeconds: Int) {
        first = Line { try member.connect(seconds: replySeconds) }
        connect = {
            try member.login.connect(host: $0.host, port: $0.port, seconds: Self.askSeconds)
        }
    }

    func call(_ words: [String]) async throws -> NodeReply {
        let reply = try await first.call(words).get()
        if words == ["SKEIN.STATUS"] { own.withLock { $0 = try? NodeStatus(reply).number } }
        return reply
    }

    func ask(_ members: [NodeStatus.Member], _ words: [String]) async -> [Result<
        NodeReply, AdminError
    >] {
        let own = own.withLock { $0 }
        let calls = members.map { member in
            let line = lines.withLock { [connect] lines in
                guard member.number != own else { return first }
                let line = lines[member.address] ?? Line { try connect(member) }
                lines[member.address] = line
                return line
            }
            return Task { await line.call(words) }
        }
        var outcomes: [Result<NodeReply, AdminError>] = []
        for call in calls { outcomes.append(await call.value) }
        return outcomes
    }
}

/// The options of the commands that use keys.
public struct Database: ParsableArguments, Sendable {
    @OptionGroup public var member: Member

    @Option(
        name: [.customShort("n"), .customLong("db")],
        help: "The database, from 0 to 15. Default: the database in the URL, or 0.")
    var number: Int?

    public init() {}

    public func validate() throws {
        guard (0...15).contains(number ?? 0) else {
            throw ValidationError("--db must be from 0 to 15.")
        }
    }

    public func connect(first: Int = 0) throws -> NodeConnection {
        let connection = try member.connect(first: first)
        try select(on: connection)
        return connection
    }

    public func select(on connection: NodeConnection) throws {
        let number = try number ?? member.login.location?.database ?? 0
        if number != 0 { try connection.call(["SELECT", "\(number)"]) }
    }
}

/// The `transform` of an argument that names a file or directory.
@Sendable public func localPath(_ text: String) throws -> String {
    guard !text.isEmpty else { throw ValidationError("the path is empty") }
    guard !isRemoteLocation(text) else {
        throw ValidationError(
            "it must be a local path, not a URL or a path on another machine. Copy the files with another tool, or put ./ in front of a local name with a colon"
        )
    }
    return text
}
