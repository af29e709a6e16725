internal import Bytes
internal import DataFiles
internal import Glibc
internal import Logging
internal import Settings
internal import UV

/// Runs `skein-gateway`, as the HTTP gateway or as the etcd front end, and starts it again whenever it ends.
/// `ArchiverSupervisor` runs its process in the same way.
///
/// A thread of its own starts the process and waits for its end, so that the node's loop never waits
/// for either.
///
/// The gateway's standard input is a pipe that only this process holds open. Its end, whether by
/// `stop` or by the death of this process, tells the gateway to end, and the thread, too.
final class GatewaySupervisor {
    private let lifeline: Int32
    private let child = Monitor<pid_t?>(nil)

    /// Throws if the thread cannot be started.
    ///
    /// - Parameters:
    ///   - role: begins the topics of its log lines.
    ///   - secrets: `NAME=value` each. They are passed in the environment, which other users cannot read.
    init(
        role: String = "gateway", program: String, arguments: [String], secrets: [String] = [],
        _ log: Logger
    )
        throws(UVError)
    {
        var ends: [Int32] = [-1, -1]
        guard pipe(&ends) == 0 else { throw UVError(code: -errno, operation: "create a pipe") }
        // The gateway must not hold its own lifeline.
        for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
        lifeline = ends[1]
        let run = GatewayRun(
            role: role, program: program, arguments: arguments, secrets: secrets, input: ends[0],
            child: child,
            log: log)
        do throws(UVError) {
            try Thread(name: "skein-gateway") { run.keep() }.detach()
        } catch {
            for end in ends { close(end) }
            throw error
        }
    }

    /// The gateway's command line for a node that serves clients at `addresses`. The gateway listens on the
    /// same ones.
    static func arguments(_ addresses: [Address], _ ports: [Int], node: Address? = nil) -> [String]
    {
        ["--end-with-input", "--node", node?.description ?? nearest(addresses)]
            + addresses.flatMap { ["--bind", $0.host] } + ports.flatMap { ["--port", "\($0)"] }
    }

    /// The `HOST:PORT` at which a process on this machine reaches a node with these addresses.
    static func nearest(_ addresses: [Address]) -> String {
        // Only through a loopback address is the gateway sure to be served (protected-mode).
        let nearest = addresses.first { $0.isLoopback || $0.isWildcard } ?? addresses[0]
        let loopback = nearest.isIPv6 ? "[::1]" : "127.0.0.1"
        return nearest.isWildcard ? "\(loopback):\(nearest.port)" : nearest.description
    }

    /// The gateway's options for the directives that concern it.
    static func arguments(_ configuration: Configuration) -> [String] {
        let gateway = configuration.gateway
        var options =
            gateway.hosts.map { ("--allowed-host", $0) }
            + gateway.proxies.map { ("--trusted-proxy", $0) }
        options += [
            ("--backup-dir", gateway.backupDirectory),
            ("--encryption-key-file", configuration.encryptionKeyFile),
            ("--otlp-sample-percent", "\(gateway.tracePercent)"),
        ]
        if gateway.algorithm != .none {
            options += [
                ("--jwt-algorithm", gateway.algorithm.rawValue),
                ("--jwt-key-file", gateway.keyFile),
                ("--jwt-jwks-file", gateway.keySetFile), ("--jwt-issuer", gateway.issuer),
                ("--jwt-audience", gateway.audience),
                ("--jwt-user-claim", gateway.userClaim),
            ]
        }
        return flags(configuration, usesTLS: gateway.usesTLS) + words(options)
            + logArguments(configuration) + tlsArguments(configuration, usesTLS: gateway.usesTLS)
    }

    /// The options that say how callers and the node are reached.
    static func flags(_ configuration: Configuration, usesTLS: Bool) -> [String] {
        [("--https", usesTLS), ("--node-tls", configuration.port == 0)].filter(\.1).map(\.0)
    }

    static func logArguments(_ configuration: Configuration) -> [String] {
        words([
            ("--node-name", configuration.nodeName), ("--logfile", configuration.logfile),
            ("--log-format", configuration.logFormat.rawValue),
            ("--loglevel", configuration.loglevel.rawValue),
        ])
    }

