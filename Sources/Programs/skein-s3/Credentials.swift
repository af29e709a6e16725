internal import FoundationEssentials
internal import ObjectStorage
internal import Synchronization

struct Credentials {
    var accessKey: String
    var secretKey: String
    var sessionToken: String?
}

/// Finds credentials: in variables, by a web identity token, or in the credentials file, in that order.
///
/// Files are read whenever they are needed, so they can be replaced while the archiver runs.
final class CredentialSource: Sendable {
    /// Temporary credentials, from the Security Token Service.
    private struct Session {
        var credentials: Credentials
        var renewal: Date
        var expiry: Date
    }

    private let region: String
    private let session = Mutex<Session?>(nil)

    init(region: String) { self.region = region }

    func current() throws(ObjectStoreError) -> Credentials {
        if let accessKey = environment("AWS_ACCESS_KEY_ID") {
            guard let secretKey = environment("AWS_SECRET_ACCESS_KEY") else {
                throw ObjectStoreError("AWS_ACCESS_KEY_ID is set, but AWS_SECRET_ACCESS_KEY is not")
            }
            return Credentials(
                accessKey: accessKey, secretKey: secretKey,
                sessionToken: environment("AWS_SESSION_TOKEN"))
        }
        if let path = environment("AWS_WEB_IDENTITY_TOKEN_FILE") {
            return try fromSession(tokenFile: path)
        }
        return try fromFile()
    }

    /// Call it when a request was refused, since a session can be revoked.
    func forgetSession() { session.withLock { $0 = nil } }

    private func fromFile() throws(ObjectStoreError) -> Credentials {
        let path =
            environment("AWS_SHARED_CREDENTIALS_FILE")
            ?? "\(environment("HOME") ?? "")/.aws/credentials"
        let profile = environment("AWS_PROFILE") ?? "default"
        guard let text = try? String(contentsOfFile: path, encoding: .utf8) else {
            throw ObjectStoreError(
                "no S3 credentials: neither AWS_ACCESS_KEY_ID nor AWS_WEB_IDENTITY_TOKEN_FILE is set, and \(path) cannot be read"
            )
        }
        var section = ""
        var fields: [String: String] = [:]
        for line in text.split(whereSeparator: \.isNewline).map(trimmed) {
            if line.hasPrefix("[") { section = trimmed(line.dropFirst().prefix { $0 != "]" }) }
            let pair = line.split(separator: "=", maxSplits: 1).map(trimmed)
            if section == profile, pair.count == 2 { fields[pair[0].lowercased()] = pair[1] }
        }
        guard let accessKey = fields["aws_access_key_id"],
            let secretKey = fields["aws_secret_access_key"]
        else {
            throw ObjectStoreError(
                "no S3 credentials: \(path) has no keys for the profile \(profile)")
        }
        return Credentials(
            accessKey: accessKey, secretKey: secretKey, sessionToken: fields["aws_session_token"])
    }

    private func fromSession(tokenFile: String) throws(ObjectStoreError) -> Credentials {
        let known = session.withLock { $0 }
        if let known, Date.now < known.renewal { return known.credentials }
        var next: Session
        do { next = try assumeRole(tokenFile: tokenFile) } catch {
            // An outage of the token service does no harm while the session lasts.
            guard let known, Date.now < known.expiry else { throw error }
            next = known
            next.renewal = min(Date.now + 60, known.expiry)
        }
        session.withLock { [next] in $0 = next }
        return next.credentials
    }

    private func assumeRole(tokenFile: String) throws(ObjectStoreError) -> Session {
        guard let token = try? String(contentsOfFile: tokenFile, encoding: .utf8) else {
            throw ObjectStoreError("cannot read the web identity token in \(tokenFile)")
        }
        var fields = [
            "Action": "AssumeRoleWithWebIdentity", "Version": "2011-06-15",
            "WebIdentityToken": trimmed(token[...]),
            "RoleSessionName": environment("AWS_ROLE_SESSION_NAME") ?? "skein",
        ]
        fields["RoleArn"] = environment("AWS_ROLE_ARN")
        // Never the endpoint in the URL: whoever may change a directive must not get the token.
        let endpoint = try Endpoint(
            environment("AWS_ENDPOINT_URL_STS", "AWS_ENDPOINT_URL")
                ?? "https://sts.\(Endpoint.amazonDomain(of: region))")
        let reply = try Transport.send(
            Request(
                method: "POST", endpoint: endpoint,
                headers: ["content-type": "application/x-www-form-urlencoded"],
                body: Array(Request.form(fields).utf8)))
        let document = reply.document
        guard reply.isSuccess, let accessKey = document["AccessKeyId"],
            let secretKey = document["SecretAccessKey"], let expiry = document.date("Expiration")
        else {
            throw ObjectStoreError(
                "\(endpoint.host) gave no credentials for the web identity token: \(reply.summary)")
        }
        return Session(
            credentials: Credentials(
                accessKey: accessKey, secretKey: secretKey, sessionToken: document["SessionToken"]),
            renewal: Date.now + expiry.timeIntervalSinceNow / 2, expiry: expiry)
    }
}

private func trimmed(_ text: Substring) -> String {
    var text = text.drop(while: \.isWhitespace)
    while text.last?.isWhitespace == true { text.removeLast() }
    return String(text)
}
