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
    /// `archive-key-file`; if empty, `encryption-key-file` applies.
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
    }
}

extension Configuration {
    public var isStandby: Bool { !archive.standbyOf.isEmpty }

    /// Whether nothing expires or is evicted, and only an importer may write. A standby's follower is one.
    public var acceptsOnlyImporter: Bool { importMode || isStandby }
}
