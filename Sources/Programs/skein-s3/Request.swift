internal import COpenSSL
internal import FoundationEssentials
internal import ObjectStorage

/// An HTTP request, in the canonical form that signatures need.
struct Request {
    var method: String
    var endpoint: Endpoint
    /// Below the endpoint's path, and in no need of encoding. Nil for the endpoint itself.
    var key: String?
    var query: [String: String] = [:]
    /// With names in lower case.
    var headers: [String: String] = [:]
    var body: [UInt8] = []

    var url: String {
        "\(endpoint.scheme)://\(endpoint.host)\(path)\(query.isEmpty ? "" : "?")\(Self.form(query))"
    }

    private var path: String {
        key.map { "\(endpoint.path)/\($0)" } ?? (endpoint.path.isEmpty ? "/" : endpoint.path)
    }

    /// Sorts and percent-encodes fields, for a query or a body.
    static func form(_ fields: [String: String]) -> String {
        func encode(_ byte: UInt8) -> String {
            ObjectName.allows(byte) || byte == UInt8(ascii: "~")
                ? String(Unicode.Scalar(byte)) : "%" + hexadecimal([byte]).uppercased()
        }
        return fields.sorted { $0.key < $1.key }
            .map { "\($0.key)=\($0.value.utf8.map(encode).joined())" }.joined(separator: "&")
    }

    /// Adds AWS Signature Version 4. It covers the body, so the server also refuses one that was damaged on the way.
    mutating func sign(with credentials: Credentials, region: String) {
        let time = Date.now.ISO8601Format().filter { $0 != "-" && $0 != ":" }
        let bodyHash = sha256(body)
        headers["host"] = endpoint.host
        headers["x-amz-date"] = time
        headers["x-amz-content-sha256"] = bodyHash
        headers["x-amz-security-token"] = credentials.sessionToken

        let signed = headers.sorted { $0.key < $1.key }
        let names = signed.map(\.key).joined(separator: ";")
        let lines = signed.map { "\($0.key):\($0.value)\n" }.joined()
        let canonical = [method, path, Self.form(query), lines, names, bodyHash].joined(
            separator: "\n")
        let scope = "\(time.prefix(8))/\(region)/s3/aws4_request"
        let signingKey = scope.split(separator: "/").reduce(
            Array("AWS4\(credentials.secretKey)".utf8)
        ) {
            hmac(String($1), key: $0)
        }
        let statement = "AWS4-HMAC-SHA256\n\(time)\n\(scope)\n\(sha256(Array(canonical.utf8)))"
        headers["authorization"] =
            "AWS4-HMAC-SHA256 Credential=\(credentials.accessKey)/\(scope), SignedHeaders=\(names), "
            + "Signature=\(hexadecimal(hmac(statement, key: signingKey)))"
    }
}

private func sha256(_ message: [UInt8]) -> String {
    var digest = [UInt8](repeating: 0, count: 32)
    let status = EVP_Digest(message, message.count, &digest, nil, EVP_sha256(), nil)
    precondition(status == 1, "OpenSSL has no SHA-256")
    return hexadecimal(digest)
}

private func hmac(_ message: String, key: [UInt8]) -> [UInt8] {
    var digest = [UInt8](repeating: 0, count: 32)
    let result = HMAC(
        EVP_sha256(), key, Int32(clamping: key.count), message, message.utf8.count, &digest, nil)
    precondition(result != nil, "OpenSSL has no HMAC")
    return digest
}

private func hexadecimal(_ bytes: [UInt8]) -> String {
    bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
}
