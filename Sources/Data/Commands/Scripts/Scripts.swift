internal import Bytes
internal import RESP

/// The commands on scripts that need no interpreter. `Replication` executes the others on the leader.
enum Scripts {
    /// What replicas do with a command that the leader should have run: nothing.
    @Sendable
    static func show(_ context: inout CommandContext, _ request: borrowing Request) -> Outcome {
        if let digest = SHA1(hex: request[2]), let body = context.scripts.body(of: digest) {
            context.reply.bulk(body.span)
        } else {
            context.reply.error("NOSCRIPT No matching script.")
        }
        return .done
    }

    @Sendable
    static func notRun(_ context: inout CommandContext, _ request: borrowing Request) -> Outcome {
        context.reply.error("TRYAGAIN The script was not executed")
        return .done
    }

    @Sendable
    static func exists(_ context: inout CommandContext, _ request: borrowing Request) -> Outcome {
        context.reply.array(request.count - 2)
        for position in 2..<request.count {
            let digest = SHA1(hex: request[position])
            context.reply.integer(digest.map { context.scripts.contains($0) } == true ? 1 : 0)
        }
        return .done
    }

    @Sendable
    static func flush(_ context: inout CommandContext, _ request: borrowing Request) -> Outcome {
        guard isFlushMode(request) else {
            context.reply.error("ERR SCRIPT FLUSH only support SYNC|ASYNC option")
            return .done
        }
        context.scripts.removeScripts()
        context.reply.ok()
        return .done
    }

    /// Whether a flush has no option, or one that Redis knows. Here both mean the same.
    static func isFlushMode(_ request: borrowing Request) -> Bool {
        request.count == 2
            || (request.count == 3 && (request.matches(2, "sync") || request.matches(2, "async")))
    }

    /// The leader has killed the script, if there was one, when it received this command.
    @Sendable
    static func kill(_ context: inout CommandContext, _ request: borrowing Request) -> Outcome {
        if context.hasKilledScript {
            context.hasKilledScript = false
            context.reply.ok()
        } else {
            context.reply.error("NOTBUSY No scripts in execution right now.")
        }
        return .done
    }
}
