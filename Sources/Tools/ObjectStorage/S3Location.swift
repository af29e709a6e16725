/// The parts of `s3://BUCKET[/PREFIX][?endpoint=URL&region=NAME]`.
public struct S3Location: Sendable {
    public let bucket: String
    /// Empty, or with a slash at its end.
    public let prefix: String
    public private(set) var endpoint: String?
    public private(set) var region: String?

    /// Errors do not quote the URL, in case somebody has put a credential into it.
    public init(_ url: String) throws(ObjectStoreError) {
        guard !url.contains("@") else {
            throw ObjectStoreError(
                "an S3 URL takes no credentials: see docs/operating/object-storage.md")
        }
        let parts = url.dropFirst("s3://".count)
            .split(separator: "?", maxSplits: 1, omittingEmptySubsequences: false)
        let path = String(parts[0].hasSuffix("/") ? parts[0].dropLast() : parts[0])
        guard url.hasPrefix("s3://"), ObjectName.isValid(path) else {
            throw ObjectStoreError("expected s3://BUCKET/PREFIX, made of letters, digits and ._-/")
        }
        let segments = path.split(separator: "/")
        bucket = String(segments[0])
        prefix = segments.dropFirst().map { "\($0)/" }.joined()
        for option in (parts.dropFirst().first ?? "").split(separator: "&") {
            let pair = option.split(separator: "=", maxSplits: 1).map { String($0) }
            switch pair.count == 2 ? pair[0] : "" {
            case "endpoint": endpoint = pair[1]
            case "region": region = pair[1]
            default: throw ObjectStoreError("an S3 URL takes only endpoint=URL and region=NAME")
            }
        }
    }
}
