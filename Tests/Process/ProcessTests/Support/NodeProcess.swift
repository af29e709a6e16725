import Foundation
import TestSupport
import Testing

/// One server process with its configuration and data directory. Its output goes to a file.
final class NodeProcess {
    let name: String
    let port: Int
    /// Its port for peers, if the test knows it.
    var clusterPort = 0
    let folder: URL  // holds node.conf, the log and the data directory
    private var process: Process?
    private let owner: TestFolder  // lives as long as any node in it
    /// A program that starts the server, with its own
    /// arguments; the server's command line is appended.
    var launcher: [String] = []

    init(name: String, port: Int, in owner: TestFolder) {
        (self.name, self.port, self.owner) = (name, port, owner)
        folder = owner.url.appending(path: name)
    }

    var dataFolder: URL { folder.appending(path: "data") }
    var configuration: URL { folder.appending(path: "node.conf") }
    private var output: URL { folder.appending(path: "output.log") }

    /// The process's complete output, from standard output and standard error.
    var log: String { (try? String(contentsOf: output, encoding: .utf8)) ?? "" }

    /// Empties the log, so that a crash which the test has caused does not fail it.
    func forgetLog() throws { try Data().write(to: output) }

    var isRunning: Bool { process?.isRunning ?? false }
    var pid: Int32 { process?.processIdentifier ?? 0 }

    /// Replaces initial-cluster by 'join yes', as `skein
    /// recover` and the error of a single founder advise.
    func letJoin(as name: String? = nil) throws {
        let text = try String(contentsOf: configuration, encoding: .utf8)
        let lines = text.split(separator: "\n").map { line in
            if line.hasPrefix("initial-cluster ") { return "join yes" }
            return line.hasPrefix("node-name") ? "node-name \(name ?? self.name)" : String(line)
        }
        try (lines.joined(separator: "\n") + "\n")
            .write(to: configuration, atomically: true, encoding: .utf8)
    }

    /// Replaces the data directory by an empty one.
    func loseData() throws {
        try FileManager.default.removeItem(at: dataFolder)
        try FileManager.default.createDirectory(at: dataFolder, withIntermediateDirectories: true)
    }

    /// Starts the process unless it runs; its output is appended to the log. `environment` extends
    /// this process's environment.
    func start(_ overrides: String..., environment: [String: String] = [:]) throws {
        guard !isRunning else { return }
        if !FileManager.default.fileExists(atPath: output.path) {
            try Data().write(to: output)
        }
        let handle = try FileHandle(forWritingTo: output)
        try handle.seekToEnd()
        let process = Process()
        let threads = Binary.environment["SKEIN_IO_THREADS"].map { ["--io-threads", $0] } ?? []
        let command = launcher + [Binary.path, configuration.path] + threads + overrides
        process.executableURL = URL(filePath: command[0])
        process.arguments = Array(command.dropFirst())
        process.environment = Binary.environment.merging(environment) { $1 }
        process.standardInput = FileHandle.nullDevice
        process.standardOutput = handle
        process.standardError = handle
        try runUnblocked(process)
        try handle.close()
        self.process = process
    }

    /// Sends SIGKILL and waits until the process is gone.
    func kill() {
        signal(SIGKILL)
        process?.waitUntilExit()
    }

    /// Sends SIGTERM, waits, and returns the exit code.
    @discardableResult
    func stop() -> Int32? {
        signal(SIGTERM)
        return exitCode(within: .seconds(15))
    }

    func signal(_ number: Int32) {
        if isRunning { Foundation.kill(pid, number) }
    }

    /// The exit code, or nil if the process still runs after `limit` or was killed by a signal.
    func exitCode(within limit: Duration) -> Int32? {
        guard let process, eventually(within: limit, { !process.isRunning }) else { return nil }
        process.waitUntilExit()
        return process.terminationReason == .exit ? process.terminationStatus : nil
    }

    /// Adds a waiting node, as an operator would, and waits until it is a voter.
    func add(_ new: NodeProcess) throws {
        let result = try shell(
            "'\(Binary.tool)' node add 127.0.0.1:\(new.port) --cluster-port \(new.clusterPort) --port \(port)"
        )
        #expect(result.code == 0, "\(result.output)\n\(new.log.suffix(2000))")
    }

    func client(timeout: Duration = .seconds(15)) throws -> RESPClient {
        try RESPClient(port: port, timeout: timeout)
    }

    /// Resident memory in bytes.
    var residentBytes: Int {
        let statm = (try? String(contentsOfFile: "/proc/\(pid)/statm", encoding: .utf8)) ?? ""
        return (Int(statm.split(separator: " ").dropFirst().first ?? "0") ?? 0) * 4096
    }

    /// A crash fails the test and is named there; otherwise it would show only as a lost connection.
    deinit {
        kill()
        let crash = log.split(separator: "\n").first {
            $0.contains("Fatal error: ") || $0.contains("*** Program crashed")
        }
        if let crash { Issue.record("\(name) crashed: \(crash)") }
    }
}
