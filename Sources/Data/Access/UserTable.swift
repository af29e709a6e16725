internal import Bytes
internal import Commands
internal import Cryptography

/// All ACL users. A value: a change makes a new table, which reaches the nodes through the cluster's settings.
public struct UserTable: Sendable {
    /// Sorted by name. The default user is always among them.
    public private(set) var all: [User] = []
    /// By `User.number`.
    private var numbered: [UInt64: User] = [:]

    /// Only the default user, who may do everything without a password.
    public init() {
        guard
            (try? set(
                User.defaultName, ["on", "nopass", "~*", "&*", "+@all"].map { Array($0.utf8) }))
                != nil
        else {
            invariantFailed("the default user's rules are refused")
        }
    }

    /// Shared, so that making a replica parses no rules.
    public static let initial = UserTable()

    /// The users of `user` lines or an ACL file.
    ///
    /// - Parameters:
    ///   - lines: for each user, the name and the rules.
    ///   - password: the default user's, unless a line defines that user; empty for none.
    public init(lines: [[Word]], password: String, hasAllChannels: Bool) throws(AccessError) {
        self.init()
        setDefaultPassword(password)
        var seen: Set<Word> = []
        for line in lines {
            guard let name = line.first else { throw AccessError("a user has no name") }
            guard seen.insert(name).inserted else {
                throw AccessError("Duplicate user '\(name.span.text)' found")
            }
            _ = remove(name)
            do {
                try set(
                    name, Array(line.dropFirst()), hasAllChannels: hasAllChannels, isFromFile: true)
            } catch {
                throw AccessError("user \(name.span.text): \(error)")
            }
        }
    }

    /// The lines of an ACL file, as `init(lines:)` takes them.
    public static func lines(ofFile text: [UInt8]) throws(AccessError) -> [[Word]] {
        guard !text.contains(0) else {
            throw AccessError("this is UTF-16, or no text at all: save the file as UTF-8")
        }
        let mark = "\u{FEFF}".utf8
        var lines: [[Word]] = []
        for (number, line) in text.dropFirst(text.starts(with: mark) ? mark.count : 0)
            .split(separator: 0x0A, omittingEmptySubsequences: false).enumerated()
        {
            // Otherwise a file with such line ends could be a single comment, and let everybody in.
            guard line.split(separator: 0x0D).count(where: { $0.contains { $0 > 0x20 } }) < 2 else {
                throw AccessError(
                    "lines must end with LF or CR LF, not with CR alone: convert the file")
            }
            let words = line.split { $0 == 0x20 || $0 == 0x09 || $0 == 0x0D }.map(Array.init)
            guard let first = words.first, first[0] != UInt8(ascii: "#") else { continue }
            guard !first.elementsEqual("role".utf8) else {
                throw AccessError("line \(number + 1): \(AccessError.noRoles)")
            }
            guard first.elementsEqual("user".utf8), words.count > 1 else {
                throw AccessError(
                    "line \(number + 1) should start with user keyword followed by the username")
            }
            lines.append(Array(words.dropFirst()))
        }
        return lines
    }

    /// The lines of ACL LIST and of an ACL file.
    public var listing: [Word] { lines.map { ([Array("user".utf8)] + $0).line } }

    /// For each user, the name and the rules.
    public var lines: [[Word]] { all.map { [$0.name] + $0.rules.words } }

    // MARK: Lookup

    public subscript(name: Word) -> User? {
        let at = position(of: name)
        return at < all.count && all[at].name == name ? all[at] : nil
    }

    /// The user with this `User.number`; one who may do nothing if there is none.
    public func user(numbered number: UInt64) -> User {
        numbered[number] ?? User(builtIn: "no user", commands: [])
    }

    /// The default user, if a client is that user without logging in.
    public var anonymous: User? {
        self[User.defaultName].flatMap { $0.rules.isEnabled && $0.rules.needsNoPassword ? $0 : nil }
    }

    private func position(of name: Word) -> Int {
        all.partitionPoint { !$0.name.lexicographicallyPrecedes(name) }
    }

    // MARK: Changes

    /// ACL SETUSER: applies all rules or none, and creates the user if necessary.
    ///
    /// - Parameter isFromFile: the error goes to a log, so it must not quote what may be a password.
    public mutating func set(
        _ name: Word, _ words: [Word], hasAllChannels: Bool = false, isFromFile: Bool = false
    )
        throws(AccessError)
    {
        guard name.isOneWord, !name.isEmpty else {
            throw AccessError("Usernames can't contain spaces or null characters")
        }
        var rules = self[name]?.rules ?? User.Rules(hasAllChannels: hasAllChannels)
        for (at, rule) in try Self.joiningSelectors(words).enumerated() {
            let rule = isFromFile ? Self.withoutAllDatabases(rule) : rule
            do { try rules.apply(rule, hasAllChannels: hasAllChannels) } catch {
                let error = isFromFile ? error.advising(onRuleInFile: rule) : error
                let mayBeSecret =
                    !"+-~%&(".utf8.contains(rule[0]) || rule.contains(UInt8(ascii: ">"))
                if isFromFile, mayBeSecret {
                    throw AccessError("Error in rule \(at + 1): \(error)")
                }
                throw AccessError(
                    "Error in ACL SETUSER modifier '\(String(decoding: rule.prefix { $0 != 0 }, as: UTF8.self))': \(error)"
                )
            }
        }
        insert(User(name, rules))
    }

