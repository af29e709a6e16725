internal import Logging
internal import NodeCore
internal import Settings
internal import UV

/// Keeps `skein archive run`, or a standby's `skein archive follow`, running while this node is the one to host it.
///
/// The process talks only to this node, as a built-in user whose password ends with the node's process. During a change of
/// leader two may run for a moment; the archive's conditional writes let only one of them advance.
struct ArchiverSupervisor {
    enum Role: String { case archiver, follower = "standby-follower" }

    struct Launch: Equatable {
        var arguments: [String]
        /// `NAME=value` each, before the node's own environment, which has the credentials for the storage.
        var environment: [String]
    }

    private let role: Role
    private let program: String
    private let node: String
    private let token: String
    private let log: Logger
    private var running: (keeper: GatewaySupervisor, launch: Launch)?
    private var expirations = 0

    /// - Parameters:
    ///   - node: the `HOST:PORT` at which this node serves clients.
    ///   - token: the password of the role's user in `HostSecrets`.
    init(_ role: Role = .archiver, program: String, node: String, token: String, _ log: Logger) {
        self.role = role
        self.program = program
        self.node = node
        self.token = token
        self.log = log
    }

    /// Starts, restarts or stops the process. Never waits for it.
    mutating func follow(_ configuration: Configuration, isHost: Bool, _ watchdog: HelperWatchdog)
        throws(UVError)
    {
        let wanted = isHost ? launch(configuration) : nil
        let hasExpired = exchange(&expirations, with: watchdog.expirations) != watchdog.expirations
        guard wanted != running?.launch || hasExpired else { return }
        running.take()?.keeper.kill()
        guard let wanted else { return }
        let keeper = try GatewaySupervisor(
            role: role.rawValue, program: program, arguments: wanted.arguments,
            secrets: wanted.environment, log)
        running = (keeper, wanted)
    }

    /// Stops the process. Call it once.
    func stop() { running?.keeper.kill() }

    func launch(_ configuration: Configuration) -> Launch? {
        let archive = configuration.archive
        if role == .follower {
            return launch(
                ["follow"], url: archive.standbyOf, user: HostSecrets.followerUser, configuration)
        }
        guard archive.isOn else { return nil }
        let command = [
            "run", "--base-interval=\(archive.baseSeconds)",
            "--retention=\(archive.retentionSeconds)", "--keep-bases=\(archive.keptBases)",
            "--verify-interval=\(archive.verifySeconds)", "--data-directory=\(configuration.dir)",
        ]
        return launch(command, url: archive.url, user: HostSecrets.archiverUser, configuration)
    }

    private func launch(
        _ command: [String], url: String, user: String, _ configuration: Configuration
    ) -> Launch {
        var arguments = ["archive"] + command + ["--end-with-input", "--host=\(node)"]
        if !configuration.archiveKeyFile.isEmpty {
            arguments.append("--encryption-key-file=\(configuration.archiveKeyFile)")
        }
        let usesTLS = configuration.port == 0
        if usesTLS { arguments.append("--tls") }
        let files = configuration.tls.files
        // Empty values hide those that the node has inherited from an operator's shell.
        let environment = [
            "SKEIN_USER=\(user)", "SKEIN_PASSWORD=\(token)", "SKEIN_URL=",
            "SKEIN_GATEWAY_NODE=\(node)", "SKEIN_CACERT=\(usesTLS ? files.authorities : "")",
            "SKEIN_CERT=\(usesTLS ? files.certificate : "")",
            "SKEIN_KEY=\(usesTLS ? files.key : "")",
        ]
        return Launch(arguments: arguments + [url], environment: environment)
    }
}
