internal import Dispatch
internal import Glibc
internal import Synchronization

/// An S3 bucket, reached through `skein-s3` so that this program needs no HTTP client.
///
/// Each call in flight has a process to itself. Processes are started on demand, and reused.
final class SubprocessStore: ObjectStore {
    private typealias Message = StoreChannel.Message

    let url: String
    private let idle = Mutex<[S3Process]>([])
    /// Limits the processes. Further calls wait.
    private let permits = DispatchSemaphore(value: 8)

    init(url: String) { self.url = url }

    func get(_ name: String) throws(ObjectStoreError) -> [UInt8]? {
        let reply = try call(Message(word: .get, text: name))
        return reply.word == .yes ? reply.body : nil
    }

    func put(_ name: String, _ bytes: [UInt8]) throws(ObjectStoreError) {
        _ = try call(Message(word: .put, text: name, body: bytes))
    }

    func create(_ name: String, _ bytes: [UInt8]) throws(ObjectStoreError) -> Bool {
        try call(Message(word: .create, text: name, body: bytes)).word == .yes
    }

    func delete(_ name: String) throws(ObjectStoreError) {
        _ = try call(Message(word: .delete, text: name))
    }

    func list(_ prefix: String, after: String?) throws(ObjectStoreError) -> [ObjectInfo] {
        let reply = try call(Message(word: .list, text: prefix, body: Array((after ?? "").utf8)))
        var objects: [ObjectInfo] = []
        for line in reply.body.split(separator: UInt8(ascii: "\n")) {
            objects.append(try ObjectInfo(line: line))
        }
        return objects
    }

    private func call(_ request: Message) throws(ObjectStoreError) -> Message {
        permits.wait()
        defer { permits.signal() }
        // A process whose channel fails is not put back, which ends it.
        let process = try takeProcess()
        try process.channel.send(request)
        let reply = try process.channel.receive()
        idle.withLock { $0.append(process) }
        guard reply.word != .error else { throw ObjectStoreError(reply.text) }
        return reply
    }

    private func takeProcess() throws(ObjectStoreError) -> S3Process {
        while let process = idle.withLock({ $0.popLast() }) {
            if process.isRunning { return process }
        }
        return try S3Process(url: url)
    }
}

/// A running `skein-s3`, whose standard input is a socket. It inherits the environment, and with that the credentials.
private final class S3Process: Sendable {
    /// Only for a process that hangs, or a server that trickles: `skein-s3` notices silence much sooner.
    private static let callTimeoutSeconds = 1800

    private let child: ChildProcess

    init(url: String) throws(ObjectStoreError) {
        let child = try ChildProcess(
            [Self.program, url], advice: " (scripts/build --s3 builds it)")
        var timeout = timeval(tv_sec: Self.callTimeoutSeconds, tv_usec: 0)
        for option in [SO_RCVTIMEO, SO_SNDTIMEO] {
            setsockopt(
                child.socket, SOL_SOCKET, option, &timeout, socklen_t(MemoryLayout<timeval>.size))
        }
        self.child = child
    }

    deinit {
        kill(child.id, SIGKILL)
        child.closeAndWait()
    }

    var channel: StoreChannel { StoreChannel(socket: child.socket) }

    var isRunning: Bool {
        var hangup = pollfd(fd: child.socket, events: 0, revents: 0)
        return poll(&hangup, 1, 0) == 0
    }

    private static var program: String {
        getenv("SKEIN_S3").map { String(cString: $0) } ?? programBesideThisOne("skein-s3")
    }
}
