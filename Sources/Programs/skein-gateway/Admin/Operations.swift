import Administration
import Foundation
import HTTPTypes
import Hummingbird
import JSONCoding
import Logging
import NIOConcurrencyHelpers
import Skein

/// The changes that were begun through this gateway, with their progress. They are kept only in its memory: the cluster
/// finishes them without it.
final class Operations: Sendable {
    private struct Operation {
        let id = hexadecimal(.random(in: 1 ... .max))
        let begun = Int(Date().timeIntervalSince1970)
        let title: String
        let user: [UInt8]
        var warning: String?
        var progress = ClusterChange.Progress(0, of: 1, "")
        var error: String?

        var isRunning: Bool { !progress.isComplete && error == nil }

        var json: JSON {
            [
                "id": .string(id), "title": .string(title), "begun": .integer(begun),
                "state": isRunning ? "running" : error == nil ? "done" : "failed",
                "done": .integer(progress.done),
                "total": .integer(progress.total), "message": .string(error ?? progress.text),
                "warning": JSON(warning),
            ]
        }
    }

    private static let runningMax = 32
    private static let keptMax = 100

    private let list = NIOLockedValueBox<[Operation]>([])
    private let logger: Logger

    init(_ logger: Logger) { self.logger = logger }

    /// Newest first.
    func all(of user: [UInt8]) -> [JSON] {
        list.withLockedValue { $0.filter { $0.user == user } }.reversed().map(\.json)
    }

    /// Call before anything is changed.
    ///
    /// - Parameter title: of an operation that must not be running already.
    func checkCapacity(alone title: String? = nil) throws {
        let running = list.withLockedValue { $0.filter(\.isRunning) }
        if let title, running.contains(where: { $0.title == title }) {
            throw Failure(.conflict, "a \(title) is running")
        }
        guard running.count < Self.runningMax else {
            throw Failure(.conflict, "too many operations are running")
        }
    }

    /// Runs `work`, which returns its result, in the background. Returns the response 202.
    func begin(
        _ title: String, warning: String? = nil, user: [UInt8],
        _ work:
            @escaping @Sendable (_ progress: @escaping @Sendable (ClusterChange.Progress) -> Void)
            async throws -> (result: String, warning: String?)
    ) -> Response {
        let operation = Operation(title: title, user: user, warning: warning)
        list.withLockedValue { list in
            if list.count >= Self.keptMax, let oldest = list.firstIndex(where: { !$0.isRunning }) {
                list.remove(at: oldest)
            }
            list.append(operation)
        }
        let fields: Logger.Metadata = [
            "operation": "\(title)", "user": "\(String(decoding: user, as: UTF8.self))",
            "request_id": "\(SkeinClient.requestID ?? "")",
        ]
        logger.notice("operation-begun", metadata: fields)
        Task.detached { [self] in
            do {
                let (result, warning) = try await work { progress in
                    self.update(operation.id) { $0.progress = progress }
                }
                update(operation.id) {
                    $0.progress = .init(result: result)
                    $0.warning = warning
                }
                logger.notice("operation-done", metadata: fields)
            } catch {
                let reason = Failure(any: error).message
                update(operation.id) { $0.error = reason }
                logger.warning(
                    "operation-failed", metadata: fields.merging(["error": "\(reason)"]) { $1 })
            }
        }
        var response = Response.json(document: operation.json, status: .accepted)
        response.headers[.location] = "/api/admin/operations/\(operation.id)"
        return response
    }

    private func update(_ id: String, _ body: (inout Operation) -> Void) {
        list.withLockedValue { list in
            if let at = list.firstIndex(where: { $0.id == id }) { body(&list[at]) }
        }
    }
}
