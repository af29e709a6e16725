public import Bytes

/// Where and how the cluster's log is archived.
public struct ArchiveDirectives: Equatable, Sendable {
    /// `archive-url`; empty for no archive. It is ASCII, and has no credentials.
    public var url = ""
    /// `archive-interval`: the time between two cuts.
    public var interval = Interval.milliseconds(500)
    /// `archive-base-interval`.
    public var baseSeconds = 86_400
    /// `archive-retention`.
    public var retentionSeconds = 7 * 86_400
    /// `archive-keep-bases`.
    public var keptBases = 2
    /// `archive-verify-interval`; 0 for never.
    public var verifySeconds = 86_400
    /// `archive-allowed-urls`: see `allows`.
    public var allowedURLs: [String] = []
    /// `archive-key-file`: see `Configuration.archiveKeyFile`.
    public var keyFile = ""
    /// `standby-of`: the URL of another cluster's archive, which this one follows; empty for none.
    public var standbyOf = ""

    public var isOn: Bool { !url.isEmpty }

    /// Accepts the URL of an archive, or none. It will appear in INFO and in the process list, so it must have no
    /// credentials, and no error repeats it.
    public static func check(url: String) throws(ValueError) {
        guard !url.isEmpty else { return }
        guard url.utf8.count <= 1024, url.utf8.allSatisfy({ $0 >= 0x20 && $0 < 0x7F }) else {
            throw ValueError("the URL must have at most 1024 printable ASCII characters")
        }
        if url.hasPrefix("file:///"), url != "file:///" { return }
        guard url.hasPrefix("s3://"), let first = url.dropFirst(5).first,
            first.isLetter || first.isNumber
        else { throw ValueError("the URL must be file:///directory or s3://bucket/prefix") }
        let parameters = url.drop { $0 != "?" }.dropFirst().split(separator: "&")
        guard !url.utf8.contains(UInt8(ascii: "@")),
            parameters.allSatisfy({ $0.hasPrefix("endpoint=") || $0.hasPrefix("region=") })
        else {
            throw ValueError(
                "the URL takes only the parameters endpoint and region; credentials come from the AWS_* variables"
            )
        }
        // The region becomes part of a host name.
        for region in parameters where region.hasPrefix("region=") {
            guard
                region.dropFirst("region=".count).allSatisfy({
                    $0.isLetter || $0.isNumber || $0 == "-" || $0 == "_"
                })
            else {
                throw ValueError("a region consists of letters, digits, hyphens and underscores")
            }
        }
    }

    /// Whether a client may name this place with CONFIG SET, if these are the directives of the node's file.
    ///
    /// The node sends its credentials to a URL's endpoint, so that must be one that is named here or in use. With
    /// `archive-allowed-urls`, the path must also be at or below such a URL's.
    public func allows(_ url: String, besides current: ArchiveDirectives) -> Bool {
        func place(_ url: String) -> (path: [Substring], endpoints: [Substring]) {
            let parameters = url.drop { $0 != "?" }.dropFirst().split(separator: "&")
            return (
                url.prefix { $0 != "?" }.split(separator: "/"),
                parameters.filter { $0.hasPrefix("endpoint=") }
            )
        }
        let known =
            allowedURLs
            + [self.url, standbyOf, current.url, current.standbyOf].filter { !$0.isEmpty }
        if url.isEmpty || known.contains(url) { return true }
        let wanted = place(url)
        let matching = known.map(place).filter { $0.endpoints == wanted.endpoints }
        guard !allowedURLs.isEmpty else { return wanted.endpoints.isEmpty || !matching.isEmpty }
        // In a directory's URL, a question mark is part of the path.
        guard !wanted.path.contains(".."), url.hasPrefix("s3://") || !url.contains("?") else {
            return false
        }
        return matching.contains { wanted.path.starts(with: $0.path) }
    }
}

extension Configuration {
    /// The file with the archive's keys: `archive-key-file`, or by default `encryption-key-file`. Empty for no encryption, which
    /// the value `none` asks for.
    public var archiveKeyFile: String {
        archive.keyFile == "none"
            ? "" : archive.keyFile.isEmpty ? encryptionKeyFile : archive.keyFile
    }

    public var isStandby: Bool { !archive.standbyOf.isEmpty }

    /// Whether nothing expires or is evicted, and only an importer may write. A standby's follower is one.
    public var acceptsOnlyImporter: Bool { importMode || isStandby }
}
