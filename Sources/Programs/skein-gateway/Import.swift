import Hummingbird
import NIOCore
import Skein

/// A stream of pairs to store, one JSON object per line.
extension Routes {
    /// The reply comes at the end: many clients read nothing before they have sent everything.
    func importPairs(_ request: Request) async throws -> Response {
        let encoding = try Encoding(try Query(request))
        let permit = try await clients.permit(for: request)
        return try await permit.enforce(probe: { try await permit.pair.node.checkLogin() }) {
            try await upload(request.body, encoding, permit)
        }
    }

    private func upload(_ body: RequestBody, _ encoding: Encoding, _ permit: Permit) async throws
        -> Response
    {
        var upload = Upload(client: permit.pair.cluster)
        var number = 0
        // The limit also counts what has arrived behind a line.
        let lines = body.splitLines(
            omittingEmptySubsequences: false, maximumBufferSize: bodyBytesMax + 1 << 16)
        let tooLong = Failure(.contentTooLarge, "the line is too long")
        do {
            for try await line in lines {
                try permit.check()
                number += 1
                guard line.readableBytes > 0 else { continue }
                let command = Result {
                    guard line.readableBytes <= bodyBytesMax else { throw tooLong }
                    return try Pair.read(line).command(encoding)
                }
                guard await upload.add(number, command, byteCount: line.readableBytes) else {
                    break
                }
            }
        } catch is ByteToMessageDecoderError.PayloadTooLargeError {
            await upload.end(at: number + 1, tooLong)
        }
        return try await upload.finish()
    }
}

/// While the cluster stores one part of an upload, the next one is read.
private struct Upload {
    private struct Line {
        var number: Int
        var command: Result<KeyCommand, any Error>
    }

    private struct ImportReply: Encodable {
        struct Failed: Encodable {
            var line, status: Int
            var error: String
        }
        var succeeded = 0
        var failed = 0
        var error: String?
        var failures: [Failed] = []
        /// The first line that was not tried, if the upload ended early.
        var next_line: Int?
    }

    private static let linesMax = 1000
    private static let bytesMax = 4 << 20
    /// With so many failures an upload ends.
    private static let failuresMax = 1000

    private let client: SkeinClient
    private var part: [Line] = []
    private var partBytes = 0
    private var inProgress: (lines: [Line], outcomes: Task<[Result<Reply, SkeinError>], Never>)?
    private var reply = ImportReply()
    private var firstFailure: Failure?
    /// The cluster can store nothing now, or there were too many failures.
    private var mustEnd = false

    init(client: SkeinClient) { self.client = client }

    /// False if the upload is over.
    mutating func add(
        _ number: Int, _ command: Result<KeyCommand, any Error>, byteCount: Int
    ) async -> Bool {
        part.append(Line(number: number, command: command))
        partBytes += byteCount
        if part.count == Self.linesMax || partBytes >= Self.bytesMax { await send() }
        return !mustEnd
    }

    /// Ends the upload at a line that cannot be read.
    mutating func end(at number: Int, _ failure: Failure) async {
        _ = await add(number, .failure(failure), byteCount: 0)
        if !mustEnd { reply.next_line = number + 1 }
    }

    mutating func finish() async throws -> Response {
        await send()
        await takeOutcomes()
        guard reply.succeeded + reply.failed > 0 else {
            throw Failure(.badRequest, "the body has no pairs")
        }
        reply.error = firstFailure?.message
        return .json(reply, succeeded: reply.succeeded, firstFailure: firstFailure)
    }

    /// Sends what was read when the part before it is stored.
    private mutating func send() async {
        await takeOutcomes()
        guard let first = part.first else { return }
        if mustEnd {
            reply.next_line = first.number
        } else {
            let commands = part.compactMap { try? $0.command.get() }
            inProgress = (part, Task { [client] in await client.executeInOrder(commands) })
        }
        part = []
        partBytes = 0
    }

    private mutating func takeOutcomes() async {
        guard let inProgress else { return }
        self.inProgress = nil
        var outcomes = await inProgress.outcomes.value.makeIterator()
        for line in inProgress.lines {
            do {
                _ = try line.command.get()
                _ = try outcomes.next()?.get()
                reply.succeeded += 1
            } catch {
                let failure = Failure(any: error)
                reply.failed += 1
                reply.failures.append(
                    .init(line: line.number, status: failure.status.code, error: failure.message))
                firstFailure = firstFailure ?? failure
                if failure.status.code >= 500 { mustEnd = true }
            }
        }
        if reply.failed >= Self.failuresMax { mustEnd = true }
    }
}
