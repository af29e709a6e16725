internal import Bytes
internal import Engine
internal import NodeCore
internal import Raft
internal import Settings
internal import UV

/// Asks the members that `join` names to take this node into their cluster, one after the other, until it is a member.
/// Loop thread only.
///
/// It is an ordinary client that sends `SKEIN.MEET` with the address from which it has connected. So a node is added by
/// starting it, and nobody has to say where others reach it.
///
/// A node that belongs to a cluster already asks each of them once which cluster theirs is. It warns if that is another one,
/// and continues: the address may be left over from when it joined.
final class JoinRequest: TCPStreamOwner {
    private static let interval = Interval.seconds(2)
    private static let dialTime = Interval.seconds(2)
    /// What is kept of the replies: enough for the list of the largest cluster's nodes.
    private static let replyBytesMax = 64 << 10

    private unowned let host: NodeHost
    private let bind: BindAddresses
    private let places: [Endpoint]
    private let wasMember: Bool
    private var next = 0
    private var timer: Timer?
    private var dial: PeerDial?
    private var stream: TCPStream?
    private let memory = UnsafeMutableRawBufferPointer.allocate(
        byteCount: JoinRequest.replyBytesMax, alignment: 8)
    private var count = 0
    /// The last problem that was logged: each is told once.
    private var toldProblem = ""

    init(_ host: NodeHost, from bind: BindAddresses, through places: [Endpoint]) {
        self.host = host
        self.bind = bind
        self.places = places
        wasMember = host.engine.nodeID.raw != 0
        timer = Timer(host.loop) { [unowned self] in ask() }
        timer?.start(after: wasMember ? Self.interval : .milliseconds(0))
    }

    deinit { memory.deallocate() }

    /// Ends all attempts.
    func stop() {
        dial.take()?.cancel()
        stream.take()?.close()
        timer.take()?.close()
    }

    private func ask() {
        dial.take()?.cancel()
        stream.take()?.close()
        guard wasMember ? next < places.count : host.engine.nodeID.raw == 0 else { return stop() }
        let place = places[next % places.count]
        next += 1
        timer?.start(after: Self.interval)
        dial = PeerDial(
            host.loop, host: place.host, port: UInt16(clamping: place.port), from: bind,
            within: Self.dialTime
        ) { [unowned self] result in
            dial = nil
            switch result {
            case .success(let stream): secure(stream, to: place)
            case .failure(let error): if !wasMember { tell("\(error)") }
            }
        }
    }

    private func secure(_ stream: TCPStream, to place: Endpoint) {
        let configuration = host.engine.configuration
        guard configuration.tls.isForJoining || configuration.port == 0,
            let security = host.credentials.clients
        else {
            return send(over: stream)
        }
        self.stream = stream
        // With the system's authorities, only the name tells a member from any other server.
        let name = configuration.tls.files.authorities.isEmpty ? place.host : nil
        stream.startTLS(security, as: .client(host: name), within: Self.dialTime) {
            [unowned self] error in
            if let error { tell("\(error)") } else { send(over: stream) }
        }
    }

    /// The arguments of AUTH; nil if this node has nothing to log in with.
    private var login: [String]? {
        let configuration = host.engine.configuration
        if let token = host.credentials.joinTokens.first { return [HostSecrets.joinUser, token] }
        let password =
            configuration.access.joinPassword.isEmpty
            ? configuration.requirepass : configuration.access.joinPassword
        return password.isEmpty
            ? nil
            : [
                configuration.access.joinUser.isEmpty ? "default" : configuration.access.joinUser,
                password,
            ]
    }

    private func send(over stream: TCPStream) {
        let configuration = host.engine.configuration
        guard let own = stream.localAddress else { return stream.close() }
        self.stream = stream
        count = 0
        stream.owner = self
        var request = ByteBuffer()
        if let login { Self.append(["AUTH"] + login, to: &request) }
        let meet = [
            "SKEIN.MEET", own.host, "\(configuration.clientPort)", "\(configuration.peerPort)",
        ]
        // The list says why the last attempt has failed.
        for words in wasMember ? [["INFO", "replication"]] : [["SKEIN.NODES"], meet] {
            Self.append(words, to: &request)
        }
        // It fits the socket's buffer. If the connection is broken, the next attempt follows soon.
        _ = try? stream.tryWrite(request.readable)
        stream.startReading()
    }

    private static func append(_ words: [String], to request: inout ByteBuffer) {
        request.append("*\(words.count)\r\n")
        for word in words { request.append("$\(word.utf8.count)\r\n\(word)\r\n") }
    }

    private func tell(_ problem: String) {
        guard problem != toldProblem else { return }
        toldProblem = problem
        host.say(.warning, "join-refused reason=\"\(problem)\"")
    }

    private func compareCluster(_ line: Substring) {
        let field = "master_replid:"
        guard line.hasPrefix(field), let own = host.engine.replicationID else { return }
        let theirs = line.dropFirst(field.count)
        guard theirs != own, theirs.contains(where: { $0 != "0" }) else { return }
        let place = places[next - 1]
        tell(
            "\(place.host):\(place.port) belongs to another cluster, and this node stays in its own; only an empty directory can join"
        )
    }

    /// Why the member has refused this node, according to the lines of `SKEIN.NODES`.
    private func ownJoinError(in lines: [Substring], _ stream: TCPStream) -> Substring? {
        let own = (
            host: stream.localAddress?.host ?? "", port: ":\(host.engine.configuration.peerPort)"
        )
        for node in lines.filter({ !$0.hasPrefix("$") }).split(separator: "id") {
            func field(_ name: Substring) -> Substring? {
                node.drop { $0 != name }.dropFirst().first
            }
            guard field("state") == "refused", field("host") == own.host[...],
                field("cluster-port") == own.port[...]
            else { continue }
            return field("obstacle")
        }
        return nil
    }

    /// Only a port for clients replies at all.
    private func noteEnd() {
        guard !wasMember, count == 0 || !"*+-".utf8.contains(memory[0]) else { return }
        let place = places[(next - 1) % places.count]
        tell("\(place.host):\(place.port) closed the connection: use a member's client port")
    }

    func readBuffer(for _: TCPStream) -> UnsafeMutableRawBufferPointer {
        UnsafeMutableRawBufferPointer(rebasing: memory[count...])
    }

    func stream(_ stream: TCPStream, received count: Int) {
        self.count += count
        let lines = String(decoding: memory[..<self.count], as: UTF8.self).split(separator: "\r\n")
        if wasMember {
            // The last line may be incomplete.
            lines.dropLast().forEach(compareCluster)
        } else if lines.first?.hasPrefix("-WRONGPASS") == true, !host.credentials.joinTokens.isEmpty
        {
            tell("the member does not accept this node's cluster secret")
        } else if let problem = lines.last, problem.hasPrefix("-"), problem.count > 1 {
            // AUTH may fail because no password is needed; what counts is the last reply.
            tell(String(problem.dropFirst()))
        } else if lines.last == "+OK", let joinError = ownJoinError(in: lines, stream) {
            tell(String(joinError))
        }
        if self.count == memory.count { stream.pauseReading() }
    }

    func streamEnded(_: TCPStream) { noteEnd() }
    func streamWrote(_: TCPStream) {}
    func stream(_: TCPStream, failed _: UVError) { noteEnd() }
}
