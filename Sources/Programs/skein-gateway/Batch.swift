import HTTPTypes
import Hummingbird
import Skein

/// Many operations in one request.
///
/// Operations on one key wait for each other, because a pipeline can lose its order when a node fails and a part of it is sent
/// again.
extension Routes {
    private struct Batch: Decodable { var operations: [Operation] }

    private struct Operation: Decodable {
        enum Kind: String, Decodable { case set, get, delete }

        var op: Kind
        var key: String
        var value: String?
        var ttl: Double?

        func command(_ encoding: Encoding) throws -> KeyCommand {
            if op == .set {
                guard let value else { throw Failure(.badRequest, "\"value\" is missing") }
                return try Pair(key: key, value: value, ttl: ttl).command(encoding)
            }
            let key = try encoding.decode(key)
            return KeyCommand(key: key, command: Command(op == .get ? "GET" : "DEL", key))
        }
    }

    private struct BatchReply: Encodable {
        struct Result: Encodable {
            var status = 200
            /// Whether there was such a key; nil for `set`.
            var found: Bool?
            var value: String?
            var error: String?
        }
        var succeeded = 0
        var failed = 0
        var error: String?
        var results: [Result] = []
    }

    private static let operationsMax = 1000

    /// Either all operations are well-formed, or none is executed.
    func batch(_ request: Request) async throws -> Response {
        let encoding = try Encoding(try Query(request))
        let client = try await clients.client(for: request)
        let operations = try Batch.read(try await request.body.collect(upTo: bodyBytesMax))
            .operations
        guard operations.count <= Self.operationsMax else {
            throw Failure(.badRequest, "a batch has at most \(Self.operationsMax) operations")
        }
        var commands: [KeyCommand] = []
        for (number, operation) in operations.enumerated() {
            do {
                commands.append(try operation.command(encoding))
            } catch let failure as Failure {
                throw Failure(failure.status, "operation \(number + 1): \(failure.message)")
            }
        }
        var reply = BatchReply()
        var firstFailure: Failure?
        let fits = await Self.fitting(operations, commands, client)
        var outcomes = await client.executeInOrder(zip(commands, fits).filter(\.1).map(\.0))[...]
        for (operation, fits) in zip(operations, fits) {
            do {
                guard fits, let outcome = outcomes.popFirst() else {
                    throw Failure(
                        .contentTooLarge,
                        "the batch reads more than \(Self.valueBytesMax >> 20) MB: get this key in another one"
                    )
                }
                reply.results.append(try Self.result(of: operation, outcome.get(), encoding))
                reply.succeeded += 1
            } catch {
                let failure = Failure(any: error)
                reply.results.append(.init(status: failure.status.code, error: failure.message))
                reply.failed += 1
                firstFailure = firstFailure ?? failure
            }
        }
        reply.error = firstFailure?.message
        return .json(reply, succeeded: reply.succeeded, firstFailure: firstFailure)
    }

    /// For each operation, whether the reply has space for its value. The first value is never too long.
    private static func fitting(
        _ operations: [Operation], _ commands: [KeyCommand], _ client: SkeinClient
    ) async -> [Bool] {
        let read = zip(operations, commands).filter { $0.0.op == .get }.map(\.1.key)
        // If this fails, so will the operations, each with its reason.
        let stored = read.count > 1 ? (try? await client.valueLengths(of: read)) ?? [] : []
        var lengths = Dictionary(zip(read, stored)) { first, _ in first }
        var total = 0
        return zip(operations, commands).map { operation, command in
            guard operation.op == .get else {
                lengths[command.key] = operation.value?.utf8.count
                return true
            }
            let length = lengths[command.key] ?? 0
            guard total == 0 || length == 0 || total + length <= valueBytesMax else { return false }
            total += length
            return true
        }
    }

    private static func result(
        of operation: Operation, _ reply: Reply, _ encoding: Encoding
    ) throws -> BatchReply.Result {
        switch operation.op {
        case .set: .init()
        case .get: .init(found: reply != .null, value: try reply.bytes.map(encoding.encode))
        case .delete: .init(found: reply.integer ?? 0 > 0)
        }
    }
}

extension Response {
    /// A reply about many operations: 207 if only some succeeded. If none did, it has the first one's status.
    static func json(
        _ reply: some Encodable, succeeded: Int, firstFailure: Failure?
    ) -> Response {
        guard let firstFailure else { return .json(reply) }
        if succeeded > 0 { return .json(reply, status: .multiStatus) }
        var response = Response.json(reply, status: firstFailure.status)
        response.headers.append(contentsOf: firstFailure.headers)
        return response
    }
}

extension HTTPResponse.Status {
    fileprivate static var multiStatus: Self { .init(code: 207, reasonPhrase: "Multi-Status") }
}
