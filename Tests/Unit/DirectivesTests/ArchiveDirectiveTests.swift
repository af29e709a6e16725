import Settings
import Testing

@testable import Directives

@Suite struct ArchiveDirectiveTests {
    @Test(arguments: ["file:///a", "s3://b", "s3://b/c?endpoint=http://d:9000&region=e"])
    func `directories and buckets are accepted`(url: String) throws {
        #expect(try Configuration.parse(file: "archive-url \(url)", name: "f").archive.url == url)
    }

    @Test(arguments: [
        "/a", "file://a", "file:///", "s3://", "file:///a\\nb", "s3://a:hunter2@b",
        "s3://b?region=e&key=hunter2", "s3://b?endpoint=http://a:hunter2@d",
    ]) func `other URLs are refused without showing their credentials`(url: String) {
        let error = #expect(throws: ConfigurationError.self) {
            try Configuration.parse(file: "archive-url \"\(url)\"", name: "f")
        }
        #expect(!String(describing: error).contains("hunter2"))
    }
}
