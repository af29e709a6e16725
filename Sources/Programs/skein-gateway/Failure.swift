import Administration
import HTTPTypes
import Hummingbird
import JSONCoding
import NIOCore
import NIOHTTP1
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
        // A browser logs every failed request as an error, and has its own dialog for 401.
        guard request.headers[.console] == nil else {
            return .json(document: ["error": .string(message), "status": .integer(status.code)])
        }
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
        case let error as AdminError: self.init(error)
        case let error as HTTPError:
            self.init(error.status, error.body ?? error.status.reasonPhrase)
        case is HTTPParserError: self.init(.badRequest, "the body is malformed or incomplete")
        case is NIOTooManyBytesError: self.init(.contentTooLarge, "the body is too large")
        default: self.init(.badGateway, "\(error)")
        }
    }

    init(_ error: AdminError) {
        switch error.kind {
        case .invalid: self.init(.badRequest, error.description)
        case .notFound: self.init(.notFound, error.description)
        case .refused: self.init(.conflict, error.description)
        case .forbidden: self.init(.forbidden, error.description)
        case .unauthenticated: self.init(unauthorized: error.description)
        case .unavailable:
            self.init(.serviceUnavailable, error.description)
            headers[.retryAfter] = "1"
        }
    }

    init(unauthorized message: String) {
        self.init(.unauthorized, message)
        headers[.wwwAuthenticate] = "Basic realm=\"skein\""
    }

    /// What a failed command means for the caller.
    init(_ error: SkeinError) {
        switch error {
        case .refused(let error):
            switch error.code {
            case "NOAUTH", "WRONGPASS": self.init(unauthorized: error.message)
            case "READONLY": self.init(.serviceUnavailable, error.message)
            case "NOPERM": self.init(AdminError(reply: error.message))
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
        case .unexpectedValue(let what), .invalidNode(let what), .lockLost(let what):
            self.init(.badGateway, what)
        }
    }
}

extension HTTPResponse.Status {
    fileprivate static var insufficientStorage: Self {
        .init(code: 507, reasonPhrase: "Insufficient Storage")
    }
}
