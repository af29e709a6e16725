internal import Bytes
internal import Commands
internal import RESP
internal import Scripting

/// What needs the interpreter besides running a script: loading scripts and libraries of functions. The
/// interpreter only checks them here; the registry keeps their text.
extension ScriptRunner {
    /// FCALL.
    mutating func callFunction(
        _ request: Request, _ call: ScriptCall, _ state: inout ReplicatedState
    ) {
        guard let (position, function) = state.context.scripts.function(request[1]) else {
            state.context.reply.error("ERR Function not found")
            return
        }
        let library = state.context.scripts.libraries[position]
        machine.start(
            call, request, flags: function.flags, library: library.code.span,
            generation: UInt64(state.context.scripts.librariesVersion))
    }

    /// SCRIPT LOAD.
    mutating func loadScript(
        _ body: Span<UInt8>, _ task: inout ScriptTask, _ state: inout ReplicatedState
    ) throws(ScriptProblem) {
        let digest = try machine.digest(of: body)
        guard !state.context.scripts.contains(digest) else {
            return adopt(script: body.copied, digest, in: &task, &state)
        }
        guard state.context.scripts.hasCapacity(for: body.count) else {
            throw ScriptProblem(text: ScriptRegistry.fullError)
        }
        task.pending = .loaded(body.copied, digest)
        machine.startCompiling(body, named: digest)
    }

    /// Completes a SCRIPT LOAD.
    mutating func adopt(
        script: [UInt8], _ digest: SHA1, in task: inout ScriptTask, _ state: inout ReplicatedState
    ) {
        adopt([Array("SCRIPT".utf8), Array("LOAD".utf8), script], in: &task, &state)
        let hex = digest.hex
        state.context.reply.bulk(hex.span)
    }

    /// FUNCTION LOAD.
    mutating func loadLibrary(
        _ request: Request, _ task: inout ScriptTask, _ state: inout ReplicatedState
    ) throws(ScriptProblem) {
        var policy = Functions.RestorePolicy.append
        for position in 2..<request.count - 1 {
            if request.matches(position, "replace") {
                policy = .replace
            } else if request.matches(position, Functions.sharedOption) {
                policy = .shared
            } else {
                throw ScriptProblem(text: "ERR Unknown option given: \(request[position].text)")
            }
        }
        let libraries = PendingLibraries(
            isRestore: false, policy: policy,
            unchecked: [request[request.count - 1].copied], registry: state.context.scripts)
        proceed(with: libraries, &task, &state)
    }

    /// FUNCTION RESTORE. Nothing changes unless all libraries can be loaded.
    mutating func restoreLibraries(
        _ request: Request, _ task: inout ScriptTask, _ state: inout ReplicatedState
    ) throws(ScriptProblem) {
        let (codes, policy) = try Functions.parseRestore(request)
        var libraries = PendingLibraries(
            isRestore: true, policy: policy, unchecked: codes[...], registry: state.context.scripts)
        if policy == .flush { libraries.registry.removeLibraries() }
        proceed(with: libraries, &task, &state)
    }

    /// Takes a library that the interpreter has checked.
    mutating func add(
        _ library: ScriptLibrary, to libraries: consuming PendingLibraries,
        _ task: inout ScriptTask, _ state: inout ReplicatedState
    ) {
        let known = libraries.registry.library(library.name)
        let isRepeated =
            libraries.policy == .shared
            && known.map { libraries.registry.libraries[$0].code } == library.code
        if let refusal = libraries.registry.refusal(
            of: library, replaces: libraries.policy == .replace || isRepeated)
        {
            return state.context.reply.error(text: refusal)
        }
        libraries.registry.add(library)
        libraries.checked.append(library)
        proceed(with: libraries, &task, &state)
    }

    /// Checks the next library, or adopts all of them and replies.
    private mutating func proceed(
        with libraries: consuming PendingLibraries, _ task: inout ScriptTask,
        _ state: inout ReplicatedState
    ) {
        if let code = libraries.unchecked.popFirst() {
            task.pending = .libraries(libraries)
            return machine.startChecking(library: code)
        }
        let load = [Array("FUNCTION".utf8), Array("LOAD".utf8)]
        if libraries.policy == .flush { adopt(load + [[]], in: &task, &state) }
        for library in libraries.checked {
            var encoded = ByteBuffer()
            library.encode(into: &encoded)
            adopt(load + [encoded.copyBytes()], in: &task, &state)
        }
        guard !libraries.isRestore else { return state.context.reply.ok() }
        let name = libraries.checked[0].name
        state.context.reply.bulk(name.span)
    }
}
