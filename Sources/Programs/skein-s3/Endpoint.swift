internal import FoundationEssentials
internal import ObjectStorage

/// Where a service takes requests.
struct Endpoint {
    let scheme: String
    /// With the port, unless that is the default.
    let host: String
    /// Without a slash at its end.
    let path: String

    init(_ url: String) throws(ObjectStoreError) {
        guard let parts = URLComponents(string: url), let scheme = parts.scheme,
            let defaultPort = ["http": 80, "https": 443][scheme], let host = parts.encodedHost,
            !host.isEmpty, parts.user == nil, parts.query == nil,
            1...65535 ~= parts.port ?? defaultPort
        else {
            throw ObjectStoreError("an endpoint must be http://HOST[:PORT] or https://HOST[:PORT]")
        }
        let port = parts.port ?? defaultPort
        self.scheme = scheme
        self.host = port == defaultPort ? host : "\(host):\(port)"
        path = parts.percentEncodedPath.split(separator: "/").map { "/\($0)" }.joined()
    }

    /// The address of a bucket. Other servers than Amazon's get its name in the path, unless `{bucket}` gives it a place.
    init(_ location: S3Location, region: String) throws(ObjectStoreError) {
        // Amazon's certificates cover only one level of subdomains.
        let subdomain = location.bucket.contains(".") ? "" : "{bucket}."
        let url =
            location.endpoint ?? environment("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL")
            ?? "https://\(subdomain)s3.\(Self.amazonDomain(of: region))"
        let template = url.contains("{bucket}") ? url : url + "/{bucket}"
        try self.init(template.replacing("{bucket}", with: location.bucket))
    }

    static func amazonDomain(of region: String) -> String {
        region + (region.hasPrefix("cn-") ? ".amazonaws.com.cn" : ".amazonaws.com")
    }
}
