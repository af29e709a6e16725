internal import Access
internal import AccessControl
internal import Bytes
internal import NodeCore
internal import Store

/// The filters of CLIENT LIST and CLIENT KILL, as in Valkey 9. What Redis 7.4 also has keeps Redis's errors.
struct ClientFilter {
    enum Purpose { case listing, killing }

    /// Redis's client types. `node` matches nothing, because peers do not connect as clients.
    private enum ClientType {
        case normal, subscribed, replica, node

        init?(_ name: String) {
            switch name {
            case "normal": self = .normal
            case "pubsub": self = .subscribed
            case "replica", "slave": self = .replica
            case "master", "primary": self = .node
            default: return nil
            }
        }

        func includes(_ session: borrowing Session) -> Bool {
            switch self {
            case .normal: session.subscriptions == nil && !session.migration.isReplica
            case .subscribed: session.subscriptions != nil
            case .replica: session.migration.isReplica
            case .node: false
            }
        }
    }

    private enum Condition {
        case ids(Set<Int64>)
        case type(ClientType)
        case user([UInt8]), name([UInt8]), libraryName([UInt8]), libraryVersion([UInt8])
        case address([UInt8]), localAddress([UInt8]), ip([UInt8])
        /// At least so many seconds.
        case age(Int64), idle(Int64)
        case database(Int)
        /// All of these letters.
        case flags(Set<UInt8>), capabilities(Set<UInt8>)
    }

    private struct Refusal: Error {
        var text = "syntax error"
    }

    private let purpose: Purpose
    private(set) var skipsCaller: Bool
    /// By option. Of a repeated option the last counts, which also bounds the work for each connection.
    private var conditions: [String: Condition] = [:]
    /// NOT-ID adds up instead, so that no connection is closed that the caller has exempted.
    private var exemptIDs: Set<Int64> = []

    init(for purpose: Purpose) {
        self.purpose = purpose
        skipsCaller = purpose == .killing
    }

    /// Reads the options. Returns the error, if any.
    mutating func parse(_ request: NodeRequest, _ users: UserTable) -> String? {
        var at = 2
        do throws(Refusal) {
            while at < request.count {
                guard at + 1 < request.count else { throw Refusal() }
                let option = request.word(at)
                var values = 1
                switch option {
                case "id", "not-id":
                    let ids = try ids(request, from: at + 1)
                    if option == "id" {
                        conditions[option] = .ids(Set(ids))
                    } else {
                        exemptIDs.formUnion(ids)
                    }
                    values = ids.count
                case "skipme" where ["yes", "no"].contains(request.word(at + 1)):
                    skipsCaller = request.word(at + 1) == "yes"
                default: conditions[option] = try Self.condition(option, request, at + 1, users)
                }
                at += 1 + values
            }
        } catch { return "ERR " + error.text }
        return nil
    }

    /// The numbers up to the next option: at least one.
    private func ids(_ request: NodeRequest, from start: Int) throws(Refusal) -> [Int64] {
        var ids: [Int64] = []
        while start + ids.count < request.count, let id = request.integer(start + ids.count) {
            ids.append(id)
        }
        if purpose == .listing, request.word(start - 1) == "id" {
            guard !ids.isEmpty, start + ids.count + 1 != request.count else {
                throw Refusal(text: "Invalid client ID")
            }
        } else if ids.min() ?? 0 <= 0 {
            throw Refusal(text: "client-id should be greater than 0")
        }
        return ids
    }

    private static func condition(
        _ option: String, _ request: NodeRequest, _ at: Int, _ users: UserTable
    ) throws(Refusal) -> Condition {
        let value = request.arguments[at]
        let isNegated = option.hasPrefix("not-")
        let name = String(option.dropFirst(isNegated ? 4 : 0))
        func number(_ label: String) throws(Refusal) -> Int64 {
            if let number = request.integer(at) { return number }
            throw Refusal(text: "\(label) is not an integer or out of range")
        }
        func letters(of known: String) throws(Refusal) -> Set<UInt8> {
            if value.count <= 256, Set(value).isSubset(of: known.utf8) { return Set(value) }
            let filter = isNegated ? option.uppercased() : "provided"
            throw Refusal(
                text: "Unknown \(name) found in the \(filter) filter: \(request.shown(at))")
        }
        switch name {
        case "name": return .name(value)
        case "lib-name": return .libraryName(value)
        case "lib-ver": return .libraryVersion(value)
        case "addr": return .address(value)
        case "laddr": return .localAddress(value)
        case "ip": return .ip(value)
        case "flags": return .flags(try letters(of: "bcdeirtuxABEIMNOPRSTU"))
        case "capa": return .capabilities(try letters(of: "r"))
        case "user":
            if let user = users[value] { return .user(user.name) }
            throw Refusal(text: "No such user '\(request.shown(at))'")
        case "type":
            if let type = ClientType(request.word(at)) { return .type(type) }
            throw Refusal(text: "Unknown client type '\(request.shown(at))'")
        case "db":
            let database = Int(try number(option.uppercased()))
            if 0..<Keyspace.databaseCount ~= database { return .database(database) }
            throw Refusal(
                text:
                    "\(option.uppercased()) number should be between 0 and \(Keyspace.databaseCount - 1)"
            )
        case "maxage" where !isNegated, "idle" where !isNegated:
            let seconds = try number(name)
            guard seconds > 0 else { throw Refusal(text: "\(name) should be greater than 0") }
            return name == "idle" ? .idle(seconds) : .age(seconds)
        default: throw Refusal()
        }
    }

    /// - Parameter flags: the session's letters in CLIENT LIST.
    func includes(_ session: borrowing Session, flags: String, now: Instant) -> Bool {
        let info = session.info
        for (option, condition) in conditions {
            let isMet =
                switch condition {
                case .ids(let ids): ids.contains(info.id)
                case .type(let type): type.includes(session)
                case .user(let name): session.login.name == name
                case .name(let name): Self.isSet(info.name, to: name)
                case .libraryName(let name): Self.isSet(info.libraryName, to: name)
                case .libraryVersion(let version): Self.isSet(info.libraryVersion, to: version)
                case .address(let address): Self.isSet(info.address, to: address)
                case .localAddress(let address): Self.isSet(info.localAddress, to: address)
                case .ip(let ip): Self.isSet(Self.host(of: info.address), to: ip)
                case .age(let seconds): (now - info.openedAt).milliseconds / 1000 >= seconds
                case .idle(let seconds): (now - info.lastActive).milliseconds / 1000 >= seconds
                case .database(let database): session.database == database
                case .flags(let letters): letters.isSubset(of: flags.utf8)
                case .capabilities(let letters): letters.isEmpty || info.acceptsRedirects
                }
            if isMet == option.hasPrefix("not-") { return false }
        }
        return !exemptIDs.contains(info.id)
    }

    private static func isSet(_ field: String, to value: [UInt8]) -> Bool {
        !field.isEmpty && field.utf8.elementsEqual(value)
    }

    /// An address without its port, and without the brackets of IPv6.
    private static func host(of address: String) -> String {
        address[..<(address.lastIndex(of: ":") ?? address.endIndex)].filter {
            $0 != "[" && $0 != "]"
        }
    }
}
