import Bytes
import Raft
import Snapshot
import Testing

@testable import Backups
@testable import Server

@Suite struct BackupManifestTests {
    private let manifest = BackupManifest(
        cluster: "59c0", clusterVersion: 1, source: "10.0.0.2:6379", began: 1_766_000_000,
        ended: 1_766_000_100,
        groups: [
            .init(
                id: SnapshotID(group: .system, index: 14, term: 3), slots: nil, logTime: 0, keys: 0,
                fileBytes: 301, checksum: 7),
            .init(
                id: SnapshotID(group: GroupID(1), index: 88_123, term: 3), slots: "0-16383",
                logTime: 1_766_000_004_020, keys: 91_822, fileBytes: 1 << 33,
                checksum: 0xffff_ffff),
        ])

    /// A manifest of these lines, with the right checksum at the end.
    private func sealed(_ body: String) -> String {
        body + "end \(IntegerText.hexadecimal(CRC32C.checksum(Array(body.utf8).span)))\n"
    }

    private var body: String {
        manifest.text.split(separator: "\n").dropLast().joined(separator: "\n") + "\n"
    }

    @Test func `a manifest is read as it was written`() throws {
        #expect(try BackupManifest(manifest.text) == manifest)
        #expect(sealed(body) == manifest.text)
        #expect(manifest.text.contains("time=2025-12-17T19:33:24.020Z"))
    }

    @Test func `a changed or missing byte is detected`() {
        let bytes = Array(manifest.text.utf8)
        for at in bytes.indices {
            var changed = bytes
            changed[at] ^= 1
            #expect(throws: ManifestError.self) {
                try BackupManifest(String(decoding: changed, as: UTF8.self))
            }
            #expect(throws: ManifestError.self) {
                try BackupManifest(String(decoding: bytes[..<at], as: UTF8.self))
            }
        }
    }

    @Test func `unknown fields are ignored, and unknown lines refused`() throws {
        let more = sealed(body.replacing("ended=", with: "cut=17 ended="))
        #expect(try BackupManifest(more) == manifest)
        for text in [
            sealed(body + "log 1 first=88124 file=x\n"),
            sealed(body.replacing("skein-backup 1", with: "skein-backup 2")),
        ] {
            let error = #expect(throws: ManifestError.self) { try BackupManifest(text) }
            #expect(error?.description.contains("a newer version") == true)
        }
    }
}
