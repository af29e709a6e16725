import Administration
import ArgumentParser
import Foundation
import GatewayCore
import Hummingbird
import NIOCore
import Skein

struct BackupOptions: ParsableArguments {
    @Option(help: "Where the admin API writes backups. Without it, it takes none.")
    var backupDir: String?

    @Option(help: "The file with the key that encrypts them.")
    var encryptionKeyFile: String?
}

/// Takes and lists backups by running the `skein` beside this program, which knows their format.
/// Linking the code for that format would make the gateway depend on most of the server.
struct BackupTool: Sendable {
    /// A grant lasts a minute.
    private static let renewalInterval = Duration.seconds(10)

    private let options: BackupOptions
    private let node: String
    private let secret: String?
    private let connection: [String]

    /// - Parameter secret: see `Clients.secret`.
    init(_ options: BackupOptions, _ tls: TLSOptions, node: String, secret: String?) {
        self.options = options
        self.node = node
        self.secret = secret
        var connection = ["--host", node]
        if tls.nodeTls { connection += ["--tls"] + (tls.cacert.map { ["--cacert", $0] } ?? []) }
        if tls.presentsCertificate, let chain = tls.cert, let key = tls.key {
            connection += ["--cert", chain, "--key", key]
        }
        self.connection = connection
    }

    private var directory: String {
        get throws {
            guard let directory = options.backupDir else {
                throw Failure(
                    .conflict,
                    "this node has no backup-dir: set it in the configuration file, and restart the node"
                )
            }
            return directory
        }
    }

    /// Throws unless the user may read snapshots, and there is a directory.
    func checkPermission(of pair: Clients.Pair) async throws {
        // A node checks permissions before arguments, and these ones read nothing.
        do {
            try await pair.node.command(
                Command("SKEIN.SNAPSHOT", "READ", "-", 0, 0, 0, 0), blockingFor: .zero)
        } catch SkeinError
            .refused(let error) where error.code == "ERR"
        {}
        _ = try directory
    }

    /// The JSON of `skein backup list`.
    func list() async throws -> ByteBuffer {
        guard FileManager.default.fileExists(atPath: try directory) else {
            return ByteBuffer(string: #"{"backups":[],"unreadable":[]}"#)
        }
        return ByteBuffer(bytes: try await run(["list", "--", try directory], as: nil) { _ in })
    }

    /// Returns a line about the backup.
    func take(
        keep: Int?, as pair: Clients.Pair,
        _ progress: @escaping @Sendable (ClusterChange.Progress) -> Void
    ) async throws -> (result: String, warning: String?) {
        struct Taken: Decodable {
            let path: String
            let keys: Int
            let warning: String?
        }
        let arguments =
            ["take"] + connection
            + (options.encryptionKeyFile.map { ["--encryption-key-file", $0] } ?? [])
            + (keep.map { ["--keep", "\($0)"] } ?? []) + ["--", try directory]
        var credentials: SkeinClient.Credentials?
        var renewal: Task<Void, any Error>?
        defer { renewal?.cancel() }
        let user = String(decoding: pair.user, as: UTF8.self)
        if let secret {
            // The program authenticates to every node, and the others know nothing of the caller's token or certificate.
            let password = (0..<4).map { _ in hexadecimal(.random(in: 0 ... .max)) }.joined()
            let grant = Command("SKEIN.PROXY", secret, "GRANT", password)
            try await pair.node.command(grant)
            renewal = Task {
                while true {
                    try await Task.sleep(for: Self.renewalInterval)
                    _ = try? await pair.node.command(grant)
                }
            }
            credentials = .init(user: user, password: password)
        } else if case .password(let password) = pair.login.proof {
            credentials = .init(user: user, password: String(decoding: password, as: UTF8.self))
        }
        let output = try await run(arguments, as: credentials) { line in
            let words = line.split(separator: " ", maxSplits: 2)
            guard words.count == 3, words[0] == "progress", let percent = Int(words[1]) else {
                return
            }
            progress(.init(percent, of: 100, String(words[2])))
        }
        let taken = try JSONDecoder().decode(Taken.self, from: output)
        let result = "\(plural(taken.keys, "key")) in \(taken.path)"
        return (result + (taken.warning.map { ". Warning: \($0)" } ?? ""), taken.warning)
    }

    /// Returns the standard output, and calls `body` with each line of standard error.
    private func run(
        _ arguments: [String], as credentials: SkeinClient.Credentials?,
        _ body: @escaping @Sendable (Substring) -> Void
    ) async throws -> Data {
        // Not the resolved path: in a build directory, this program is a link beside the others.
        let folder = URL(
            filePath: CommandLine.arguments[0].contains("/")
                ? CommandLine.arguments[0] : Bundle.main.executablePath ?? "")
        let process = Process()
        process.executableURL = folder.deletingLastPathComponent().appending(path: "skein")
        process.arguments = ["backup", arguments[0], "-o", "json"] + arguments.dropFirst()
        // Only the caller's login counts, whatever this process has inherited.
        var environment = ProcessInfo.processInfo.environment.filter {
            !$0.key.hasPrefix("SKEIN_") && $0.key != "REDISCLI_AUTH"
        }
        environment["SKEIN_PROGRESS"] = "lines"
        environment["SKEIN_GATEWAY_NODE"] = node
        environment["SKEIN_USER"] = credentials?.user
        environment["SKEIN_PASSWORD"] = credentials?.password
        let (output, errors) = (Pipe(), Pipe())
        process.environment = environment
        process.standardInput = FileHandle.nullDevice
        (process.standardOutput, process.standardError) = (output, errors)
        do { try process.run() } catch {
            throw Failure(
                .serviceUnavailable,
                "cannot run \(process.executableURL?.path ?? "skein"): \(error)")
        }
        async let result = Self.onThread { output.fileHandleForReading.readDataToEndOfFile() }
        await Self.onThread {
            var rest = ""
            while case let data = errors.fileHandleForReading.availableData, !data.isEmpty {
                var lines = (rest + String(decoding: data, as: UTF8.self)).split(
                    separator: "\n", omittingEmptySubsequences: false)
                rest = String(lines.removeLast())
                lines.forEach(body)
            }
            process.waitUntilExit()
        }
        let printed = await result
        let report = try? JSONDecoder().decode([String: String].self, from: printed)
        // Beside a damaged backup, `list` fails but still reports the others.
        let isListing = arguments[0] == "list" && report == nil && !printed.isEmpty
        guard process.terminationStatus != 0, !isListing else { return printed }
        throw Failure(
            .badGateway, report?["error"] ?? "skein backup exited with \(process.terminationStatus)"
        )
    }

    private static func onThread<Value: Sendable>(_ body: @escaping @Sendable () -> Value) async
        -> Value
    {
        await withCheckedContinuation { continuation in
            Thread.detachNewThread { continuation.resume(returning: body()) }
        }
    }
}
