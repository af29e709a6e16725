public import Bytes
internal import CScripting
public import Commands
public import RESP

/// What a slice of a script led to.
public enum ScriptProgress: Sendable, Equatable {
    /// The reply was appended to the context's.
    case finished
    /// Call `resume` again.
    case paused
    /// A read found a key that is past due, see `Outcome.needsTime`. The script has ended without a
    /// reply and must run again; only possible in the mode `.read`.
    case needsTime
}

/// Runs scripts and functions in Lua 5.1, in slices. It holds no replicated state, only compiled
/// code: any machine gives the same results.
///
/// A script runs on a C stack of its own, so that a slice can end anywhere. Between its slices the
/// caller must not change the keys, and must keep the request and the context's mode.
public struct ScriptMachine: ~Copyable {
    private let memoryMax: Int
    private var scripts: Interpreter?
    private var functions: Interpreter?
    /// Whether the run is one of a function.
    private var runsFunction = false
    /// What compiling and loading have taken since `takeEffort`.
    private var effort = 0
    /// The reply of a run that was refused before it began.
    private var refusal: String?

    /// - Parameter memoryMax: the memory that a script can use, in bytes. Beyond, it ends with an
    ///   error.
    public init(memoryMax: Int) { self.memoryMax = memoryMax }

    /// The memory in use, in bytes.
    public var memory: Int { Self.memory(of: scripts) + Self.memory(of: functions) }

    private static func memory(of interpreter: borrowing Interpreter?) -> Int {
        switch interpreter {
        case .some(let interpreter): interpreter.memory
        case nil: 0
        }
    }

    /// Whether a run was started and has not ended.
    public private(set) var isRunning = false

    /// Compiles a script, for SCRIPT LOAD. Possible at any time.
    public mutating func check(script: Span<UInt8>, named digest: SHA1) -> ScriptProblem? {
        do {
            _ = try prepare(script: script, digest)
            return nil
        } catch {
            return error
        }
    }

    /// Loads a library, for FUNCTION LOAD, and says what is in it. Possible at any time.
    ///
    /// - Parameter effort: what all libraries of one command may still take.
    public mutating func check(
        library: Span<UInt8>, _ effort: inout LoadingEffort
    ) throws(ScriptProblem) -> ScriptLibrary {
        let before = effort.spent
        defer { self.effort += effort.spent - before }
        return try ScriptLibrary(checking: library, memoryMax: memoryMax, &effort)
    }

    /// What compiling and loading have taken since the last call, in instructions of Lua.
    public mutating func takeEffort() -> Int {
        defer { effort = 0 }
        return effort
    }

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
        isRunning = true
        do {
            runsFunction = false
            let keyCount = try Self.keyCount(
                of: request, misspelt: "ERR value is not an integer or out of range")
            let flags = try prepare(script: body, digest)
            let mayWrite = try Self.mayWrite(call, flags)
            scripts!.start(
                call.allowing(flags), request, keyCount: keyCount, .script(digest),
                mayWrite: mayWrite)
        } catch {
            refusal = error.text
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
        isRunning = true
        do {
            runsFunction = true
            let keyCount = try Self.keyCount(
                of: request, misspelt: "ERR Bad number of keys provided")
            let mayWrite = try Self.mayWrite(call, flags)
            if functions == nil { functions = Interpreter(SKEIN_FUNCTIONS, memoryMax: memoryMax) }
            let code = library.extracting(ScriptLibrary.codeStart(library)..<library.count)
            functions!.start(
                call.allowing(flags), request, keyCount: keyCount,
                .function(request[1], library: code, generation: generation), mayWrite: mayWrite)
        } catch {
            refusal = error.text
        }
    }

    /// Runs about `instructions` more instructions of Lua. A command counts as 50 or more.
    ///
    /// - Parameters:
    ///   - context: what commands work on. The caller sets the mode; the machine sets the database and
    ///     the seed of each command.
    ///   - effects: gets the write commands.
    public mutating func resume(
        instructions: Int, _ context: inout CommandContext, _ effects: inout ScriptEffects
    ) -> ScriptProgress {
        if let refusal {
            context.reply.error(text: refusal)
            self.refusal = nil
            isRunning = false
            return .finished
        }
        let progress =
            runsFunction
            ? functions!.resume(instructions: instructions, &context, &effects)
            : scripts!.resume(instructions: instructions, &context, &effects)
        isRunning = progress == .paused
        return progress
    }

    /// Ends a run, for SCRIPT KILL or because it has become pointless. Nothing in a script can prevent
    /// that.
    ///
    /// - Returns: the reply for the client: the error that names the place where the script was.
    @discardableResult
    public mutating func abandon() -> [UInt8] {
        invariant(isRunning, "no script to abandon")
        isRunning = false
        if let refusal {
            self.refusal = nil
            return Array("-\(refusal)\r\n".utf8)
        }
        return runsFunction ? functions!.abandon() : scripts!.abandon()
    }

    /// The error for EVALSHA of an unknown script. As in Redis, a wrong number of keys is noticed first if the digest has the
    /// right length.
    public static func error(forUnknown request: Request) -> String {
        do {
            if request[1].count == 40 {
                _ = try keyCount(of: request, misspelt: "\(ErrorText.notAnInteger)")
            }
            return "NOSCRIPT No matching script. Please use EVAL."
        } catch {
            return error.text
        }
    }

    /// The number of keys, with the errors of redis-server 7.0.
    private static func keyCount(
        of request: Request, misspelt: String
    ) throws(ScriptProblem) -> Int {
        guard let count = request.integer(at: 2) else {
            throw ScriptProblem(text: misspelt)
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
        if call.growthError != nil, !flags.contains(.allowOOM) {
            throw ScriptProblem(
                text:
                    "OOM allow-oom flag is not set on the script, can not run it when used memory "
                    + "> 'maxmemory'")
        }
        return true
    }

    /// Compiles a script unless that has been done.
    private mutating func prepare(
        script: Span<UInt8>, _ digest: SHA1
    ) throws(ScriptProblem) -> ScriptFlags {
        let (flags, start) = try ScriptFlags.parse(script)
        if scripts == nil { scripts = Interpreter(SKEIN_SCRIPTS, memoryMax: memoryMax) }
        if scripts!.has(digest) { return flags }
        var effort = LoadingEffort()
        try effort.compile(script.count)
        self.effort += effort.spent
        try scripts!.compile(digest, script.extracting(start..<script.count))
        return flags
    }
}
