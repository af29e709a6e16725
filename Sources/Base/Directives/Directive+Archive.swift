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
        .words(
            "archive-allowed-urls", .atStart,
            read: { $0.archive.allowedURLs.joined(separator: " ") },
            write: { (configuration, words) throws(ValueError) in
                let urls = words.flatMap(Configuration.words).filter { !$0.isEmpty }
                for url in urls { try ArchiveDirectives.check(url: url) }
                configuration.archive.allowedURLs = urls
            }),
        .text("archive-key-file", \.archive.keyFile, .atStart),
        .text("standby-of", \.archive.standbyOf, .clusterWide) { (url) throws(ValueError) in
            try ArchiveDirectives.check(url: url)
        },
    ]
}
