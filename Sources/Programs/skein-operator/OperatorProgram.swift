internal import ArgumentParser
internal import Controller
internal import FoundationEssentials
internal import Glibc
internal import Kubernetes
internal import UnixSignals

@main
struct OperatorProgram: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "skein-operator",
        abstract: "Runs the Skein clusters that SkeinCluster resources describe.",
        discussion:
            "Runs in a pod, with its service account, until SIGTERM. See docs/operating/kubernetes.md.",
        version: "skein-operator 0.2.0")

    @Option(help: "Manage only the clusters in this namespace. (default: all namespaces)")
    var namespace: String?

    @Option(
        help:
            "How often to look at a cluster that is changing. For the others, the interval is five times as long."
    )
    var pollIntervalMs = 1000

    @Option(
        help: "How long another pod of the operator waits before it replaces one that has failed.")
    var leaseSeconds = 15

    func validate() throws {
        guard 10...60_000 ~= pollIntervalMs else {
            throw ValidationError("--poll-interval-ms must be from 10 to 60000.")
        }
        guard 2...3600 ~= leaseSeconds else {
            throw ValidationError("--lease-seconds must be from 2 to 3600.")
        }
        guard namespace != "" else { throw ValidationError("--namespace must not be empty.") }
    }

    func run() async throws {
        let signals = await UnixSignalsSequence(trapping: .sigterm, .sigint)
        let account = try ServiceAccount()
        guard let identity = ProcessInfo.processInfo.environment["POD_NAME"], !identity.isEmpty
        else {
            throw ValidationError("POD_NAME must be the name of the operator's pod.")
        }
        // With its own connection, a renewal never queues behind other requests.
        let lease = Lease(
            "skein-operator", in: account.namespace, identity: identity, seconds: leaseSeconds,
            client: account.makeClient())
        let supervisor = Supervisor(
            client: account.makeClient(), lease: lease, namespace: namespace,
            operatorNamespace: account.namespace, pollInterval: .milliseconds(pollIntervalMs))
        log("started", ["version": Self.configuration.version, "pod": identity])

        let renewals = Task { await keepRenewing(lease) }
        let work = Task { await lead(supervisor, lease) }
        for await _ in signals { break }
        for task in [work, renewals] {
            task.cancel()
            await task.value
        }
        do { try await lease.release() } catch { log("lease-failed", ["error": "\(error)"]) }
        log("stopped")
        withExtendedLifetime(supervisor) { _exit(0) }
    }

    private func keepRenewing(_ lease: Lease) async {
        while !Task.isCancelled {
            do { try await lease.renew() } catch is CancellationError { return } catch {
                log("lease-failed", ["error": "\(error)"])
            }
            try? await Task.sleep(for: lease.renewalInterval)
        }
    }

    /// Exits when the lease is lost, which is the surest way to stop whatever is in flight.
    private func lead(_ supervisor: Supervisor, _ lease: Lease) async {
        while !lease.isHeld {
            do { try await Task.sleep(for: .milliseconds(100)) } catch { return }
        }
        log("lease-acquired")
        let watchdog = Task {
            while lease.isHeld { try await Task.sleep(for: lease.renewalInterval / 4) }
            try Task.checkCancellation()
            log("lease-lost")
            _exit(1)
        }
        await supervisor.run()
        watchdog.cancel()
    }
}
