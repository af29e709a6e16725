internal import Administration
public import Reconciliation

/// The Skein half of an `Observation`, and the means to act on the nodes that it describes.
public struct NodeSurvey: Sendable {
    /// `Observation.nodes`.
    public var nodes: [Int: Node] { reports.mapValues(\.node) }
    /// `Observation.nodeErrors`.
    public private(set) var errors: [Int: String] = [:]
    /// `Observation.cluster`.
    public private(set) var cluster: Cluster?
    private(set) var reports: [Int: NodeReport] = [:]

    init(_ outcomes: [Int: Result<NodeReport, AdminError>], clusterID: String?) {
        for (ordinal, outcome) in outcomes {
            switch outcome {
            case .success(let report): reports[ordinal] = report
            case .failure(let error): errors[ordinal] = error.description
            }
        }
        let statuses = reports.sorted { $0.key < $1.key }.map(\.value.status)
        let clusters = Dictionary(grouping: statuses.filter { !$0.cluster.isEmpty }, by: \.cluster)
        let chosen =
            clusters.first { $0.key == clusterID }
            ?? clusters.max { ($0.value.count, $0.key) < ($1.value.count, $1.key) }
        if let chosen, let status = ClusterStatus(chosen.value) {
            cluster = Cluster(chosen.key, status)
        }
    }
}

extension Cluster {
    fileprivate init(_ id: String, _ status: ClusterStatus) {
        let health: Health =
            switch status.verdict {
            case .healthy: .healthy
            case .degraded: .degraded
            case .unavailable: .unavailable
            }
        self.init(
            id: id, health: health, isSafeToStopNode: status.isSafeToStopNode,
            replicationFactor: status.replicationFactor,
            members: status.nodes.map {
                Member(
                    name: $0.member.name, number: $0.member.number, state: $0.state,
                    isDrained: $0.member.flags.contains("drained"),
                    isLeaving: $0.member.flags.contains("leaving"), replicas: $0.replicas)
            },
            archive: status.archive.map {
                Archive(
                    url: $0.url, lagSeconds: $0.lagMilliseconds / 1000, baseTime: $0.baseTime,
                    error: $0.error)
            },
            standby: status.standby.map { Standby(url: $0.url, state: $0.state, error: $0.error) })
        reasons = status.reasons
    }
}