    /// The options for the directives that can change at run time.
    ///
    /// - Parameter isStrict: whether a CA suffices for `tls-auth-clients yes` to apply, as etcd's users expect.
    static func tlsArguments(_ configuration: Configuration, usesTLS: Bool, isStrict: Bool = false)
        -> [String]
    {
        let tls = configuration.tls
        guard usesTLS || configuration.port == 0 else { return [] }
        // Without a TLS port, the default `yes` has no effect on other clients either.
        let applies = tls.isOn || isStrict && !tls.files.authorities.isEmpty
        let check: TLSDirectives.ClientCheck =
            !applies && tls.clientCheck == .yes ? .optional : tls.clientCheck
        return words([
            ("--cert", tls.files.certificate), ("--key", tls.files.key),
            ("--cacert", tls.files.authorities), ("--auth-clients", check.rawValue),
            ("--auth-clients-user", tls.userField.rawValue),
        ])
    }

    private static func words(_ options: [(String, String)]) -> [String] {
        options.filter { !$1.isEmpty }.map { "\($0)=\($1)" }
    }

    /// Tells the gateway to end, and does not wait for it. Call it once.
    func stop() { close(lifeline) }

    /// Stops the process with SIGKILL, for one that needs no clean shutdown and may be frozen.
    func kill() {
        stop()
        child.withLock { if let process = $0 { _ = Glibc.kill(process, SIGKILL) } }
    }
}

/// What the thread does.
private struct GatewayRun: Sendable {
    let role: String
    let program: String
    let arguments: [String]
    let secrets: [String]
    /// The reading end of the pipe; the gateway's standard input.
    let input: Int32
    /// The running process.
    let child: Monitor<pid_t?>
    let log: Logger

    /// Returns when the pipe is closed.
    func keep() {
        var pause = Interval.milliseconds(0)
        var isMissing = false
        repeat {
            let begun = bootInstant()
            switch start() {
            case .success(let process):
                log.notice("\(role)-started pid=\(process)")
                isMissing = false
                let status = waitForEnd(of: process)
                if isOver(within: .milliseconds(0)) { break }
                log.warning("\(role)-ended \(status)")
                let hasServed = bootInstant() - begun > ServerLimits.gatewayProbationTime
                pause = hasServed ? .milliseconds(0) : ServerLimits.longerGatewayPause(after: pause)
            case .failure(let error):
                // Say it once, because the gateway may be built later.
                if !isMissing {
                    log.warning("\(role)-not-started program=\(program) error=\"\(error)\"")
                }
                isMissing = true
                pause = .seconds(1)
            }
        } while !isOver(within: pause)
        close(input)
    }

    private func start() -> Result<pid_t, UVError> {
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        posix_spawn_file_actions_adddup2(&actions, input, STDIN_FILENO)
        var process: pid_t = 0
        var words = ([program] + arguments).map { strdup($0) }
        words.append(nil)
        defer { for word in words { free(word) } }
        // Of two variables with the same name, `getenv` finds the first.
        let variables = secrets.map { strdup($0) }
        defer { for variable in variables { free(variable) } }
        let inherited = sequence(first: environ) { $0 + 1 }.prefix { $0.pointee != nil }.map(
            \.pointee)
        let code = posix_spawn(
            &process, program, &actions, nil, words, variables + inherited + [nil])
        return code == 0
            ? .success(process) : .failure(UVError(code: -code, operation: "start a process"))
    }

    private func waitForEnd(of process: pid_t) -> String {
        child.withLock { $0 = process }
        // Until the process is reaped, no other one can get its id and be killed in its place.
        var details = siginfo_t()
        while waitid(P_PID, id_t(process), &details, WEXITED | WNOWAIT) < 0, errno == EINTR {}
        child.withLock { $0 = nil }
        var status: Int32 = 0
        while waitpid(process, &status, 0) < 0 {
            guard errno == EINTR else { return "error=\(errno)" }
        }
        let signal = status & 0x7F
        return signal == 0 ? "code=\(status >> 8 & 0xFF)" : "signal=\(signal)"
    }

    /// Waits for the end of the pipe.
    private func isOver(within limit: Interval) -> Bool {
        var poll = pollfd(fd: input, events: 0, revents: 0)
        return Glibc.poll(&poll, 1, Int32(clamping: limit.milliseconds)) > 0
    }
}
