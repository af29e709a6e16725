import Foundation
import TestSupport

extension SmallDisk {
    /// The kinds that this process may mount. Says once which ones it may not.
    static let kinds = Kind.allCases.filter { kind in
        if Binary.environment["SKEIN_REQUIRE_ALL"] == "1" { return true }
        let folder = TestFolder()
        try? FileManager.default.createDirectory(
            at: folder.url, withIntermediateDirectories: true)
        do {
            _ = try SmallDisk(kind, megabytes: 8, at: folder.url)
            return true
        } catch {
            print("skipped: tests of a full disk on \(kind.rawValue): it cannot be mounted here")
            return false
        }
    }
}
