internal import Commands
@_spi(Admin) internal import Engine
internal import Groups
internal import NodeCore
internal import Replication
internal import Scripting

extension InfoReport {
    /// Resources used by scripts. Interpreters exist only where a leader or a coordinator has run a script.
    static func scripts(_ engine: borrowing Engine) -> [String] {
        let interpreters = engine.context.scriptMemory.usedBytes
        var (texts, scripts, functions, libraries) = (0, 0, 0, 0)
        for group in engine.groups.replicas.ids.data {
            texts += engine.groups.replicas[group].state.context.scripts.byteCount
            scripts = max(scripts, engine.groups.replicas[group].state.context.scripts.scriptCount)
            functions = max(
                functions, engine.groups.replicas[group].state.context.scripts.functionCount)
            libraries = max(
                libraries, engine.groups.replicas[group].state.context.scripts.libraries.count)
        }
        return [
            "used_memory_lua:\(interpreters)", "used_memory_vm_total:\(interpreters)",
            "used_memory_scripts:\(texts)", "number_of_cached_scripts:\(scripts)",
            "number_of_functions:\(functions)", "number_of_libraries:\(libraries)",
        ]
    }
}
