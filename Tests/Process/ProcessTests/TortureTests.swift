import Foundation
import TestSupport
import Testing

/// The program that `scripts/test torture` runs.
private enum Program {
    static let path = URL(filePath: Binary.path).deletingLastPathComponent()
        .appending(path: "skein-torture").path

    static var mayRun: Bool {
        FileManager.default.isExecutableFile(atPath: path)
            || Binary.environment["SKEIN_REQUIRE_ALL"] == "1"
    }
}

extension ProcessTests {
    /// A short run of `scripts/test torture`. Run it for longer after changing what it tests.
    @Suite(.enabled(if: Program.mayRun, "no binary at \(Program.path): run scripts/build first"))
    struct Torture {
        @Test func `five nodes survive kills, pauses, partitions and bad disks correctly`()
            throws
        {
            let script = Binary.projectRoot.appending(path: "scripts/test").path
            let (code, output) = try shell(
                "SKEIN_TORTURE='\(Program.path)' SKEIN_SERVER='\(Binary.path)'"
                    + " SKEIN_SLOWDOWN=\(Binary.slowdown) '\(script)' torture --minutes 0.5 2>&1")
            for line in output.split(separator: "\n") {
                // Faults that this machine does not allow. With
                // SKEIN_REQUIRE_ALL=1 the script fails instead.
                if line.hasPrefix("skipped:") { print(line) }
                if line.hasPrefix("faults=") { record("torture", String(line)) }
                if line.hasPrefix("FOUND:") { print("FAILED \(line)") }
            }
            #expect(code == 0, "\(output.suffix(4000))")
        }
    }
}
