internal import Scripting

/// What all scripts on this node share, in whichever group they run.
struct NodeScripts {
    let memory = ScriptMemory()
    var log = ScriptLog()
    var scheduler = ScriptScheduler()
}
