import HTTPTypes
import Hummingbird
import NIOCore
import Skein

/// A reply other than success: a status, and a JSON object with the reason.
struct Failure: Error, HTTPResponseError {
    var status: HTTPResponse.Status
    var message: String
    var headers: HTTPFields = [:]

    init(_ status: HTTPResponse.Status, _ message: String) {
        self.status = status
        self.message = message
    }

    func response(from request: Request, context: some RequestContext) throws -> Response {
        var response = Response.json(["error": message], status: status)
        response.headers.append(contentsOf: headers)
        return response
    }
}

extension Failure {
    init(any error: any Error) {
        switch error {
        case let failure as Failure: self = failure
        case let error as SkeinError: self.init(error)
        default: self.init(.badGateway, "\(error)")
        }
    }

    /// What a failed command means for the caller.
    init(_ error: SkeinError) {
        switch error {
        case .refused(let error):
            switch error.code {
            case "NOAUTH", "WRONGPASS":
                self.init(.unauthorized, error.message)
                headers[.wwwAuthenticate] = "Basic realm=\"skein\""
            case "NOPERM": self.init(.forbidden, error.message)
            case "WRONGTYPE": self.init(.conflict, error.message)
            case "OOM", "MISCONF": self.init(.insufficientStorage, error.message)
            default: self.init(.badRequest, error.message)
            }
        case .notExecuted(let reason):
            self.init(.serviceUnavailable, "not executed: \(reason)")
            headers[.retryAfter] = "1"
        case .unknownOutcome(let reason):
            self.init(.gatewayTimeout, "executed once or not at all: \(reason)")
        case .closed:
            self.init(.serviceUnavailable, "the gateway is shutting down")
            headers[.retryAfter] = "1"
        case .unexpectedValue(let what), .invalidNode(let what): self.init(.badGateway, what)
        }
    }
}

extension HTTPResponse.Status {
    fileprivate static var insufficientStorage: Self {
        .init(code: 507, reasonPhrase: "Insufficient Storage")
    }
}

/// Gives every failure the same form.
struct ErrorReplies: RouterMiddleware {
    func handle(
        _ request: Request, context: RequestInfo,
        next: (Request, RequestInfo) async throws -> Response
    ) async throws -> Response {
        do {
            return try await next(request, context)
        } catch let error as SkeinError {
            return try Failure(error).response(from: request, context: context)
        } catch let error as HTTPError {
            let message = error.body ?? error.status.reasonPhrase
            return try Failure(error.status, message).response(from: request, context: context)
        } catch is NIOTooManyBytesError {
            return try Failure(.contentTooLarge, "the body is too large")
                .response(from: request, context: context)
        }
    }
}
