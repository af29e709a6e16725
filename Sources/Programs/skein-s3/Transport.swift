internal import AsyncHTTPClient
internal import Dispatch
internal import Glibc
internal import NIOCore
internal import NIOHTTP1
internal import NIOPosix
internal import NIOSSL
internal import ObjectStorage
internal import Synchronization

struct Reply {
    var status: UInt = 0
    var body: [UInt8] = []
    /// Where Amazon says that the bucket is.
    var region: String?
    /// Whether an earlier attempt may have taken effect.
    var isRetry = false

    var isSuccess: Bool { 200..<300 ~= status }
    var document: Markup { Markup(body[...]) }
    var errorCode: String? { document["Code"].flatMap { ObjectName.isValid($0) ? $0 : nil } }

    /// Without the server's message, which may quote credentials.
    var summary: String { "HTTP \(status)" + (errorCode.map { " \($0)" } ?? "") }

    /// 409 is for a conditional write that overlaps another write.
    var isTransient: Bool {
        [408, 409, 429, 500, 502, 503, 504].contains(status)
            || status == 400 && errorCode == "RequestTimeout"
    }
}

/// Blocking HTTP calls, with retries.
enum Transport {
    private static let attemptsMax = 4
    private static let timeoutsMax = 2
    /// An attempt times out when no data has moved for so long, so large objects may take their time.
    private static let idleSeconds = 10
    /// The unit in which the progress of an upload is seen.
    private static let sliceBytes = 128 << 10

    private static let client: HTTPClient = {
        var tls = TLSConfiguration.makeClientConfiguration()
        tls.minimumTLSVersion = .tlsv12
        if let path = environment("AWS_CA_BUNDLE") { tls.trustRoots = .file(path) }
        var configuration = HTTPClient.Configuration()
        configuration.tlsConfiguration = tls
        // A redirect would take tokens to another host.
        configuration.redirectConfiguration = .disallow
        // So that a cancelled attempt takes its connection along.
        configuration.httpVersion = .http1Only
        configuration.connectionPool.retryConnectionEstablishment = false
        return HTTPClient(
            eventLoopGroup: MultiThreadedEventLoopGroup(numberOfThreads: 1),
            configuration: configuration)
    }()

    /// Returns the last attempt's reply, whatever its status.
    static func send(_ request: Request) throws(ObjectStoreError) -> Reply {
        var attempts = 0
        var timeouts = 0
        while true {
            attempts += 1
            do {
                var reply = try attempt(request)
                reply.isRetry = attempts > 1
                if !reply.isTransient || attempts == attemptsMax { return reply }
            } catch {
                let known = error as? HTTPClientError
                let isTimeout = known == .cancelled || known == .connectTimeout
                if isTimeout { timeouts += 1 }
                guard attempts < attemptsMax, timeouts < timeoutsMax else {
                    // The long description may quote headers.
                    let reason = isTimeout ? "timed out" : known?.shortDescription ?? "\(error)"
                    throw ObjectStoreError("cannot reach \(request.endpoint.host): \(reason)")
                }
            }
            usleep(UInt32.random(in: 50_000...100_000) << attempts)
        }
    }

    private static func attempt(_ request: Request) throws -> Reply {
        let message = try HTTPClient.Request(
            url: request.url, method: HTTPMethod(rawValue: request.method),
            headers: HTTPHeaders(request.headers.map { ($0.key, $0.value) }),
            body: request.body.isEmpty ? nil : slices(of: request.body))
        let exchange = Exchange()
        let task = client.execute(request: message, delegate: exchange)
        let done = DispatchSemaphore(value: 0)
        task.futureResult.whenComplete { _ in done.signal() }
        while done.wait(timeout: .now() + 1) == .timedOut {
            if exchange.idleSeconds.add(1, ordering: .relaxed).newValue >= idleSeconds {
                task.cancel()
            }
        }
        try task.wait()
        return exchange.received.withLock { $0 }
    }

    private static func slices(of bytes: [UInt8]) -> HTTPClient.Body {
        .stream(contentLength: Int64(bytes.count)) { writer in
            let writes = stride(from: 0, to: bytes.count, by: sliceBytes).map {
                writer.write(.byteBuffer(ByteBuffer(bytes: bytes[$0...].prefix(sliceBytes))))
            }
            return EventLoopFuture.andAllSucceed(writes, on: writes[0].eventLoop)
        }
    }
}

/// Collects a reply and notes progress. The client's own write timeout pauses while a server takes no data.
private final class Exchange: HTTPClientResponseDelegate {
    let received = Mutex(Reply())
    let idleSeconds = Atomic(0)

    func didSendRequestPart(task: HTTPClient.Task<Void>, _ part: IOData) {
        idleSeconds.store(0, ordering: .relaxed)
    }

    func didReceiveHead(task: HTTPClient.Task<Void>, _ head: HTTPResponseHead) -> EventLoopFuture<
        Void
    > {
        idleSeconds.store(0, ordering: .relaxed)
        received.withLock {
            $0.status = head.status.code
            $0.region = head.headers.first(name: "x-amz-bucket-region")
        }
        return task.eventLoop.makeSucceededVoidFuture()
    }

    func didReceiveBodyPart(task: HTTPClient.Task<Void>, _ buffer: ByteBuffer) -> EventLoopFuture<
        Void
    > {
        idleSeconds.store(0, ordering: .relaxed)
        let size = received.withLock { reply in
            buffer.withUnsafeReadableBytes { reply.body += $0 }
            return reply.body.count
        }
        return size <= ObjectStores.objectBytesMax
            ? task.eventLoop.makeSucceededVoidFuture()
            : task.eventLoop.makeFailedFuture(ObjectStoreError("the reply is too large"))
    }

    func didFinishRequest(task: HTTPClient.Task<Void>) {}
}
