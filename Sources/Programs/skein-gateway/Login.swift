import Foundation

/// A user, and what proves that the caller is that user. Names and passwords are bytes: as strings, two different ones could be
/// equal.
struct Login: Hashable, Sendable {
    enum Proof: Hashable {
        case nothing
        case password([UInt8])
        /// The gateway has verified these itself.
        case token, certificate
    }

    static let defaultUser = Array("default".utf8)
    static let anonymous = Login(user: defaultUser, proof: .nothing)
    /// Of a name or a password. A node closes a connection that sends much more before it authenticates.
    static let bytesMax = 4096

    let user: [UInt8]
    let proof: Proof

    var hasPassword: Bool { if case .password = proof { true } else { false } }
}

extension Login {
    /// An empty name stands for the default user.
    init(user: some Collection<UInt8>, password: some Collection<UInt8>) {
        self.init(
            user: user.isEmpty ? Self.defaultUser : Array(user), proof: .password(Array(password)))
    }
}

/// The value of an `Authorization` header.
enum Authorization {
    case basic(Login)
    case bearer([UInt8])

    init?(_ header: String) {
        let words = Array(header.utf8).split(separator: UInt8(ascii: " "), maxSplits: 1)
        guard words.count == 2 else { return nil }
        switch String(decoding: words[0], as: UTF8.self).lowercased() {
        case "bearer": self = .bearer(Array(words[1]))
        case "basic":
            guard let bytes = Data(base64Encoded: Data(words[1])).map({ Array($0) }),
                let colon = bytes.firstIndex(of: UInt8(ascii: ":"))
            else { return nil }
            self = .basic(Login(user: bytes[..<colon], password: bytes[(colon + 1)...]))
        default: return nil
        }
    }
}
