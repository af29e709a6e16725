import Foundation
import TestSupport
import Testing

/// The server under test and the tests' timeout, both from the environment.
enum Binary {
    /// `SKEIN_SERVER`, or the release build of this checkout.
    static let path: String =
        environment["SKEIN_SERVER"]
        ?? projectRoot.appending(path: ".build/release/skein-server").path

    /// Tests are skipped if the binary is missing, unless SKEIN_REQUIRE_ALL=1 forbids it.
    static var mayRun: Bool {
        FileManager.default.isExecutableFile(atPath: path)
            || environment["SKEIN_REQUIRE_ALL"] == "1"
    }

    /// SKEIN_SLOWDOWN multiplies every time limit, for machines that are busy with other work.
    static let slowdown = environment["SKEIN_SLOWDOWN"].flatMap(Double.init) ?? 1

    /// The `skein` tool next to the server.
    static let tool = URL(filePath: path).deletingLastPathComponent().appending(path: "skein").path

    static let environment = ProcessInfo.processInfo.environment

    static let projectRoot = repositoryRoot
}

/// Real binaries on real sockets. Tests run one at a
/// time, because they measure time and share two cores.
@Suite(
    .serialized,
    .enabled(if: Binary.mayRun, "no server binary at \(Binary.path): run scripts/build first"),
    .timeLimit(.minutes(5)))
struct ProcessTests {}

/// Prints a measurement, to keep it in the test's output.
func record(_ name: String, _ value: String) {
    print("measured: \(name) = \(value)")
}

func milliseconds(_ duration: Duration) -> Double {
    let (seconds, attoseconds) = duration.components
    return Double(seconds) * 1000 + Double(attoseconds) / 1e15
}

/// Repeats `condition` until it holds; false if it does not within `limit`.
func eventually(
    within limit: Duration, every pause: Duration = .milliseconds(20),
    _ condition: () throws -> Bool
) -> Bool {
    let end = ContinuousClock.now + limit * Binary.slowdown
    while true {
        if (try? condition()) == true { return true }
        if ContinuousClock.now >= end { return false }
        usleep(UInt32(milliseconds(pause) * 1000))
    }
}
