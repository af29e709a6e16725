internal import Access
internal import CScripting
internal import CSkein
internal import Cluster
internal import Commands
internal import DataFiles
internal import Directives
public import Engine
internal import Glibc
internal import Logging
internal import NodeCore
public import Settings
internal import UV

/// The command line of `skein-server`.
///
/// Unlike Redis, the server does not start without arguments: a forgotten file name would serve an empty node on the default
/// port.
public enum ServerCommand {
    /// The exit code when the node cannot run.
    private static let failure: Int32 = 1

    /// Runs the command with these arguments (without the program name). Returns the exit code.
    public static func run(_ arguments: [String], admin: any NodeAdministration.Type) -> Int32 {
        var arguments = arguments
        switch arguments.first {
        case "-h" where arguments.count > 1:
            complain(
                "-h is not an option of the server: --bind sets its addresses, see --help")
            return failure
        case "--help", "-h":
            say(usage, to: STDOUT_FILENO)
            return 0
        case "--version", "-v":
            say(BuildVersion.text, to: STDOUT_FILENO)
            return 0
        default: break
        }
        maskHangup(SIG_BLOCK)
        skein_bound_free()
        skein_spare_addresses()
        let onlyChecks = arguments.contains("--check-config")
        arguments.removeAll { $0 == "--check-config" }
        guard !arguments.isEmpty else {
            complain(nothingNamed)
            return failure
        }
        do {
            var (configuration, file) = try configuration(arguments)
            try loadUsers(&configuration)
            try checkDirectories(configuration)
            try checkFiles(configuration)
            if onlyChecks {
                _ = try Credentials(configuration)
                return checked(configuration)
            }
            return try serve(configuration, file: file, admin: admin)
        } catch {
            for line in "\(error)".split(separator: "\n") { complain(String(line)) }
            return failure
        }
    }

    /// A log rotation's SIGHUP must stay pending until it has a handler, or it would end a node that is still recovering.
    private static func maskHangup(_ how: Int32) {
        var signals = sigset_t()
        sigemptyset(&signals)
        sigaddset(&signals, SIGHUP)
        pthread_sigmask(how, &signals, nil)
    }

    /// The configuration that the command line selects.
    public static func configuration(
        _ arguments: [String]
    ) throws -> (Configuration, file: String) {
        let file = arguments.first.flatMap { $0.hasPrefix("--") ? nil : $0 }
        let overrides = try Configuration.overrides(
            from: Array(arguments.dropFirst(file == nil ? 0 : 1)))
        guard let file else {
            return (
                try Configuration.parse(file: "", name: "command line", overrides: overrides), ""
            )
        }
        let text =
            try file == "-"
            ? String(decoding: TextFile.readAll(STDIN_FILENO, name: "-"), as: UTF8.self)
            : TextFile.read(file)
        // Empty input means that the program that should have written it failed; do not run with
        // defaults.
        guard file != "-" || !text.isEmpty else {
            throw NodeStartError("standard input holds no configuration")
        }
        let configuration = try Configuration.parse(
            file: text, name: file, overrides: overrides, include: IncludedFiles.read)
        return (configuration, file == "-" ? "" : TextFile.absolute(file))
    }

    /// What a file sets, even if it is valid only together with the command line.
    static func unchecked(_ file: String) throws -> Configuration {
        Configuration.values(inFile: try TextFile.read(file), include: IncludedFiles.read)
    }

    /// Adds the users of `aclfile`, and checks what only the command table can tell.
    private static func loadUsers(_ configuration: inout Configuration) throws {
        let file = configuration.access.file
        do {
            if !file.isEmpty {
                configuration.access.users = try UserTable.lines(ofFile: TextFile.bytes(file))
            }
            guard try UserTable(configuration).encoded.count <= ClusterSettings.usersBytesMax else {
                throw NodeStartError(
                    "the users must not exceed \(ClusterSettings.usersBytesMax) bytes")
            }
        } catch { throw NodeStartError("\(file.isEmpty ? "user" : "aclfile \(file)"): \(error)") }
        guard CommandCategories(named: configuration.access.auditedCategories) != nil else {
            throw NodeStartError(
                "audit-commands: only 'all' and the names that ACL CAT lists are possible")
        }
    }

    /// What would otherwise be noticed late, or only by the gateway.
    private static func checkFiles(_ configuration: Configuration) throws {
        let audit = configuration.access.auditFile
        let gateway = configuration.gateway
        let folder = audit.lastIndex(of: "/").map { String(audit[...$0]) } ?? "."
        if !audit.isEmpty, access(access(audit, F_OK) == 0 ? audit : folder, W_OK) != 0 {
            throw NodeStartError("audit-log-file: \(currentError("write", audit))")
        }
        if !gateway.backupDirectory.isEmpty, access("\(gateway.backupDirectory)/.", F_OK) != 0,
            errno == ENOTDIR
        {
            throw NodeStartError("backup-dir: \(currentError("create", gateway.backupDirectory))")
        }
        for proxy in gateway.proxies {
            let parts = proxy.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
            var address = in6_addr()
            let (family, bits) = proxy.contains(":") ? (AF_INET6, 128) : (AF_INET, 32)
            guard inet_pton(family, String(parts[0]), &address) == 1,
                parts.count == 1 || (0...bits).contains(Int(parts[1]) ?? -1)
            else {
                throw NodeStartError(
                    "http-trusted-proxies: '\(proxy)' is neither an IP address nor a network")
            }
        }
        guard gateway.algorithm != .none else { return }
        let key = try TextFile.read(gateway.keyFile + gateway.keySetFile)
        if gateway.algorithm.rawValue.hasPrefix("hs"), key.utf8.count(where: { $0 != 0x0A }) < 32 {
            throw NodeStartError(
                "http-jwt-key-file: \(gateway.algorithm) needs a random secret of at least 32 bytes"
            )
        }
    }

