/// A member in `initial-cluster`, written `name=host:port`.
public struct InitialMember: Sendable, Equatable {
    public var name: String
    /// An address or a host name, IPv6 without its brackets.
    public var host: String
    /// The port on which it listens for peers.
    public var port: Int

    public init(name: String, host: String, port: Int) {
        self.name = name
        self.host = host
        self.port = port
    }
}

extension InitialMember {
    /// The member in the format of the configuration file.
    public var text: String {
        host.utf8.contains(UInt8(ascii: ":"))
            ? "\(name)=[\(host)]:\(port)" : "\(name)=\(host):\(port)"
    }

    /// Parses members separated by commas, blanks or both.
    public static func parse(_ words: [String]) throws(ValueError) -> [InitialMember] {
        var members: [InitialMember] = []
        for word in words {
            for part in word.split(separator: ",") {
                let member = try InitialMember(parsing: part)
                for other in members {
                    if other.name == member.name {
                        throw ValueError("node '\(member.name)' is listed twice")
                    }
                    if other.host == member.host, other.port == member.port {
                        throw ValueError(
                            "nodes '\(other.name)' and '\(member.name)' have the same address")
                    }
                }
                members.append(member)
            }
        }
        if members.count > Configuration.membersMax {
            throw ValueError("at most \(Configuration.membersMax) nodes can found a cluster")
        }
        return members
    }

    private init(parsing part: Substring) throws(ValueError) {
        func wrong(_ what: String) -> ValueError {
            ValueError("'\(part)' is not name=host:peerport: \(what)")
        }
        guard let equals = part.firstIndex(of: "=") else { throw wrong("there is no '='") }
        let name = part[..<equals]
        let address = part[part.index(after: equals)...]
        let endpoint: Endpoint
        do throws(ValueError) { endpoint = try Endpoint(parsing: address) } catch {
            throw wrong(error.reason)
        }
        try Self.checkName(name)
        self.init(name: String(name), host: endpoint.host, port: endpoint.port)
    }

    /// Names appear in file names, log lines and lists, so they may only contain letters, digits,
    /// `-`, `_` and `.`.
    public static func checkName(_ name: some StringProtocol) throws(ValueError) {
        let isPlain = name.utf8.allSatisfy {
            $0 &- 0x30 < 10 || $0 | 0x20 &- 0x61 < 26 || $0 == 0x2D || $0 == 0x5F || $0 == 0x2E
        }
        guard isPlain, !name.isEmpty, name.utf8.count <= 63 else {
            throw ValueError("a node's name is 1 to 63 letters, digits, '-', '_' and '.'")
        }
    }
}
