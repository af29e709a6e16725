import ArgumentParser
import Foundation
import JWTKit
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
struct Tokens: Sendable {
    /// Clocks of different machines may differ by this much, in seconds.
    private static let leeway: Double = 5

    /// With this the node lets the gateway log in as any user.
    let nodePassword: String
    private let algorithm, issuer, audience, userClaim: String
    private let keys: WatchedFiles<Task<JWTKeyCollection, any Error>>

    /// Nil if tokens are not configured. Throws if the key cannot be used.
    init?(_ options: TokenOptions, _ logger: Logger) throws {
        guard let algorithm = options.jwtAlgorithm?.uppercased() else { return nil }
        guard let path = options.jwtKeyFile ?? options.jwtJwksFile, !options.jwtIssuer.isEmpty,
            !options.jwtAudience.isEmpty,
            let password = ProcessInfo.processInfo.environment["SKEIN_GATEWAY_TOKEN"],
            !password.isEmpty
        else {
            throw ValidationError(
                "JWT needs a key, an issuer and an audience, and a gateway that its node has started"
            )
        }
        (self.algorithm, nodePassword) = (algorithm, password)
        (issuer, audience, userClaim) = (
            options.jwtIssuer, options.jwtAudience, options.jwtUserClaim
        )
        let isSet = options.jwtKeyFile == nil
        keys = try WatchedFiles([path], logger) {
            let add = try Self.parse(
                String(contentsOfFile: path, encoding: .utf8), isSet: isSet, algorithm)
            return Task { try await add(JWTKeyCollection()) }
        }
    }

    /// Returns a function that adds the keys in `text` to a collection.
    private static func parse(_ text: String, isSet: Bool, _ algorithm: String) throws
        -> @Sendable (JWTKeyCollection) async throws -> JWTKeyCollection
    {
        if isSet {
            let set = try JSONDecoder().decode(JWKS.self, from: Data(text.utf8))
            return { try await $0.add(jwks: set) }
        }
        let digest: DigestAlgorithm =
            algorithm.hasSuffix("384") ? .sha384 : algorithm.hasSuffix("512") ? .sha512 : .sha256
        switch algorithm {
        case "HS256", "HS384", "HS512":
            let secret = text.trimmingCharacters(in: .newlines)
            // Anybody who has one token can guess offline. And a public key is no secret.
            guard secret.utf8.count >= 32, !secret.contains("-----BEGIN") else {
                throw ValidationError("\(algorithm) needs a random secret of at least 32 bytes")
            }
            return { await $0.add(hmac: HMACKey(from: secret), digestAlgorithm: digest) }
        case "RS256", "RS384", "RS512":
            let key = try Insecure.RSA.PublicKey(pem: text)
            return { await $0.add(rsa: key, digestAlgorithm: digest) }
        case "PS256":
            let key = try Insecure.RSA.PublicKey(pem: text)
            return { await $0.add(pss: key, digestAlgorithm: digest) }
        case "ES256":
            let key = try ES256PublicKey(pem: text)
            return { await $0.add(ecdsa: key) }
        case "ES384":
            let key = try ES384PublicKey(pem: text)
            return { await $0.add(ecdsa: key) }
        case "ES512":
            let key = try ES512PublicKey(pem: text)
            return { await $0.add(ecdsa: key) }
        case "EDDSA":
            let key = try EdDSA.PublicKey(pem: text)
            return { await $0.add(eddsa: key) }
        default: throw ValidationError("\(algorithm) is no algorithm for JWT")
        }
    }

    /// The claims of a token. Those of other types than these are left out.
    private struct Claims: JWTPayload {
        var texts: [String: [String]] = [:]
        var numbers: [String: Double] = [:]

        private struct Name: CodingKey {
            let stringValue: String
            var intValue: Int? { nil }
            init(stringValue: String) { self.stringValue = stringValue }
            init?(intValue: Int) { nil }
        }

        init(from decoder: any Decoder) throws {
            let claims = try decoder.container(keyedBy: Name.self)
            for name in claims.allKeys {
                texts[name.stringValue] =
                    (try? [claims.decode(String.self, forKey: name)])
                    ?? (try? claims.decode([String].self, forKey: name))
                numbers[name.stringValue] = try? claims.decode(Double.self, forKey: name)
            }
        }

        func encode(to encoder: any Encoder) {}
        func verify(using algorithm: some JWTAlgorithm) {}
    }

    /// Whether a bearer token has the form of a JWT, and so is no password.
    static func isToken(_ text: String) -> Bool {
        text.hasPrefix("ey") && text.utf8.count { $0 == UInt8(ascii: ".") } == 2
    }

    /// The ACL user that a valid token names. Throws 401 for any other.
    func user(of token: String) async throws -> String {
        func refusal(_ reason: String) -> Failure {
            var failure = Failure(.unauthorized, "the token is refused: \(reason)")
            failure.headers[.wwwAuthenticate] = "Bearer error=\"invalid_token\""
            return failure
        }
        guard let header = try? DefaultJWTParser().parse(Array(token.utf8), as: Claims.self).header
        else {
            throw refusal("it cannot be read")
        }
        guard header.alg?.uppercased() == algorithm else {
            throw refusal("its algorithm is not \(algorithm)")
        }
        guard let claims = try? await keys.value.value.verify(token, as: Claims.self) else {
            throw refusal("its signature is wrong")
        }
        let now = Date().timeIntervalSince1970
        guard let expiry = claims.numbers["exp"], now < expiry + Self.leeway else {
            throw refusal("it has expired, or has no expiry")
        }
        guard claims.numbers["nbf"] ?? 0 <= now + Self.leeway else {
            throw refusal("it is not valid yet")
        }
        guard claims.texts["iss"] == [issuer] else { throw refusal("it is from another issuer") }
        guard claims.texts["aud"]?.contains(audience) == true else {
            throw refusal("it is for another audience")
        }
        guard let names = claims.texts[userClaim], names.count == 1 else {
            throw refusal("its claim \(userClaim) names no user")
        }
        return names[0]
    }
}
