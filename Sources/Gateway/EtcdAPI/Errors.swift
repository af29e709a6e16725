internal import RPC
internal import Skein

/// Clients match both the code and the text.
extension Status {
    static let emptyKey = etcd(.invalidArgument, "key is not provided")
    static let keyNotFound = etcd(.invalidArgument, "key not found")
    static let valueProvided = etcd(.invalidArgument, "value is provided")
    static let leaseProvided = etcd(.invalidArgument, "lease is provided")
    static let tooManyOperations = etcd(.invalidArgument, "too many operations in txn request")
    static let duplicateKey = etcd(.invalidArgument, "duplicate key given in txn request")
    static let tooLarge = etcd(.invalidArgument, "request is too large")
    static let invalidSort = etcd(.invalidArgument, "invalid sort option")
    static let noUser = etcd(.invalidArgument, "user name is empty")
    static let wrongPassword = etcd(
        .invalidArgument, "authentication failed, invalid user ID or password")
    static let leaseNotFound = etcd(.notFound, "requested lease not found")
    static let denied = etcd(.permissionDenied, "permission denied")
    static let noSpace = etcd(.resourceExhausted, "mvcc: database space exceeded")
    static let noAuthentication = etcd(.failedPrecondition, "authentication is not enabled")
    static let badTransferee = etcd(.failedPrecondition, "bad leader transferee")
    static let compacted = etcd(.outOfRange, "mvcc: required revision has been compacted")
    static let noLeader = etcd(.unavailable, "no leader")
    static let timedOut = etcd(.unavailable, "request timed out")
    static let connectionLost = etcd(
        .unavailable, "request timed out, possibly due to connection lost")
    static let invalidToken = etcd(.unauthenticated, "invalid auth token")

    /// For streams. With this code clients log in again and resume them; with `invalidToken` they would give up.
    static let tokenExpired = Status(.unavailable, "skein: the stream's auth token has expired")
    static let unexpectedReply = Status(.internal, "skein: the node's reply has an unexpected form")

    private static func etcd(_ code: Code, _ text: String) -> Status {
        Status(code, "etcdserver: " + text)
    }

    init(reply error: ServerError) {
        switch error.code {
        case "ETCD":
            let words = error.message.split(separator: " ", maxSplits: 2)
            let code = words.count == 3 ? Int(words[1]).flatMap(Code.init) : nil
            self = code.map { Status($0, String(words[2])) } ?? .unexpectedReply
        case "NOPERM": self = .denied
        case "NOAUTH": self = .noUser
        case "WRONGPASS": self = .invalidToken
        case "OOM", "MISCONF": self = .noSpace
        case "CLUSTERDOWN": self = .noLeader
        case "UNCERTAIN": self = .timedOut
        case "ERR" where !error.message.hasPrefix("ERR max number of clients"):
            self.init(.unknown, "skein: " + error.message)
        default: self.init(.unavailable, "skein: " + error.message)
        }
    }
}
