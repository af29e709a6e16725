public import Bytes
internal import CScripting
public import Commands
public import RESP
internal import Store

/// What a slice led to. All cases but `paused` end the run.
public enum ScriptProgress: Sendable, Equatable {
    /// Call `resume` again.
    case paused
    /// The script or function has run, and its reply was appended to the context's. That may be an error.
    case finished
    /// The script of `startCompiling` is valid.
    case compiled
    /// The library of `startChecking` is valid.
    case checked(ScriptLibrary)
    /// The code or the call is invalid, and has not run.
    case refused(ScriptProblem)
    /// The script has exceeded a limit. The caller must roll back its writes.
    case aborted(ScriptProblem)
    /// Only in the mode `.read`: the script was about to write or publish, or has found a key that is past due (see
    /// `Outcome.needsTime`). It has ended without a reply or an effect.
    case needsLog
}

/// Compiles and runs scripts and functions in Lua 5.1, one at a time and in slices.
///
/// It holds no replicated state, only a cache of compiled code, which it may drop between any two runs. Between the slices
/// of a run the caller must not change the keys, and must keep the context's mode.
public struct ScriptMachine: ~Copyable {
    /// The longest script or library, in bytes.
    public static let codeBytesMax = Int(SKEIN_CODE_BYTES_MAX)
    /// The longest reply of a script, in bytes.
    public static let replyBytesMax = 32 << 20
    /// What the top level of a library may execute when it is checked: about half a second, as in Redis.
    private static let loadingInstructionsMax = 50_000_000
    /// What it may allocate then, besides its compiled code.
    private static let loadingBytesMax = 8 << 20
    /// The cache of scripts is dropped when it has grown to this.
    private static let cacheBytesMax = 32 << 20

    private static let lastScriptBytesMax = 16 << 10

    /// What the run is for.
    private enum Goal {
        case script(SHA1, isCalled: Bool)
        /// The name is in lowercase.
        case function([UInt8])
        case check(name: [UInt8], code: [UInt8])
    }

    private enum Phase {
        case idle
        /// The result is known, and `resume` has only to return it.
        case decided(ScriptProgress)
        case compiling(Goal)
        case loading(Goal, instructionsLeft: Int)
        case calling
    }

    private let memory: ScriptMemory
    private var scripts: Interpreter?
    private var functions: Interpreter?
    /// Of the libraries that `functions` has loaded.
    private var generation: UInt64 = 0
    /// The interpreter of the run. A library is checked in one of its own.
    private var current: Interpreter?
    private var phase = Phase.idle
    private var lastScript = ByteBuffer()
    private var lastDigest: SHA1?
    private let addressOnly = AddressOnly()

    public init(memory: ScriptMemory) { self.memory = memory }

    /// The memory of the cached code, in bytes.
    public var byteCount: Int { (scripts?.byteCount ?? 0) + (functions?.byteCount ?? 0) }

    /// Whether a run was started and has not ended.
    public var isRunning: Bool { if case .idle = phase { false } else { true } }

    /// Frees the compiled scripts, the loaded libraries, or both. Does not affect a run.
    public mutating func dropCache(ofScripts: Bool = true, ofFunctions: Bool = true) {
        if ofScripts { scripts = nil }
        if ofFunctions { functions = nil }
    }

    /// The name of a script. Refuses one that is too long before it spends time on it.
    public static func digest(of script: Span<UInt8>) throws(ScriptProblem) -> SHA1 {
        try checkLength(script)
        return SHA1(of: script)
    }

    /// Returns the SHA-1 name of a script. A short script that is sent twice in a row is compared instead of being
    /// hashed again.
    public mutating func digest(of script: Span<UInt8>) throws(ScriptProblem) -> SHA1 {
        if let lastDigest, ContentOrder.equal(lastScript.readable, script) { return lastDigest }
        let digest = try Self.digest(of: script)
        if script.count <= Self.lastScriptBytesMax {
            lastScript.truncate(to: 0)
            lastScript.append(script)
            lastDigest = digest
        }
        return digest
    }

