internal import Bytes
internal import Cluster
internal import Directives
internal import NodeCore
internal import Settings

// Run-time directives that the cluster has stored for all nodes.
//
// 1. A stored value takes precedence over the node's file. Once it is unset, the file's value applies again.
// 2. A node applies a value when it starts and when the value changes. In between, CONFIG SET may give it another.
// 3. A value that contradicts the node's other directives is ignored with a warning, and never keeps the node from starting.
extension Membership {
    private static let versionHold = "cluster-version-hold"

    /// Applies the stored directives that have changed since the last call.
    mutating func adoptStoredDirectives(of cluster: ClusterSettings, _ context: inout NodeContext) {
        let stored = cluster.storedDirectives
        var adopted = exchange(&settings.stored, with: stored)
        // A rise of the cluster version cannot be undone, so the release of an earlier hold does not cancel the file's.
        if settings.version == nil, settings.file.clusterVersionHold {
            adopted[Self.versionHold] = stored[Self.versionHold]
        }
        let changes: [[String]] = Directive.all.filter { stored[$0.name] != adopted[$0.name] }.map {
            [$0.name, stored[$0.name].map { $0.span.text } ?? $0.value(in: settings.file)]
        }
        // Some values are valid only together.
        if (try? context.configuration.set(Array(changes.joined()))) != nil { return }
        for change in changes {
            do { try context.configuration.set(change) } catch {
                context.log(
                    .warning, "setting-ignored directive=\(change[0]) reason=\"\(error.reply)\"")
            }
        }
    }

    /// The stored directives for which this node's file sets another value.
    func storedDifferences(from cluster: ClusterSettings) -> [String] {
        let stored = cluster.storedDirectives
        return Directive.all.filter { directive in
            guard let value = stored[directive.name] else { return false }
            return ![value.span.text, directive.defaultValue].contains(
                directive.value(in: settings.file))
        }.map(\.name)
    }
}
