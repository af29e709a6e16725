import ArgumentParser
import COpenSSL
import Foundation
import JSONCoding

/// The keys that verify the signatures of tokens, all for one algorithm of RFC 7518 or RFC 8037. OpenSSL does the cryptography.
///
/// Immutable after `init`, and OpenSSL allows concurrent reads of a key.
final class TokenKeys: @unchecked Sendable {
    private enum Family {
        case hmac, rsa, pss, eddsa
        case ecdsa(curve: String, bits: Int32)
    }

    private static let rsaBitsMin: Int32 = 2048

    private let algorithm: String
    private let family: Family
    private let digest: OpaquePointer?
    private var secret: [UInt8] = []
    /// Each is an `EVP_PKEY`.
    private var keys: [(id: String, key: OpaquePointer)] = []

    /// - Parameters:
    ///   - text: a JSON Web Key Set if `isSet`; otherwise a public key as PEM, or the secret for HMAC. Keys of a set that are
    ///     meant for other algorithms are ignored.
    ///   - algorithm: as in a token's header, such as `RS256`.
    /// - Throws: `ValidationError` if the text or the algorithm cannot be used.
    init(_ text: String, isSet: Bool, algorithm: String) throws {
        self.algorithm = algorithm
        switch algorithm {
        case "HS256", "HS384", "HS512": family = .hmac
        case "RS256", "RS384", "RS512": family = .rsa
        case "PS256", "PS384", "PS512": family = .pss
        case "ES256": family = .ecdsa(curve: "P-256", bits: 256)
        case "ES384": family = .ecdsa(curve: "P-384", bits: 384)
        case "ES512": family = .ecdsa(curve: "P-521", bits: 521)
        case "EdDSA": family = .eddsa
        default: throw ValidationError("\(algorithm) is not a JWT algorithm")
        }
        digest = algorithm == "EdDSA" ? nil : EVP_get_digestbyname("SHA\(algorithm.suffix(3))")
        defer { ERR_clear_error() }
        if case .hmac = family {
            secret = Array(text.trimmingCharacters(in: .newlines).utf8)
            // Anybody who has one token can guess offline. And a public key is not a secret.
            guard secret.count >= 32, !text.contains("-----BEGIN"), !isSet else {
                throw ValidationError("\(algorithm) needs a random secret of at least 32 bytes")
            }
        } else if isSet {
            guard case .array(let members) = JSONReader.object(in: Array(text.utf8))?["keys"] else {
                throw ValidationError("the file is not a JSON Web Key Set")
            }
            for member in members
            where ["", algorithm].contains(member["alg"].plain) && member["use"].plain != "enc" {
                add(key(from: member), id: member["kid"].plain)
            }
        } else {
            add(text.withCString { skein_public_key_from_pem($0) }, id: "")
            if keys.isEmpty { throw ValidationError("the file has no public key for \(algorithm)") }
        }
    }

    /// Whether no token can be valid.
    var isEmpty: Bool { keys.isEmpty && secret.isEmpty }

    deinit { for each in keys { EVP_PKEY_free(each.key) } }

    private func key(from jwk: JSON) -> OpaquePointer? {
        func field(_ name: String) -> [UInt8] { Tokens.decode(jwk[name].plain.utf8) ?? [] }
        switch (family, jwk["kty"].plain, jwk["crv"].plain) {
        case (.rsa, "RSA", _), (.pss, "RSA", _):
            let (modulus, exponent) = (field("n"), field("e"))
            return skein_rsa_public_key(modulus, modulus.count, exponent, exponent.count)
        case (.ecdsa(let curve, let bits), "EC", let named) where named == curve:
            // An uncompressed point, as in SEC 1. Some providers omit the coordinates' leading zeros.
            var point: [UInt8] = [4]
            for coordinate in [field("x"), field("y")] {
                point += repeatElement(0, count: max(0, Int(bits + 7) / 8 - coordinate.count))
                point += coordinate
            }
            return skein_ec_public_key(curve, point, point.count)
        case (.eddsa, "OKP", "Ed25519"):
            let point = field("x")
            return EVP_PKEY_new_raw_public_key(NID_ED25519, nil, point, point.count)
        default: return nil
        }
    }

    /// Takes the key, and keeps it if it suits the algorithm.
    private func add(_ key: OpaquePointer?, id: String) {
        guard let key else { return }
        let suits =
            switch family {
            case .hmac: false
            case .rsa, .pss:
                EVP_PKEY_is_a(key, "RSA") == 1 && EVP_PKEY_get_bits(key) >= Self.rsaBitsMin
            case .ecdsa(let curve, _): Self.curve(of: key) == EC_curve_nist2nid(curve)
            case .eddsa: EVP_PKEY_is_a(key, "ED25519") == 1
            }
        let check = EVP_PKEY_CTX_new(key, nil)
        defer { EVP_PKEY_CTX_free(check) }
        // Some keys parse and let anybody sign, such as one for RSA with the exponent 1.
        guard suits, let check, EVP_PKEY_public_check(check) == 1 else { return EVP_PKEY_free(key) }
        keys.append((id, key))
    }

    private static func curve(of key: OpaquePointer) -> Int32? {
        var name = [CChar](repeating: 0, count: 64)
        return EVP_PKEY_get_group_name(key, &name, name.count, nil) == 1 ? OBJ_sn2nid(name) : nil
    }

    /// Whether the key with this id, or else the first key, has signed the message.
    func verify(_ signature: [UInt8], of message: [UInt8], keyID: String) -> Bool {
        defer { ERR_clear_error() }
        var encoded = signature
        switch family {
        case .hmac:
            var expected = [UInt8](repeating: 0, count: Int(EVP_MD_get_size(digest)))
            return HMAC(digest, secret, Int32(secret.count), message, message.count, &expected, nil)
                != nil
                && signature.count == expected.count
                && CRYPTO_memcmp(signature, expected, expected.count) == 0
        case .ecdsa(_, let bits):
            guard signature.count == 2 * Int((bits + 7) / 8) else { return false }
            encoded += [UInt8](repeating: 0, count: 16)
            encoded.removeLast(
                encoded.count - skein_ecdsa_signature_to_der(signature, signature.count, &encoded))
        case .rsa, .pss, .eddsa: break
        }
        guard let key = (keys.first { $0.id == keyID } ?? keys.first)?.key,
            let context = EVP_MD_CTX_new()
        else { return false }
        defer { EVP_MD_CTX_free(context) }
        var settings: OpaquePointer?
        guard EVP_DigestVerifyInit(context, &settings, digest, nil, key) == 1 else { return false }
        if case .pss = family {
            guard EVP_PKEY_CTX_set_rsa_padding(settings, RSA_PKCS1_PSS_PADDING) > 0,
                EVP_PKEY_CTX_set_rsa_pss_saltlen(settings, RSA_PSS_SALTLEN_DIGEST) > 0
            else { return false }
        }
        return EVP_DigestVerify(context, encoded, encoded.count, message, message.count) == 1
    }
}
