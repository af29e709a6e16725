import Foundation
import TestSupport
import Testing

extension ProcessTests {
    @Suite struct PackageManifest {
        @Test(
            .enabled(if: runsSlowTests, "slow"),
            arguments: [
                ("checkouts/skein", false), ("checkouts/team/skein", false),
                (".build/checkouts/skein", true),
            ])
        func `only a checkout that SwiftPM made is reduced to the library`(
            path: String, isDependency: Bool
        ) throws {
            let folder = TestFolder()
            let clone = folder.url.appending(path: path).path
            let alternates = isDependency ? "touch .git/objects/info/alternates" : "true"
            let (code, output) = try shell(
                """
                mkdir -p '\(clone)/.git/objects/info' && cd '\(clone)' && \(alternates) &&
                cp '\(Binary.projectRoot.path)/Package.swift' . && env -u SKEIN_ONLY swift package dump-package
                """)
            withExtendedLifetime(folder) {}
            #expect(code == 0, "\(output.suffix(1000))")
            #expect(output.contains("\"skein-server\"") != isDependency)
        }
    }
}
