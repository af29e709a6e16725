internal import Kubernetes
internal import Reconciliation

/// Something that the operator cannot work around. The status shows it.
struct ReconcileError: Error, CustomStringConvertible {
    let reason: String
    let description: String

    static func foreign(_ object: Object) -> ReconcileError {
        ReconcileError(
            reason: "NameInUse",
            description:
                "\(object.kind.name) \(object.name) exists and does not belong to this cluster")
    }

    /// The status of a cluster that cannot be observed. A condition that is absent counts as unknown.
    func status(after old: Status, generation: Int, now: Int) -> Status {
        var status = old
        status.observedGeneration = generation
        status.health = .unknown
        status.conditions = [(Condition.Kind.progressing, false), (.degraded, true)].map {
            type, value in
            let since = old[type]?.status == value ? old[type]?.lastTransitionTime : nil
            return Condition(
                type: type, status: value, reason: reason, message: description,
                lastTransitionTime: since ?? now)
        }
        return status
    }
}
