public import Kubernetes
internal import Synchronization

extension Kind {
    static let cluster = Kind("SkeinCluster", "skein.dev/v1alpha1")
}

/// Runs a `ClusterLoop` for each resource in a task of its own, so that no cluster delays another.
public final class Supervisor: Sendable {
    let client: APIClient
    let lease: Lease
    let operatorNamespace: String
    let pollInterval: Duration
    private let namespace: String?
    /// The resource versions of the last list, by UID.
    private let versions = Mutex<[String: String]>([:])
    private let running = Mutex<Set<String>>([])

    /// Without `namespace`, it manages the resources of all namespaces.
    public init(
        client: APIClient, lease: Lease, namespace: String?, operatorNamespace: String,
        pollInterval: Duration
    ) {
        self.client = client
        self.lease = lease
        self.namespace = namespace
        self.operatorNamespace = operatorNamespace
        self.pollInterval = pollInterval
    }

    /// Returns when it has been cancelled and nothing is in flight.
    public func run() async {
        await withDiscardingTaskGroup { group in
            var failures = 0
            while !Task.isCancelled {
                do {
                    for resource in try await newResources() {
                        group.addTask {
                            await ClusterLoop(resource, self).run()
                            self.running.withLock { _ = $0.remove(resource.uid) }
                        }
                    }
                    failures = 0
                } catch {
                    failures += 1
                    log("list-failed", ["error": "\(error)"])
                }
                try? await Task.sleep(for: pollInterval * backoff(after: failures))
            }
        }
    }

    /// Sleeps for this many poll intervals, or until the resource changes.
    func sleep(intervals: Int, unlessChanged resource: Object) async {
        for _ in 0..<intervals {
            // The jitter spreads the clusters' requests over time.
            try? await Task.sleep(for: pollInterval * Double.random(in: 0.9...1.1))
            if versions.withLock({ $0[resource.uid] }) != resource.resourceVersion { return }
        }
    }

    private func newResources() async throws -> [Object] {
        let resources = try await client.list(.cluster, in: namespace)
        versions.withLock { $0 = Dictionary(resources.map { ($0.uid, $0.resourceVersion) }) { $1 } }
        return running.withLock { running in resources.filter { running.insert($0.uid).inserted } }
    }
}

/// The factor by which a delay grows after consecutive failures: from 1 to 16.
func backoff(after failures: Int) -> Int { 1 << min(failures, 4) }
