import Foundation
import TestSupport
import Testing

/// Three nodes that scripts/cluster starts in a temporary directory. They end with the last reference.
final class ExampleCluster: Sendable {
    let base: Int
    let folder: String

    private static let root = repositoryRoot.path
    static let server =
        ProcessInfo.processInfo.environment["SKEIN_SERVER"] ?? root + "/.build/release/skein-server"
    /// Tests are skipped if the binary is missing, unless SKEIN_REQUIRE_ALL=1 forbids it.
    static let mayRun =
        FileManager.default.isExecutableFile(atPath: server)
        || ProcessInfo.processInfo.environment["SKEIN_REQUIRE_ALL"] == "1"

    /// - Parameter options: for `scripts/cluster start`.
    convenience init(options: String = "") throws {
        // The nodes talk to each other on ports that are 10,000 higher. Some port may be in use.
        func base() -> Int { Int.random(in: 2000..<2200) * 10 }
        do { try self.init(base: base(), options) } catch { try self.init(base: base(), options) }
    }

    private init(base: Int, _ options: String) throws {
        self.base = base
        folder =
            FileManager.default.temporaryDirectory
            .appending(path: "skein-client-\(UUID().uuidString)").path
        try run("start \(options)")
    }

    deinit {
        for node in 1...3 { try? run("kill", node) }
        try? FileManager.default.removeItem(atPath: folder)
        try? FileManager.default.removeItem(atPath: folder + ".log")
    }

    var nodes: [String] { (0..<3).map { "127.0.0.1:\(base + $0)" } }

    /// With `system`, because Foundation's `Process` also waits for the nodes: they inherit the socket by which it sees
    /// the end of the script.
    func run(_ verb: String, _ node: Int? = nil) throws {
        let command =
            "SKEIN_SERVER='\(Self.server)' '\(Self.root)/scripts/cluster' \(verb) \(node.map(String.init) ?? "")"
            + " --dir '\(folder)' --base-port \(base) >'\(folder).log' 2>&1"
        guard system(command) == 0 else {
            let output = (try? String(contentsOfFile: folder + ".log", encoding: .utf8)) ?? ""
            throw CommandFailed(command: command, output: output)
        }
    }

    /// The node that leads.
    func leader() throws -> Int? {
        let status = try shell(
            "'\(Self.root)/scripts/cluster' status --dir '\(folder)' --base-port \(base)")
        return (1...3).first { status.output.contains("port \(base + $0 - 1), leader") }
    }
}

/// Tests with a real cluster, one at a time.
@Suite(
    .serialized,
    .enabled(if: ExampleCluster.mayRun, "no server binary: run scripts/build first"),
    .timeLimit(.minutes(5)))
struct LiveTests {}