    /// These directories are created if they are missing, so a URL would go unnoticed.
    public static func checkDirectories(_ configuration: Configuration) throws {
        let paths = [
            ("dir", configuration.dir), ("backup-dir", configuration.gateway.backupDirectory),
        ]
        for (name, path) in paths where isRemoteLocation(path) {
            throw NodeStartError("\(name) must be a local path, not a URL")
        }
    }

    private static func checked(_ configuration: Configuration) -> Int32 {
        for warning in configuration.warnings { complain("warning: \(warning)") }
        say("configuration ok: node \(configuration.nodeName)", to: STDOUT_FILENO)
        return 0
    }

    private static func serve(
        _ configuration: Configuration, file: String, admin: any NodeAdministration.Type
    ) throws -> Int32 {
        SignalWatcher.ignoreBrokenPipes()
        // libuv uses half of its pool for name lookups: with the default of four threads, one name
        // without a reply would hold up all others. The pool has no other work, and its threads
        // start with the first lookup.
        setenv("UV_THREADPOOL_SIZE", "\(ServerLimits.lookupThreads)", 0)
        guard skein_lua_check_runtime() != 0 else {
            throw NodeStartError(
                "this program was linked with an unsupported build of Lua: use liblua5.1.a of Lua 5.1.5"
            )
        }
        let timerError = skein_preemption_start()
        guard timerError == 0 else {
            throw NodeStartError(
                "cannot create the timer for scripts: \(String(cString: strerror(timerError)))")
        }
        let sink = try LogSink(
            path: configuration.logfile, level: .init(configuration.loglevel),
            isJSON: configuration.logFormat == .json)
        defer { sink.flush(within: ServerLimits.logPartingTime) }
        skein_report_crashes(configuration.logfile)
        let log = Logger(sink)
        for warning in configuration.warnings { log.warning("configuration \(warning)") }
        for advice in ForeignData.advice(for: configuration.dir) {
            log.warning("redis-data-found \(advice)")
        }
        let host = try NodeHost.start(configuration, file: file, admin: admin, sink: sink)
        try host.watchSignals()
        maskHangup(SIG_UNBLOCK)
        try host.startFrontEnds()
        // With `join` only on the command line, the file alone would found another cluster.
        let fileFoundsAlone =
            !file.isEmpty && (try? unchecked(file))?.foundsAlone == true
        host.startJoining(mustRecordJoin: configuration.join && fileFoundsAlone)
        log.notice(
            """
            ready version=\(ServerVersion.skein) commit=\(BuildVersion.label) \
            node=\(configuration.nodeName) \
            clients=\(host.clientAddresses.joined(separator: ",")) dir=\(configuration.dir)
            """)
        let code = host.run()
        // The write-ahead log is closed: nothing that follows may keep the process alive.
        ExitLimit.begin(code: code, within: ServerLimits.partingTime)
        host.close()
        // The store's threads may still be inside its library, whose static destructors `exit` would run.
        guard host.storeThreads == nil else {
            host.sink.flush()
            _exit(code)
        }
        return code
    }

    private static func complain(_ text: String) { say("skein-server: \(text)", to: STDERR_FILENO) }

    private static func say(_ text: String, to descriptor: Int32) {
        var line = text + "\n"
        line.withUTF8 { _ = write(descriptor, $0.baseAddress!, $0.count) }
    }

    private static let nothingNamed = """
        no configuration was named. Try 'skein-server conf/skein.conf', or '--port 6379' for a node on the \
        defaults with its data in ./data; see --help
        """

    private static let usage = """
        Usage: skein-server FILE | - [--directive value ...] [--check-config]
               skein-server --directive value ... [--check-config]
               skein-server --version | --help

        Starts a node with the configuration in FILE (- reads it from standard input). Directives on
        the command line override the file, and also work without one. All others keep their defaults:

            skein-server conf/skein.conf --port 7000 --dir /var/lib/skein
            skein-server --port 7000

        At least one argument is required, because a node with default settings and an empty ./data
        is rarely what you want.

        conf/skein.conf explains every directive. --check-config validates the configuration, reports
        each problem with its file and line, and exits with 0 if the node would start.
        It does not examine the data directory: use 'skein check' for that.
        SIGTERM and SIGINT stop the node cleanly (a second signal stops it immediately). SIGHUP reopens
        the log file.
        """
}

extension Logger.Level {
    init(_ directive: LogLevel) {
        switch directive {
        case .debug: self = .debug
        case .verbose: self = .info
        case .notice: self = .notice
        case .warning: self = .warning
        }
    }
}
