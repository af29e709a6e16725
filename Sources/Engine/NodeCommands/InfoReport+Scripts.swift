internal import Commands
internal import Raft
internal import Replication
internal import Scripting

extension InfoReport {
    /// What scripts take. Interpreters exist only where a leader or a coordinator has run one.
    static func scripts(_ node: borrowing NodeState) -> [String] {
        let interpreters = node.scripts.memory.usedBytes
        var (texts, scripts, functions, libraries) = (0, 0, 0, 0)
        for group in node.replicas.ids.data {
            texts += node.replicas[group].state.context.scripts.byteCount
            scripts = max(scripts, node.replicas[group].state.context.scripts.scriptCount)
            functions = max(functions, node.replicas[group].state.context.scripts.functionCount)
            libraries = max(libraries, node.replicas[group].state.context.scripts.libraries.count)
        }
        return [
            "used_memory_lua:\(interpreters)", "used_memory_vm_total:\(interpreters)",
            "used_memory_scripts:\(texts)", "number_of_cached_scripts:\(scripts)",
            "number_of_functions:\(functions)", "number_of_libraries:\(libraries)",
        ]
    }
}
