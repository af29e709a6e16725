import Settings
import Testing

@testable import Directives

@Suite struct ArchiveDirectiveTests {
    @Test(arguments: ["file:///a", "s3://b", "s3://b/c?endpoint=http://d:9000&region=e"])
    func `directories and buckets are accepted`(url: String) throws {
        #expect(try Configuration.parse(file: "archive-url \(url)", name: "f").archive.url == url)
    }

    @Test(arguments: [
        ("", "file:///x", true), ("", "s3://x?region=y", true),
        ("", "s3://x?endpoint=http://e", false),
        ("archive-url s3://b?endpoint=http://e", "s3://x?endpoint=http://e", true),
        (
            "archive-url s3://b?endpoint=http://e", "s3://b?endpoint=http://e&endpoint=http://x",
            false
        ),
        ("archive-allowed-urls s3://b file:///a/", "file:///a/new", true),
        ("archive-allowed-urls s3://b", "", true),
        ("archive-allowed-urls s3://b", "s3://bb", false),
        ("archive-allowed-urls s3://b", "s3://b?endpoint=http://e", false),
        ("archive-allowed-urls file:///a", "file:///a/../x", false),
        ("archive-allowed-urls file:///a", "file:///a/?/../../x", false),
    ]) func `the file limits the places that a client may name`(
        file: String, url: String, isAllowed: Bool
    ) throws {
        let archive = try Configuration.parse(file: file, name: "f").archive
        #expect(archive.allows(url, besides: archive) == isAllowed)
    }

    @Test(arguments: [
        "/a", "file://a", "file:///", "s3://", "file:///a\\nb", "s3://a:hunter2@b",
        "s3://b?region=e&key=hunter2", "s3://b?region=example.com/",
        "s3://b?endpoint=http://a:hunter2@d",
    ]) func `other URLs are refused without showing their credentials`(url: String) {
        let error = #expect(throws: ConfigurationError.self) {
            try Configuration.parse(file: "archive-url \"\(url)\"", name: "f")
        }
        #expect(!String(describing: error).contains("hunter2"))
    }
}
