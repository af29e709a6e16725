import ArgumentParser
import Foundation
import GatewayCore
import JSONCoding
import Logging

/// The options for JSON Web Tokens.
struct TokenOptions: ParsableArguments {
    @Option(
        help:
            "Accept bearer tokens that are signed with this algorithm, and no other: HS256, RS256, ES256, EdDSA ..."
    )
    var jwtAlgorithm: String?

    @Option(help: "The public key as PEM, or the secret for HS256 and its relatives.")
    var jwtKeyFile: String?

    @Option(help: "A JSON Web Key Set, instead of --jwt-key-file.")
    var jwtJwksFile: String?

    @Option(help: "The `iss` that a token must have.")
    var jwtIssuer = ""

    @Option(help: "What its `aud` must include.")
    var jwtAudience = ""

    @Option(help: "The claim that names the ACL user.")
    var jwtUserClaim = "sub"
}

/// Verifies JSON Web Tokens, following RFC 8725: one fixed algorithm, and issuer, audience and expiry are all required.
///
/// Rejected: JWTKit. Its parser can crash the process, and it adds a second copy of BoringSSL to the build.
struct Tokens: Sendable {
    /// A token whose signature and claims were accepted.
    struct Verified {
        let user: [UInt8]
        fileprivate let text: [UInt8]
        /// In seconds since 1970.
        fileprivate let expiry: Double
        fileprivate let keys: TokenKeys
    }

    /// The issuer's clock may be ahead by this much, in seconds.
    private static let leeway: Double = 5
    private static let bytesMax = 16 << 10
    /// Of the header, which is parsed before the signature is verified.
    private static let headerBytesMax = 8 << 10

    private let algorithm, issuer, audience, userClaim: String
    private let keys: WatchedFiles<TokenKeys>

    /// Nil if tokens are not configured. Throws if the key cannot be used.
    init?(_ options: TokenOptions, _ logger: Logger) throws {
        guard let algorithm = options.jwtAlgorithm?.uppercased() else { return nil }
        guard let path = options.jwtKeyFile ?? options.jwtJwksFile, !options.jwtIssuer.isEmpty,
            !options.jwtAudience.isEmpty
        else { throw ValidationError("JWT needs a key, an issuer and an audience") }
        self.algorithm = algorithm == "EDDSA" ? "EdDSA" : algorithm
        issuer = options.jwtIssuer
        audience = options.jwtAudience
        userClaim = options.jwtUserClaim
        let isSet = options.jwtKeyFile == nil
        keys = try WatchedFiles([path], logger) { [algorithm = self.algorithm] in
            let keys = try TokenKeys(
                String(contentsOfFile: path, encoding: .utf8), isSet: isSet, algorithm: algorithm)
            // Not an error, which would keep the previous keys although they were revoked.
            if keys.isEmpty {
                logger.warning(
                    "jwt-no-usable-key", metadata: ["file": "\(path)", "algorithm": "\(algorithm)"])
            }
            return keys
        }
    }

    /// Whether a bearer token has the form of a JWT, and so is not a password.
    static func isToken(_ text: [UInt8]) -> Bool {
        text.starts(with: "ey".utf8) && text.count { $0 == UInt8(ascii: ".") } == 2
    }

    /// Throws 401 unless the token is valid.
    func verify(_ token: [UInt8]) throws -> Verified {
        let keys = keys.value
        let claims = try signedClaims(in: token, keys)
        let now = Date().timeIntervalSince1970
        guard case .number(let expiry) = claims["exp"], now < expiry else { throw Self.expired }
        switch claims["nbf"] {
        case .null: break
        case .number(let start) where start <= now + Self.leeway: break
        default: throw Self.refusal("it is not valid yet")
        }
        guard Self.texts(claims["iss"]) == [Array(issuer.utf8)] else {
            throw Self.refusal("it is from another issuer")
        }
        guard Self.texts(claims["aud"]).contains(Array(audience.utf8)) else {
            throw Self.refusal("it is for another audience")
        }
        guard case let names = Self.texts(claims[userClaim]), names.count == 1, let user = names[0]
        else { throw Self.refusal("its claim \(userClaim) names no user") }
        return Verified(user: user, text: token, expiry: expiry, keys: keys)
    }

    /// Throws 401 if the token has expired, or its key has been removed.
    func recheck(_ token: Verified) throws {
        guard Date().timeIntervalSince1970 < token.expiry else { throw Self.expired }
        if keys.value !== token.keys { _ = try verify(token.text) }
    }

    private func signedClaims(in token: [UInt8], _ keys: TokenKeys) throws -> JSON {
        guard token.count <= Self.bytesMax else { throw Self.refusal("it is too long") }
        let parts = token.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
        guard parts.count == 3, parts[0].count <= Self.headerBytesMax,
            let header = Self.decode(parts[0]).flatMap(JSONReader.object),
            let signature = Self.decode(parts[2])
        else { throw Self.refusal("it cannot be read") }
        guard case .string(algorithm) = header["alg"] else {
            throw Self.refusal("its algorithm is not \(algorithm)")
        }
        guard case .null = header["crit"] else { throw Self.refusal("it demands an extension") }
        guard
            keys.verify(
                signature, of: Array(token[..<parts[1].endIndex]), keyID: header["kid"].plain)
        else { throw Self.refusal("its signature is wrong") }
        guard let claims = Self.decode(parts[1]).flatMap(JSONReader.object) else {
            throw Self.refusal("its claims cannot be read")
        }
        return claims
    }

    /// Decodes base64url.
    static func decode(_ text: some Collection<UInt8>) -> [UInt8]? {
        let standard = text.map {
            $0 == UInt8(ascii: "-")
                ? UInt8(ascii: "+") : $0 == UInt8(ascii: "_") ? UInt8(ascii: "/") : $0
        }
        let padding = [UInt8](repeating: UInt8(ascii: "="), count: -text.count & 3)
        return Data(base64Encoded: Data(standard + padding)).map { Array($0) }
    }

    /// The bytes of a string, or of each element of an array; nil for anything that is not a string.
    private static func texts(_ claim: JSON) -> [[UInt8]?] {
        (claim.elements.isEmpty ? [claim] : claim.elements).map {
            if case .string(let text) = $0 { Array(text.utf8) } else { nil }
        }
    }

    private static let expired = refusal("it has expired, or has no expiry")

    private static func refusal(_ reason: String) -> Failure {
        var failure = Failure(.unauthorized, "the token is refused: \(reason)")
        failure.headers[.wwwAuthenticate] = "Bearer error=\"invalid_token\""
        return failure
    }
}
