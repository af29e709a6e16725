import NIOCore
import Testing

@testable import Skein

/// What a job makes of the replies to its copies: when it is sent again, and how it ends.
@Suite struct JobTests {
    private static func error(_ message: String) -> Reply {
        .error(ServerError(message: message))
    }

    private static func job(_ repetition: Repetition) -> Job {
        var job = Job(.command(Command("INCR", "k")), repetition)
        if repetition == .once { job.number("session", 7) }
        return job
    }

    /// Sends one copy, which gets `replies`.
    private static func send(_ job: inout Job, _ replies: [Reply], failure: String? = nil) {
        var bytes = ByteBuffer()
        job.encode(into: &bytes)
        job.take(replies[...], failure: failure)
    }

    @Test func `a lost reply ends only a write that may not be repeated`() {
        for (repetition, isOver) in [(Repetition.harmless, false), (.once, false), (.never, true)] {
            var job = Self.job(repetition)
            Self.send(&job, [], failure: "gone")
            #expect((job.outcome != nil) == isOver)
            job.giveUp()
            #expect(
                job.outcome
                    == .failure(
                        repetition == .harmless ? .notExecuted("gone") : .unknownOutcome("gone")))
        }
    }

    @Test(arguments: ["TRYAGAIN busy", "CLUSTERDOWN no leader", "LOADING data"])
    func `a command that was not executed is sent again`(message: String) {
        var job = Self.job(.never)
        Self.send(&job, [Self.error(message)])
        #expect(job.outcome == nil)
        Self.send(&job, [.integer(3)])
        #expect(job.outcome == .success(.integer(3)))
        var given = Self.job(.never)
        Self.send(&given, [Self.error(message)])
        given.giveUp()
        #expect(given.outcome == .failure(.notExecuted(message)))
    }

    @Test func `an expired session is replaced only if nothing can have been executed`() {
        var first = Self.job(.once)
        Self.send(&first, [Self.error("ONCEEXPIRED x")])
        #expect(first.outcome == nil && first.needsSession)
        var second = Self.job(.once)
        Self.send(&second, [], failure: "gone")
        Self.send(&second, [Self.error("ONCEEXPIRED x")])
        #expect(second.outcome == .failure(.unknownOutcome("ONCEEXPIRED x")))
    }

    @Test func `a refusal ends a job unless an earlier copy may have been executed`() {
        var job = Self.job(.once)
        Self.send(&job, [Self.error("OOM full")])
        #expect(job.outcome == .failure(.refused(ServerError(message: "OOM full"))))
        job = Self.job(.once)
        Self.send(&job, [], failure: "gone")
        Self.send(&job, [Self.error("OOM full")])
        #expect(job.outcome == nil)
        Self.send(&job, [Self.error("WRONGTYPE x")])
        #expect(job.outcome == .failure(.refused(ServerError(message: "WRONGTYPE x"))))
    }

    @Test func `a transaction tells why one of its commands was refused`() {
        var job = Job(.transaction([Command("SET", "a", 1), Command("NOPE")]), .once)
        job.number("session", 1)
        let ok = Reply.bytes(Array("OK".utf8))
        Self.send(
            &job,
            [ok, ok, Self.error("ERR unknown command 'NOPE'"), Self.error("EXECABORT discarded")])
        #expect(
            job.outcome == .failure(.refused(ServerError(message: "ERR unknown command 'NOPE'"))))
    }

    @Test(arguments: [
        ("a:1", "a:1"), ("a", "a:6379"), ("[::1]:7", "[::1]:7"), ("[::1]", "[::1]:6379"),
    ])
    func `reads addresses`(text: String, expected: String) throws {
        #expect(try NodeAddress(text).description == expected)
    }

    @Test(arguments: ["", ":1", "a:", "a:0", "a:70000", "a b:1", "a:x"])
    func `refuses what is no address`(text: String) {
        #expect(throws: SkeinError.invalidNode(text)) { try NodeAddress(text) }
    }
}