    // MARK: Starting

    /// Begins a run of EVAL, EVALSHA or their variants.
    ///
    /// - Parameters:
    ///   - request: `EVAL script numkeys key ... argument ...` or `EVALSHA sha1 ...`. It need not live on.
    ///   - body: the script.
    ///   - digest: its SHA-1.
    public mutating func start(
        _ call: ScriptCall, _ request: Request, body: Span<UInt8>, named digest: SHA1
    ) {
        invariant(!isRunning, "a script started while another one runs")
        do {
            let keyCount = try Self.keyCount(of: request, misspelt: ErrorText.notAnInteger)
            let (flags, start) = try ScriptFlags.parse(body)
            let mayWrite = try Self.mayWrite(call, flags)
            let (interpreter, handle) = try interpreter(forScript: digest)
            let name = digest.hex
            interpreter.prepareCall(
                name.span, request, keyCount: keyCount, call.allowing(flags), mayWrite: mayWrite)
            if let handle { return startCall(handle) }
            compile(body.extracting(droppingFirst: start), for: .script(digest, isCalled: true))
        } catch {
            phase = .decided(.refused(error))
        }
    }

    /// Begins a run of FCALL or FCALL_RO.
    ///
    /// - Parameters:
    ///   - request: `FCALL function numkeys key ... argument ...`.
    ///   - flags: the function's.
    ///   - library: the code of the library that has the function.
    ///   - generation: another number after each change of the libraries. The machine then forgets those
    ///     that it has loaded.
    public mutating func start(
        _ call: ScriptCall, _ request: Request, flags: ScriptFlags, library: Span<UInt8>,
        generation: UInt64
    ) {
        invariant(!isRunning, "a function started while a script runs")
        do {
            let keyCount = try Self.keyCount(
                of: request, misspelt: "ERR Bad number of keys provided")
            let mayWrite = try Self.mayWrite(call, flags)
            if generation != self.generation {
                functions = nil
                self.generation = generation
            }
            let interpreter = try use(functions, SKEIN_FUNCTIONS)
            functions = interpreter
            interpreter.prepareCall(
                request[1], request, keyCount: keyCount, call.allowing(flags), mayWrite: mayWrite)
            let name = ScriptLibrary.Function.key(for: request[1])
            if let handle = interpreter.functions[name] { return startCall(handle) }
            compile(ScriptLibrary.body(of: library), for: .function(name))
        } catch {
            phase = .decided(.refused(error))
        }
    }

    /// Begins to compile a script without running it, for SCRIPT LOAD.
    public mutating func startCompiling(_ body: Span<UInt8>, named digest: SHA1) {
        invariant(!isRunning, "a compilation started while a script runs")
        do {
            let (_, start) = try ScriptFlags.parse(body)
            guard try interpreter(forScript: digest).handle == nil else {
                phase = .decided(.compiled)
                return
            }
            compile(body.extracting(droppingFirst: start), for: .script(digest, isCalled: false))
        } catch {
            phase = .decided(.refused(error))
        }
    }

    /// Begins to load a library, to see which functions it registers: for FUNCTION LOAD.
    public mutating func startChecking(library code: [UInt8]) {
        invariant(!isRunning, "a library loaded while a script runs")
        do {
            try Self.checkLength(code.span)
            let name = try ScriptLibrary.name(inFirstLineOf: code.span)
            // Every group checks the library, and all must agree. So what other scripts use must not matter.
            try use(nil, SKEIN_FUNCTIONS).ownBytesMax = Self.loadingBytesMax + 16 * code.count
            compile(ScriptLibrary.body(of: code.span), for: .check(name: name, code: code))
        } catch {
            phase = .decided(.refused(error))
        }
    }

