internal import Settings

extension Directive {
    private static let century = 100 * 365 * 86_400

    static let archive: [Directive] = [
        .text("archive-url", \.archive.url, .clusterWide) { (url) throws(ValueError) in
            try ArchiveDirectives.check(url: url)
        },
        .milliseconds("archive-interval", \.archive.interval, 100...5000, .clusterWide),
        .integer("archive-base-interval", \.archive.baseSeconds, 1...century, .clusterWide),
        .integer("archive-retention", \.archive.retentionSeconds, 1...century, .clusterWide),
        .integer("archive-keep-bases", \.archive.keptBases, 1...1000, .clusterWide),
        .integer("archive-verify-interval", \.archive.verifySeconds, 0...century, .clusterWide),
        .text("archive-key-file", \.archive.keyFile, .atStart),
        .text("standby-of", \.archive.standbyOf, .clusterWide) { (url) throws(ValueError) in
            try ArchiveDirectives.check(url: url)
        },
    ]
}
