/// How a program reaches the nodes of a cluster, with one user's login. `skein` connects to each node, and the gateway has
/// its own node ask the others.
public protocol ClusterLink: Sendable {
    /// Sends a command to the member that the program was given.
    ///
    /// - Throws: `AdminError`, also for an error reply.
    func call(_ words: [String]) async throws -> NodeReply

    /// Has several members execute a command about themselves, at the same time. Returns their outcomes in the same order,
    /// within a few seconds even if some are down.
    ///
    /// - Throws: `AdminError` if none can be asked.
    func ask(_ members: [NodeStatus.Member], _ words: [String]) async throws -> [Result<
        NodeReply, AdminError
    >]
}

/// Why a request of an operator has failed.
public struct AdminError: Error, CustomStringConvertible {
    public enum Kind: Sendable {
        /// The request is malformed, or names a node or group that does not exist.
        case invalid, notFound
        /// The cluster refuses it in its present state.
        case refused
        case unauthenticated, forbidden
        /// A node or a majority cannot be reached. Another attempt may succeed.
        case unavailable
    }

    public let kind: Kind
    /// One line for the operator.
    public let description: String

    public init(_ kind: Kind, _ description: String) {
        self.kind = kind
        self.description = description
    }

    /// Interprets an error reply.
    public init(reply: String) {
        let kind: Kind =
            switch reply.prefix(while: { $0 != " " }) {
            case "NOAUTH", "WRONGPASS", "AUTH": .unauthenticated
            case "NOPERM": reply.hasPrefix("NOPERM This node cannot") ? .unavailable : .forbidden
            case "CLUSTERDOWN", "TRYAGAIN", "LOADING", "UNCERTAIN", "NODEDOWN": .unavailable
            default: .refused
            }
        self.init(kind, reply.hasPrefix("ERR ") ? String(reply.dropFirst(4)) : reply)
    }

    static let noSkein = AdminError(.refused, "the server there is not a Skein node")
}

/// A reply other than an error. A map is a list of names, each followed by its value, as in RESP2.
public enum NodeReply: Sendable {
    case text(String)
    case bytes([UInt8])
    case integer(Int)
    case null
    case list([NodeReply])

    /// Invalid UTF-8 is repaired. Empty for null and lists.
    public var string: String {
        switch self {
        case .text(let text): text
        case .bytes(let bytes): String(decoding: bytes, as: UTF8.self)
        case .integer(let number): "\(number)"
        case .null, .list: ""
        }
    }

    public var bytes: [UInt8]? { if case .bytes(let bytes) = self { bytes } else { nil } }
    public var integer: Int {
        if case .integer(let number) = self { number } else { Int(string) ?? 0 }
    }
    public var elements: [NodeReply] { if case .list(let parts) = self { parts } else { [] } }

    /// The names and values of a map.
    public var pairs: [(name: String, value: NodeReply)] {
        let parts = elements
        return stride(from: 1, to: parts.count, by: 2).map { (parts[$0 - 1].string, parts[$0]) }
    }
}

/// A map in a reply, with its values as text.
public struct ReplyFields: Sendable {
    public let fields: [String: String]

    public init(_ reply: NodeReply) {
        fields = Dictionary(reply.pairs.map { ($0.name, $0.value.string) }) { $1 }
    }

    /// Empty if the reply does not have it.
    public subscript(_ name: String) -> String { fields[name] ?? "" }
    public func integer(_ name: String) -> Int { Int(self[name]) ?? 0 }
    /// A list with commas.
    public func integers(_ name: String) -> [Int] {
        self[name].split(separator: ",").compactMap { Int($0) }
    }
}
