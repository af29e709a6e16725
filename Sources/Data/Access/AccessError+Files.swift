internal import Bytes

extension AccessError {
    static let noRoles = AccessError(
        "Skein has no roles. Copy the role's rules to each of its users, and delete the role")

    /// This error, with what to do about it in an ACL file or a `user` line. It quotes nothing, since a rule may be a password.
    func advising(onRuleInFile rule: Word) -> AccessError {
        let text = rule.span.text.asciiLowercased()
        let words = text.split { "( )".contains($0) }
        let isDigest = rule.count > 32 && text.hasPrefix("#")
        if !isDigest, ["#", ";", "//"].contains(where: text.hasPrefix) {
            return AccessError(
                "a comment needs a line of its own, and a password hash has 64 hexadecimal digits")
        }
        if text.hasPrefix("role=") { return .noRoles }
        if words.contains(where: { $0.hasPrefix("db=") || $0 == "resetdbs" }) {
            return AccessError(
                "Skein cannot restrict a user to some databases. Use key patterns instead")
        }
        guard self == .unknownName else { return self }
        return AccessError("\(self). Correct its spelling, or delete the rule if Skein lacks it")
    }
}
