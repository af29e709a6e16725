internal import Cluster
internal import Directives
@_spi(Admin) internal import Engine
internal import Membership
internal import NodeCore
internal import RESP
internal import Sessions

// What makes `skein config set` last. These are forms of CONFIG SET, so that they need exactly its permission.
//
//     CONFIG SET STORE directive ...    stores this node's present values for all nodes
//     CONFIG SET UNSET directive ...    removes the stored values, so that each node's file applies again
extension Engine {
    mutating func changeStoredDirectives(_ index: Int, _ request: NodeRequest) -> NodeCommandStep? {
        guard let map = membership.map, map.clusterVersion >= ClusterSettings.storedSince else {
            return reply(
                index,
                "ERR Directives are stored only from cluster version \(ClusterSettings.storedSince)"
            )
        }
        var stored = map.settings.storedDirectives
        for at in 3..<request.count {
            guard let directive = Directive.named(request.text(at)) else {
                return reply(index, "ERR Unknown directive '\(request.shown(at))'")
            }
            guard directive.change == .atRunTime, !directive.isOfCluster else {
                let reason =
                    directive.isOfCluster
                    ? "is cluster-wide, so no file applies. Set the value that you want"
                    : "comes only from each node's file"
                return reply(index, "ERR \(directive.name) \(reason)")
            }
            stored[directive.mainName] =
                request.word(2) == "store"
                ? Array(directive.value(in: context.configuration).utf8) : nil
        }
        let values = ClusterSettings.values(storing: stored)
        switch changeSettings(index, request, { _ in .success((values, 0)) }) {
        case nil: return nil
        case .failure(let refusal): return reply(index, refusal.error)
        case .success: return reply(index) { $0.ok() }
        }
    }
}
