internal import JSONCoding
internal import Kubernetes
internal import Manifests
internal import NodeControl
internal import Reconciliation

/// Manages one resource. Each pass observes, decides, writes the status and performs one action.
///
/// What it keeps between passes only paces it, so the process may exit at any point.
final class ClusterLoop {
    private static let idleIntervals = 5
    private static let pauseAfterAction = Duration.milliseconds(100)
    /// More actions in a row suggest a fight with another controller, and wait for the poll interval.
    private static let burstActionsMax = 30
    /// Fewer failed passes in a row do not show in the status.
    private static let failedPassesMin = 3
    /// Healthy clusters pass through these, so their events are no warnings.
    private static let startupReasons: Set = [
        "Founding", "Restoring", "Starting", "StandbyLoading", "Pending",
    ]

    private let supervisor: Supervisor
    private let control = NodeControl()
    private var resource: Object
    private var retries = Retries()
    private var events = Events()
    private var burst: Set<Action> = []
    private var failedPasses = 0

    private var client: APIClient { supervisor.client }
    private var label: String { "\(resource.namespace)/\(resource.name)" }

    init(_ resource: Object, _ supervisor: Supervisor) {
        self.resource = resource
        self.supervisor = supervisor
    }

    /// Returns when the resource is gone or the task is cancelled.
    func run() async {
        while !Task.isCancelled {
            do {
                guard
                    let current = try await client.get(
                        .cluster, resource.name, in: resource.namespace),
                    current.uid == resource.uid
                else { return }
                // The new spec may correct what failed.
                if current.generation != resource.generation { retries = Retries() }
                resource = current
                let decision = try await pass()
                failedPasses = 0
                await pause(after: decision)
            } catch is CancellationError {
                return
            } catch let error as APIError where error.isConflict {
                await supervisor.sleep(intervals: 1, unlessChanged: resource)
            } catch {
                await report(error)
                await supervisor.sleep(
                    intervals: backoff(after: failedPasses), unlessChanged: resource)
            }
        }
    }

    private func pass() async throws -> Decision {
        let manifests = try Manifests(
            resource: resource.json, operatorNamespace: supervisor.operatorNamespace)
        let inventory = try await Inventory(of: resource, manifests, client: client)
        var observation = inventory.observation(now: currentTime())
        let survey = await survey(inventory, observation)
        observation.nodes = survey?.nodes ?? [:]
        observation.nodeErrors = survey?.errors ?? [:]
        observation.cluster = survey?.cluster
        retries.expire(now: observation.now)
        observation.failures = retries.failures

        let decision = reconcile(manifests.spec, observation)
        let changes = try await write(decision.status)
        // Before the events, so that the observation is as fresh as possible.
        if let action = decision.action { try await perform(action, inventory, survey) }
        // An action says the same as Progressing.
        await announce(changes.filter { decision.action == nil || $0.type != .progressing })
        return decision
    }

    private func survey(_ inventory: Inventory, _ observation: Observation) async -> NodeSurvey? {
        guard let file = inventory.credentials?.contents.clusterSecretFile,
            let secret = ClusterSecret(file)
        else { return nil }
        return await control.observe(
            inventory.endpoints, secret: secret, clusterID: observation.status.clusterID)
    }

    private func pause(after decision: Decision) async {
        if decision.action == nil { burst = [] }
        if let action = decision.action, burst.count < Self.burstActionsMax,
            burst.insert(action).inserted
        {
            try? await Task.sleep(for: Self.pauseAfterAction)
            return
        }
        let status = decision.status
        let isIdle =
            decision.action == nil && status.health == .healthy
            && status[.progressing]?.status == false
        await supervisor.sleep(intervals: isIdle ? Self.idleIntervals : 1, unlessChanged: resource)
    }

    /// A process that was suspended may get here before its watchdog has run.
    private func checkLease() throws {
        guard supervisor.lease.isHeld, !Task.isCancelled else { throw CancellationError() }
    }

    private func perform(_ action: Action, _ inventory: Inventory, _ survey: NodeSurvey?)
        async throws
    {
        try checkLease()
        do {
            if case .trySetting(let name, let value, let via) = action, let survey {
                var status = Status(resource["status"])
                status.settings[name] = try await survey.trySetting(
                    name: name, value: value, via: via)
                _ = try await write(status)
            } else {
                try await inventory.perform(action, nodes: survey)
            }
            retries.succeeded(action)
            log("action", ["cluster": label, "name": action.name, "detail": "\(action)"])
            await record(action.reason, "\(action)", isWarning: false)
        } catch let error as APIError where error.isConflict {
            retries.conflicted(action, now: currentTime())
            log("action-outdated", ["cluster": label, "name": action.name])
        } catch {
            retries.failed(action, "\(error)", now: currentTime())
            log("action-failed", ["cluster": label, "name": action.name, "error": "\(error)"])
            await record("ActionFailed", "\(action): \(error)", isWarning: true)
        }
    }

    /// Returns the conditions whose status or reason has changed.
    private func write(_ status: Status) async throws -> [Condition] {
        let old = Status(resource["status"])
        guard status != old else { return [] }
        try checkLease()
        let selector = JSON.string("\(Manifests.clusterLabel)=\(resource.name)")
        resource = try await client.patch(
            resource, subresource: "status",
            ["status": .object(status.patch(from: old).fields + [("selector", selector)])])
        // The server silently drops unknown fields, but the action may rely on them.
        guard Status(resource["status"]) == status else {
            throw APIError(
                "the status was not stored in full: upgrade the CustomResourceDefinition")
        }
        return status.conditions.filter {
            $0.status != old[$0.type]?.status || $0.reason != old[$0.type]?.reason
        }
    }

    private func report(_ error: any Error) async {
        failedPasses += 1
        log("observation-failed", ["cluster": label, "error": "\(error)"])
        guard !(error is APIError) || failedPasses >= Self.failedPassesMin else { return }
        let failure =
            error as? ReconcileError
            ?? ReconcileError(
                reason: error is InvalidSpec ? "InvalidSpec" : "ObservationFailed",
                description: "\(error)")
        let status = failure.status(
            after: Status(resource["status"]), generation: resource.generation, now: currentTime())
        if let changes = try? await write(status) { await announce(changes) }
    }

    private func announce(_ conditions: [Condition]) async {
        func isWarning(_ condition: Condition) -> Bool {
            condition.type != .progressing && condition.status == (condition.type == .degraded)
                && !Self.startupReasons.contains(condition.reason)
        }
        // Conditions may share a message, and only the first becomes an event.
        for condition in conditions.filter(isWarning) + conditions.filter({ !isWarning($0) }) {
            log(
                "condition",
                [
                    "cluster": label, condition.type.rawValue: "\(condition.status)",
                    "reason": condition.reason, "message": condition.message,
                ])
            guard !condition.message.isEmpty else { continue }
            await record(condition.reason, condition.message, isWarning: isWarning(condition))
        }
    }

    private func record(_ reason: String, _ message: String, isWarning: Bool) async {
        guard
            let event = events.event(
                reason, message, isWarning: isWarning, about: resource, now: currentTime())
        else { return }
        do { try await client.create(.event, event) } catch {
            log("event-failed", ["cluster": label, "error": "\(error)"])
        }
    }
}

extension Action {
    /// The name of its case, such as `evictPod`. Reflection has none for the one case without values.
    fileprivate var name: String {
        Mirror(reflecting: self).children.first?.label ?? "createCredentials"
    }
}
