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
    mutating func follow(_ configuration: Configuration) throws(UVError) {
        for (role, launch) in [("gateway", http(configuration)), ("etcd", etcd(configuration))]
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

    /// Tells all processes to end. Call it once.
    func stop() {
        for process in running.values { process.keeper.stop() }
    }

    private func http(_ configuration: Configuration) -> Launch? {
        guard !configuration.httpPorts.isEmpty else { return nil }
        return Launch(
            arguments: GatewaySupervisor.arguments(addresses, configuration.httpPorts)
                + GatewaySupervisor.arguments(configuration),
            essentials: GatewaySupervisor.tlsArguments(
                configuration, usesTLS: configuration.gateway.usesTLS))
    }

    /// It learns its ports from the node, so that tenants come and go without a restart.
    private func etcd(_ configuration: Configuration) -> Launch? {
        let etcd = configuration.etcd
        guard !etcd.listeners.isEmpty else { return nil }
        let essentials =
            GatewaySupervisor.flags(configuration, usesTLS: etcd.usesTLS)
            + GatewaySupervisor.tlsArguments(configuration, usesTLS: etcd.usesTLS, isStrict: true)
        let command = ["etcd", "--progress-interval=\(etcd.progressInterval.milliseconds)"]
        return Launch(
            arguments: command + GatewaySupervisor.arguments(addresses, []) + essentials
                + GatewaySupervisor.logArguments(configuration), essentials: essentials)
    }
}
