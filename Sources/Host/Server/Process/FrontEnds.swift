internal import Bytes
internal import Logging
internal import Settings
internal import UV

/// The processes that translate other protocols for a node: the HTTP gateway and the etcd front end.
struct FrontEnds {
    private struct Launch {
        let arguments: [String]
        /// The arguments whose change is worth a restart, which ends all of the process's connections.
        let essentials: [String]
    }

    private let program: String
    private let addresses: [Address]
    private let token: String
    private let log: Logger
    private var running: [String: (keeper: GatewaySupervisor, essentials: [String])] = [:]
    /// The etcd front end's last command, and how many calls of `killIfSilent` have found no later one.
    private var silence: (since: Instant?, checks: Int) = (nil, 0)

    /// - Parameters:
    ///   - addresses: where the node serves clients without redirecting them.
    ///   - token: the secret of SKEIN.PROXY.
    init(program: String, addresses: [Address], token: String, _ log: Logger) {
        self.program = program
        self.addresses = addresses
        self.token = token
        self.log = log
    }

    /// Starts, restarts and stops the processes as the configuration demands. Waits for none.
    mutating func follow(_ configuration: Configuration, _ clients: ClientListener) throws(UVError)
    {
        let etcd = try etcd(configuration, clients)
        for (role, launch) in [("gateway", http(configuration)), ("etcd", etcd)]
        where launch?.essentials != running[role]?.essentials {
            guard let launch else {
                running.removeValue(forKey: role)?.keeper.stop()
                continue
            }
            let keeper = try GatewaySupervisor(
                role: role, program: program, arguments: launch.arguments,
                secrets: [
                    "SKEIN_GATEWAY_TOKEN=\(token)",
                    "SKEIN_OTLP_ENDPOINT=\(configuration.gateway.traceEndpoint)",
                ], log)
            running.updateValue((keeper, launch.essentials), forKey: role)?.keeper.stop()
        }
    }

    /// Kills an etcd front end that has missed its heartbeats, so that its clients move on. Returns true if `follow` must then start
    /// another. Call it once a second. It counts these calls, because a node that was blocked itself has not read the heartbeats yet.
    mutating func killIfSilent(heardAt: Instant?, limit: Interval) -> Bool {
        silence = (heardAt, heardAt != nil && heardAt == silence.since ? silence.checks + 1 : 0)
        guard silence.checks >= max(5, Int(limit.milliseconds / 1000)),
            let process = running.removeValue(forKey: "etcd")
        else { return false }
        log.warning("etcd-front-end-silent seconds=\(silence.checks) effect=\"it is restarted\"")
        silence = (nil, 0)
        process.keeper.kill()
        return true
    }

    /// Tells all processes to end. Call it once.
    func stop() {
        for process in running.values { process.keeper.stop() }
    }

    private func http(_ configuration: Configuration) -> Launch? {
        guard !configuration.httpPorts.isEmpty else { return nil }
        return Launch(
            arguments: GatewaySupervisor.arguments(addresses, configuration.httpPorts)
                + GatewaySupervisor.arguments(configuration)
                + (configuration.protectedMode ? [] : ["--unprotected"]),
            essentials: GatewaySupervisor.tlsArguments(
                configuration, usesTLS: configuration.gateway.usesTLS))
    }

    /// It learns its ports from the node, so that tenants come and go without a restart.
    private func etcd(_ configuration: Configuration, _ clients: ClientListener) throws(UVError)
        -> Launch?
    {
        let etcd = configuration.etcd
        guard !etcd.listeners.isEmpty else { return nil }
        let essentials =
            GatewaySupervisor.flags(configuration, usesTLS: etcd.usesTLS)
            + GatewaySupervisor.tlsArguments(configuration, usesTLS: etcd.usesTLS, isStrict: true)
        let node = try clients.frontEndAddress(secure: configuration.port == 0)
        let command = ["etcd", "--progress-interval=\(etcd.progressInterval.milliseconds)"]
        return Launch(
            arguments: command + GatewaySupervisor.arguments(addresses, [], node: node) + essentials
                + GatewaySupervisor.logArguments(configuration), essentials: essentials)
    }
}