    /// Valkey may save `alldbs` for a user or a selector. Here every user has all databases.
    private static func withoutAllDatabases(_ rule: Word) -> Word {
        let all = Array("alldbs".utf8)
        guard rule.first == UInt8(ascii: "(") else { return rule == all ? [] : rule }
        let inner: [Word] = rule.dropFirst().dropLast().split(separator: 0x20).map(Array.init)
        return [UInt8(ascii: "(")] + inner.filter { $0 != all }.line + [UInt8(ascii: ")")]
    }

    private mutating func insert(_ user: User) {
        _ = remove(user.name)
        all.insert(user, at: position(of: user.name))
        numbered[user.number] = user
    }

    /// The first cluster version whose nodes all accept a digest as `requirepass`.
    public static let hashedPasswordsSince: UInt32 = 7
    private static let digestPrefix = "sha256:"

    /// `requirepass` as `sha256:` and 64 hexadecimal digits. A value that is empty, or has that form, stays as it is.
    public static func hashed(password: String) -> String {
        let digits = password.utf8.dropFirst(digestPrefix.utf8.count)
        let isDigest =
            password.utf8.starts(with: digestPrefix.utf8) && digits.count == 2 * Digest.byteCount
            && digits.allSatisfy("0123456789abcdef".utf8.contains)
        return password.isEmpty || isDigest
            ? password : digestPrefix + Digest.sha256(Array(password.utf8)).hexadecimal
    }

    /// `requirepass`, or its digest; empty for none.
    public mutating func setDefaultPassword(_ password: String) {
        let digest = Self.hashed(password: password).dropFirst(Self.digestPrefix.count)
        let rules = ["resetpass", password.isEmpty ? "nopass" : "#\(digest)"]
        guard (try? set(User.defaultName, rules.map { Array($0.utf8) })) != nil else {
            invariantFailed("a password is refused")
        }
    }

    /// Returns whether the user existed. The caller must not remove the default user.
    public mutating func remove(_ name: Word) -> Bool {
        guard self[name] != nil else { return false }
        numbered[all.remove(at: position(of: name)).number] = nil
        return true
    }

    /// Makes one rule of the words from `(` to `)`.
    private static func joiningSelectors(_ words: [Word]) throws(AccessError) -> [Word] {
        var (rules, open) = ([Word](), [Word]())
        for word in words {
            guard !open.isEmpty || word.first == UInt8(ascii: "(") else {
                rules.append(word)
                continue
            }
            open.append(word)
            guard word.last == UInt8(ascii: ")") else { continue }
            rules.append(open.line)
            open = []
        }
        guard open.isEmpty else {
            throw AccessError(
                "Unmatched parenthesis in acl selector starting at '\(String(decoding: open[0], as: UTF8.self))'."
            )
        }
        return rules
    }

    // MARK: In the cluster's settings

    /// Why a cluster at this version must not store these users; nil if it may. A node exits at a rule that it does not know.
    ///
    /// - Parameter table: evaluated only if some command is newer than `version`, because decoding many users is slow.
    public static func refusal(
        of table: @autoclosure () -> UserTable?, atClusterVersion version: UInt32
    ) -> String? {
        guard CommandTable.all.contains(where: { $0.since > version }) else { return nil }
        for user in table()?.all ?? [] {
            for selector in user.rules.selectors {
                guard let spec = selector.command(newerThan: version) else { continue }
                return
                    "the rules of user \(String(decoding: user.name, as: UTF8.self)) name \(spec.name), which needs cluster version \(spec.since)"
            }
        }
        return nil
    }

    /// A line for each user: the name and the rules, separated by tabs. No name or rule holds either separator.
    public var encoded: [UInt8] {
        var bytes: [UInt8] = []
        for user in all {
            if !bytes.isEmpty { bytes.append(0x0A) }
            bytes += user.encoded
        }
        return bytes
    }

    /// Throws for a rule that this program does not know.
    ///
    /// - Parameter earlier: its users are taken over if they are unchanged, which saves parsing their rules.
    public init(decoding bytes: [UInt8], reusing earlier: UserTable = .initial) throws(AccessError)
    {
        var (unchanged, changed) = ([User](), [[Word]]())
        for line in bytes.split(separator: 0x0A) {
            if let user = earlier[Array(line.prefix { $0 != 0x09 })], user.encoded[...] == line {
                unchanged.append(user)
            } else {
                changed.append(line.split(separator: 0x09).map(Array.init))
            }
        }
        try self.init(lines: changed, password: "", hasAllChannels: false)
        for user in unchanged { insert(user) }
    }
}