    private mutating func interpreter(
        forScript digest: SHA1
    ) throws(ScriptProblem) -> (interpreter: Interpreter, handle: Interpreter.Handle?) {
        let handle = scripts?.scripts[digest]
        if handle == nil, scripts?.byteCount ?? 0 > Self.cacheBytesMax { scripts = nil }
        let interpreter = try use(scripts, SKEIN_SCRIPTS)
        scripts = interpreter
        return (interpreter, handle)
    }

    /// Makes a cached interpreter the current one, or else a new one.
    private mutating func use(
        _ cached: Interpreter?, _ purpose: skein_purpose
    ) throws(ScriptProblem) -> Interpreter {
        guard let interpreter = cached ?? Interpreter(purpose, memory) else {
            throw ScriptProblem(text: "ERR Error running script, not enough memory")
        }
        current = interpreter
        return interpreter
    }

    private mutating func compile(_ code: Span<UInt8>, for goal: Goal) {
        current?.startCompiling(code)
        phase = .compiling(goal)
    }

    private mutating func startCall(_ handle: Interpreter.Handle) {
        current?.startCall(handle)
        phase = .calling
    }

    // MARK: Running

    /// Runs one slice.
    ///
    /// - Parameters:
    ///   - instructions: the budget, in instructions of Lua, from which the slice's cost is subtracted. A command counts
    ///     as 50 or more. Where preemption is on, time counts as well, and the result may be far below zero.
    ///   - context: what commands work on. The caller sets the mode; the machine sets the database and
    ///     the seed of each command.
    ///   - effects: gets the write commands.
    public mutating func resume(
        instructions: inout Int, _ context: inout CommandContext, _ effects: inout ScriptEffects
    ) -> ScriptProgress {
        while true {
            if case .decided(let result) = phase { return end(result) }
            guard let interpreter = current else { invariantFailed("no script to resume") }
            let before = instructions
            let progress = interpreter.resume(&instructions, &context, &effects)
            switch progress {
            case SKEIN_PAUSED: return paused(after: before - instructions)
            case SKEIN_ABORTED:
                return end(.aborted(ScriptProblem(text: interpreter.output.text)), keeps: false)
            case SKEIN_STOPPED:
                let problem = interpreter.stopReason.map(ScriptProblem.init)
                return end(problem.map { .aborted($0) } ?? .needsLog, keeps: interpreter.cancel())
            default: break
            }
            if case .calling = phase {
                context.reply.raw(interpreter.output)
                return end(.finished)
            }
            advance(interpreter, hasSucceeded: progress == SKEIN_SUCCEEDED)
        }
    }

    private mutating func paused(after cost: Int) -> ScriptProgress {
        guard case .loading(let goal, let left) = phase, case .check = goal else { return .paused }
        phase = .loading(goal, instructionsLeft: left - cost)
        guard left <= cost else { return .paused }
        let text = "ERR Error registering functions: ERR FUNCTION LOAD timeout"
        return end(.refused(ScriptProblem(text: text)), keeps: false)
    }

    /// Continues after the code was compiled or the library loaded.
    private mutating func advance(_ interpreter: Interpreter, hasSucceeded: Bool) {
        switch phase {
        case .compiling(.script(let digest, let isCalled)):
            guard hasSucceeded else {
                return refuse("Error compiling script (new function): " + interpreter.output.text)
            }
            interpreter.scripts[digest] = interpreter.handle
            if isCalled { startCall(interpreter.handle) } else { phase = .decided(.compiled) }
        case .compiling(let goal):
            guard hasSucceeded else {
                return refuse("Error compiling function: " + interpreter.output.text)
            }
            interpreter.startLoading()
            phase = .loading(goal, instructionsLeft: Self.loadingInstructionsMax)
        case .loading(let goal, _):
            guard hasSucceeded else {
                return refuse("Error registering functions: " + interpreter.output.text)
            }
            loaded(ScriptLibrary.Function.list(in: interpreter.output), for: goal, in: interpreter)
        case .idle, .decided, .calling: invariantFailed("a script that is not being prepared")
        }
    }

