internal import Bytes
public import Commands
internal import RDB
public import RESP

/// A function that takes long, for FUNCTION STATS.
public struct RunningFunction {
    /// The words of the FCALL.
    let command: [[UInt8]]
    let milliseconds: Int64

    public init(command: [[UInt8]], milliseconds: Int64) {
        self.command = command
        self.milliseconds = milliseconds
    }
}

/// The subcommands of FUNCTION that need no interpreter.
public enum Functions {
    public static func flush(_ context: inout CommandContext, _ request: borrowing Request) {
        guard request.count <= 3 else {
            return context.reply.error(
                "ERR unknown subcommand or wrong number of arguments for 'flush'. Try FUNCTION HELP."
            )
        }
        guard isFlushMode(request) else {
            return context.reply.error("ERR FUNCTION FLUSH only supports SYNC|ASYNC option")
        }
        context.scripts.removeLibraries()
        context.reply.ok()
    }

    public static func delete(_ context: inout CommandContext, _ request: borrowing Request) {
        if context.scripts.delete(library: request[2].copied) {
            context.reply.ok()
        } else {
            context.reply.error("ERR Library not found")
        }
    }

    public static func list(_ context: inout CommandContext, _ request: borrowing Request) {
        var withCode = false
        var pattern: [UInt8]?
        var position = 2
        while position < request.count {
            if !withCode, request.matches(position, "withcode") {
                withCode = true
            } else if pattern == nil, request.matches(position, "libraryname") {
                position += 1
                guard position < request.count else {
                    return context.reply.error("ERR library name argument was not given")
                }
                pattern = request[position].copied
            } else {
                let argument = String(decoding: request[position].copied, as: UTF8.self)
                context.reply.error(text: "ERR Unknown argument \(argument)")
                return
            }
            position += 1
        }
        var shown = context.scripts.libraries
        if let pattern {
            var glob = Glob(pattern.span, ignoringCase: true)
            shown = shown.filter { glob.matches($0.name.span) }
        }
        context.reply.array(shown.count)
        for library in shown { write(library, withCode: withCode, to: &context.reply) }
    }

    private static func write(
        _ library: ScriptLibrary, withCode: Bool, to reply: inout ReplyWriter
    ) {
        reply.map(withCode ? 4 : 3)
        reply.bulk("library_name")
        reply.bulk(library.name.span)
        reply.bulk("engine")
        reply.bulk("LUA")
        reply.bulk("functions")
        reply.array(library.functions.count)
        for function in library.functions {
            reply.map(3)
            reply.bulk("name")
            reply.bulk(function.name.span)
            reply.bulk("description")
            if let description = function.description {
                reply.bulk(description.span)
            } else {
                reply.null()
            }
            reply.bulk("flags")
            CommandTable.writeFlags(UInt32(function.flags.rawValue), ScriptFlags.names, to: &reply)
        }
        guard withCode else { return }
        reply.bulk("library_code")
        reply.bulk(library.code.span)
    }

    public static func stats(_ context: inout CommandContext, _ request: borrowing Request) {
        writeStats(nil, context.scripts, to: &context.reply)
    }

    /// The reply to FUNCTION STATS.
    public static func writeStats(
        _ running: RunningFunction?, _ scripts: ScriptRegistry, to reply: inout ReplyWriter
    ) {
        reply.map(2)
        reply.bulk("running_script")
        if let running {
            reply.map(3)
            reply.bulk("name")
            // In a transaction it may be at a command without arguments.
            let name = running.command.count > 1 ? running.command[1] : []
            reply.bulk(name.span)
            reply.bulk("command")
            reply.array(running.command.count)
            for word in running.command { reply.bulk(word.span) }
            reply.bulk("duration_ms")
            reply.integer(running.milliseconds)
        } else {
            reply.null()
        }
        reply.bulk("engines")
        reply.map(1)
        reply.bulk("LUA")
        reply.map(2)
        reply.field("libraries_count", scripts.libraries.count)
        reply.field("functions_count", scripts.functionCount)
    }

    // MARK: Dumps
    //
    // In the format of Redis: (245 | code) ... | RDB version | CRC-64, see `DumpFormat`.

    public static func dump(_ context: inout CommandContext, _ request: borrowing Request) {
        let payload = context.libraryPayload
        context.reply.bulk(payload.span)
    }

    /// What FUNCTION RESTORE is to do.
    public enum RestorePolicy {
        case flush, append, replace
        /// Like `append`, but a library that exists with the same code is accepted. See `sharedOption`.
        case shared
    }

    /// A node adds this option to FUNCTION LOAD and RESTORE if a cluster client sends them to several masters of one group.
    public static let sharedOption: StaticString = "skein.shared"

    /// Reads the arguments of FUNCTION RESTORE: the sources of the libraries, and what to do with
    /// those that exist.
    public static func parseRestore(
        _ request: borrowing Request
    ) throws(ScriptProblem) -> (codes: [[UInt8]], policy: RestorePolicy) {
        var policy = RestorePolicy.append
        guard request.count <= 4 else {
            throw ScriptProblem(
                text:
                    "ERR unknown subcommand or wrong number of arguments for 'restore'. Try FUNCTION HELP."
            )
        }
        if request.count == 4 {
            if request.matches(3, "flush") {
                policy = .flush
            } else if request.matches(3, "replace") {
                policy = .replace
            } else if request.matches(3, sharedOption) {
                policy = .shared
            } else if !request.matches(3, "append") {
                throw ScriptProblem(
                    text:
                        "ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE."
                )
            }
        }
        let tooLarge = ScriptProblem(text: ScriptRegistry.fullError)
        guard request[2].count <= ScriptRegistry.bytesMax else { throw tooLarge }
        guard let payload = DumpFormat.verified(request[2]) else {
            throw ScriptProblem(text: "ERR DUMP payload version or checksum are wrong")
        }
        var codes: [[UInt8]] = []
        var bytes = 0
        var fits: Bool {
            bytes <= ScriptRegistry.bytesMax && codes.count <= ScriptRegistry.functionsMax
        }
        var reader = DumpReader(payload)
        do throws(DecodeError) {
            while !reader.isAtEnd, fits {
                guard try reader.readByte() == RDBOpcode.library.rawValue else {
                    throw .invalid("type of the payload")
                }
                var code = ByteBuffer()
                try reader.readString(into: &code)
                codes.append(code.copyBytes())
                bytes += code.count
            }
        } catch {
            throw ScriptProblem(text: "ERR failed loading functions payload")
        }
        guard fits else { throw tooLarge }
        return (codes, policy)
    }

    /// Whether a flush has no option, or one that Redis knows. Here both mean the same.
    public static func isFlushMode(_ request: borrowing Request) -> Bool {
        request.count == 2
            || (request.count == 3 && (request.matches(2, "sync") || request.matches(2, "async")))
    }
}
