internal import Bytes
internal import Commands
internal import RESP
internal import Scripting

/// The commands on scripts that need no interpreter. `Replication` executes the others on the leader.
enum Scripts {
    /// What replicas do with a command that the leader should have run: nothing.
    static func show(_ context: inout CommandContext, _ request: borrowing Request) {
        if let digest = SHA1(hex: request[2]), let body = context.scripts.body(of: digest) {
            context.reply.bulk(body.span)
        } else {
            context.reply.error("NOSCRIPT No matching script.")
        }
    }

    static func notRun(_ context: inout CommandContext, _ request: borrowing Request) {
        context.reply.error("TRYAGAIN The script was not executed")
    }

    static func exists(_ context: inout CommandContext, _ request: borrowing Request) {
        context.reply.array(request.count - 2)
        for position in 2..<request.count {
            let digest = SHA1(hex: request[position])
            context.reply.integer(digest.map { context.scripts.contains($0) } == true ? 1 : 0)
        }
    }

    static func flush(_ context: inout CommandContext, _ request: borrowing Request) {
        guard Functions.isFlushMode(request) else {
            return context.reply.error("ERR SCRIPT FLUSH only support SYNC|ASYNC option")
        }
        context.scripts.removeScripts()
        context.reply.ok()
    }

    /// The leader has killed the script, if there was one, when it received this command.
    static func kill(_ context: inout CommandContext, _ request: borrowing Request) {
        if context.hasKilledScript {
            context.hasKilledScript = false
            context.reply.ok()
        } else {
            context.reply.error("NOTBUSY No scripts in execution right now.")
        }
    }
}
