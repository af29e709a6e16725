internal import JSONCoding
internal import NIOHTTP1

/// Why a call has failed.
public struct Status: Error, Equatable, Sendable {
    /// gRPC's status codes.
    public enum Code: Int, Sendable {
        case canceled = 1
        case unknown, invalidArgument, deadlineExceeded, notFound, alreadyExists, permissionDenied
        case resourceExhausted, failedPrecondition, aborted, outOfRange, unimplemented, `internal`
        case unavailable, dataLoss, unauthenticated
    }

    public let code: Code
    public let message: String

    public init(_ code: Code, _ message: String) {
        self.code = code
        self.message = message
    }

    public init(_ error: any Error) { self = error as? Status ?? Status(.internal, "\(error)") }

    /// Its code lets clients resume their streams, perhaps on another node.
    public static let overloaded = Status(
        .unavailable, "skein: this node has too many calls in progress")
    static let canceled = Status(.canceled, "context canceled")
    static let deadlineExceeded = Status(.deadlineExceeded, "context deadline exceeded")

    var http: HTTPResponseStatus {
        switch code {
        case .canceled: .requestTimeout
        case .invalidArgument, .outOfRange, .failedPrecondition: .badRequest
        case .deadlineExceeded: .gatewayTimeout
        case .notFound: .notFound
        case .alreadyExists, .aborted: .conflict
        case .permissionDenied: .forbidden
        case .resourceExhausted: .tooManyRequests
        case .unimplemented: .notImplemented
        case .unavailable: .serviceUnavailable
        case .unauthenticated: .unauthorized
        case .unknown, .internal, .dataLoss: .internalServerError
        }
    }

    /// Has the fields of both etcd 3.5 and 3.6, since clients read either.
    func json(inStream: Bool) -> String {
        let text = JSON.string(message)
        let number = JSON.integer(code.rawValue)
        guard inStream else {
            return (["error": text, "code": number, "message": text] as JSON).text
        }
        let error: JSON = [
            "grpc_code": number, "http_code": .integer(Int(http.code)), "code": number,
            "message": text, "http_status": .string(http.reasonPhrase),
        ]
        return (["error": error] as JSON).text + "\n"
    }

    /// The message as a header's value. Clients limit the size of headers.
    var percentEncoded: String {
        message.utf8.prefix(1024).map { byte in
            (0x20...0x7E).contains(byte) && byte != UInt8(ascii: "%")
                ? String(UnicodeScalar(byte))
                : (byte < 16 ? "%0" : "%") + String(byte, radix: 16, uppercase: true)
        }.joined()
    }
}