    private mutating func loaded(
        _ list: [(function: ScriptLibrary.Function, handle: Interpreter.Handle)], for goal: Goal,
        in interpreter: Interpreter
    ) {
        switch goal {
        case .check(let name, let code):
            guard !list.isEmpty else { return refuse("No functions registered") }
            let library = ScriptLibrary(name: name, code: code, functions: list.map(\.function))
            phase = .decided(.checked(library))
        case .function(let name):
            for (function, handle) in list {
                interpreter.functions[ScriptLibrary.Function.key(for: function.name.span)] = handle
            }
            guard let handle = interpreter.functions[name] else {
                return refuse("The library did not register the function again")
            }
            startCall(handle)
        case .script: invariantFailed("a script was loaded as a library")
        }
    }

    private mutating func refuse(_ reason: String) {
        phase = .decided(.refused(ScriptProblem(text: "ERR " + reason)))
    }

    /// - Parameter keeps: whether the interpreter can be used again.
    private mutating func end(_ result: ScriptProgress, keeps: Bool = true) -> ScriptProgress {
        phase = .idle
        guard let interpreter = current.take() else { return result }
        if keeps, !interpreter.isBloated, memory.mayStayIdle(interpreter.byteCount) {
            interpreter.releaseBuffers()
        } else {
            dropCache(ofScripts: interpreter === scripts, ofFunctions: interpreter === functions)
        }
        return result
    }

    /// Ends a run, for SCRIPT KILL or because it has become pointless. Nothing in a script can prevent
    /// that. The caller must roll back its writes.
    public mutating func abandon() {
        invariant(isRunning, "no script to abandon")
        _ = end(.finished, keeps: current?.cancel() == true)
    }

    /// Abandons a run, and returns the error for its client, which names the line where the script was.
    public mutating func kill() -> ScriptProblem {
        let place = current?.place(in: current === scripts ? "@user_script" : "@user_function")
        abandon()
        return ScriptProblem(text: "ERR Script killed by user with SCRIPT KILL..." + (place ?? ""))
    }

    // MARK: Checks

    /// The error for EVALSHA of an unknown script. As in Redis, a wrong number of keys is noticed first if the digest has the
    /// right length.
    public static func error(forUnknown request: Request) -> String {
        do {
            if request[1].count == 40 {
                _ = try keyCount(of: request, misspelt: ErrorText.notAnInteger)
            }
            return "NOSCRIPT No matching script. Please use EVAL."
        } catch {
            return error.text
        }
    }

    private static func checkLength(_ code: Span<UInt8>) throws(ScriptProblem) {
        guard code.count > codeBytesMax else { return }
        throw ScriptProblem(text: "ERR The code is longer than \(codeBytesMax >> 20) MB")
    }

    /// The number of keys, with the errors of redis-server 7.0.
    private static func keyCount(
        of request: Request, misspelt: StaticString
    ) throws(ScriptProblem) -> Int {
        guard let count = request.integer(at: 2) else {
            throw ScriptProblem(text: misspelt.description)
        }
        guard count <= request.count - 3 else {
            throw ScriptProblem(text: "ERR Number of keys can't be greater than number of args")
        }
        guard count >= 0 else { throw ScriptProblem(text: "ERR Number of keys can't be negative") }
        return Int(count)
    }

    private static func mayWrite(
        _ call: ScriptCall, _ flags: ScriptFlags
    ) throws(ScriptProblem) -> Bool {
        guard !flags.contains(.compatible) else { return !call.isReadOnly }
        if flags.contains(.noWrites) { return false }
        if call.isReadOnly {
            throw ScriptProblem(
                text: "ERR Can not execute a script with write flag using *_ro command.")
        }
        if call.isClusterReadOnly { throw ScriptProblem(text: ScriptCall.readOnlyError) }
        if call.growthError != nil, !flags.contains(.allowOOM) {
            throw ScriptProblem(
                text:
                    "OOM allow-oom flag is not set on the script, can not run it when used memory "
                    + "> 'maxmemory'")
        }
        return true
    }
}
