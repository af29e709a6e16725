import Foundation
import TestSupport

/// A gateway process that is asked by curl; it ends with the last reference.
final class GatewayProcess {
    static let root = repositoryRoot.path
    static let binary =
        ProcessInfo.processInfo.environment["SKEIN_GATEWAY"]
        ?? root + "/.build/release/skein-gateway"
    /// Tests are skipped if a binary is missing, unless SKEIN_REQUIRE_ALL=1 forbids it.
    static let mayRun =
        ExampleCluster.mayRun && FileManager.default.isExecutableFile(atPath: binary)
        || ProcessInfo.processInfo.environment["SKEIN_REQUIRE_ALL"] == "1"

    private let process = Process()
    let port = Int.random(in: 22100..<22900)

    init(_ node: String, _ options: String...) throws {
        process.executableURL = URL(filePath: Self.binary)
        process.arguments = ["--node", node, "--port", "\(port)"] + options
        try runUnblocked(process)
        waitUntil { ask("/livez").hasPrefix("200") }
    }

    deinit { stop() }

    func stop() {
        process.terminate()
        process.waitUntilExit()
    }

    /// The status and the body.
    ///
    /// - Parameter input: a command whose output curl reads.
    func ask(
        _ path: String, _ options: String = "", host: String = "127.0.0.1", input: String = "true"
    ) -> String {
        let command =
            "\(input) | curl -s -m 240 -w '\\n%{http_code}' \(options) 'http://\(host):\(port)\(path)'"
        let lines = ((try? shell(command).output) ?? "").components(separatedBy: "\n")
        return (lines.last ?? "") + " " + lines.dropLast().joined()
    }

    /// In MB, since its start.
    func peakMemory() throws -> Int {
        let status = try String(
            contentsOfFile: "/proc/\(process.processIdentifier)/status", encoding: .utf8)
        let line = status.split(separator: "\n").first { $0.hasPrefix("VmHWM:") }
        return (line?.split(separator: " ").dropLast().last).flatMap { Int($0) }.map { $0 / 1024 }
            ?? .max
    }
}

/// Asks a hundred times at most, with pauses of 50 ms.
func waitUntil(_ condition: () throws -> Bool) rethrows {
    for _ in 0..<100 {
        if try condition() { return }
        usleep(50_000)
    }
}

/// Options of curl for a JSON body.
func json(_ object: String) -> String { "-H 'Content-Type: application/json' -d '\(object)'" }
