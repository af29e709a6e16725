internal import Scripting

/// What all scripts on this node share, in whichever group they run.
struct NodeScripts {
    let memory = ScriptMemory()
    var log = ScriptLog()
    var scheduler = ScriptScheduler()

    /// Gives the interpreters a quarter of the process's memory, and at most 1 GiB.
    ///
    /// - Parameter processBytes: 0 if it is not known.
    func limitMemory(toShareOf processBytes: Int) {
        if processBytes > 0 { memory.bytesMax = min(processBytes / 4, 1 << 30) }
    }
}
