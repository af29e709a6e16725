import Bytes
import RESP
import Testing
import Verification

@Suite struct ImpossibleReplyTests {
    @Test(arguments: [true, false])
    func `half a transfer is excused only in its own accounts`(isExcused: Bool) throws {
        let workload = TransferWorkload(pairs: 2, usesMulti: false)
        var random = SeededGenerator(seed: 1)
        for _ in 0..<100 {
            let call = workload.step(session: 1, now: .zero, random: &random)
            let isTransfer = call.command.arguments[1].starts(
                with: "return {redis.call('DECR'".utf8)
            let isOfFirstPair = call.command.arguments.contains(Array("payer:0".utf8))
            if isExcused, isTransfer, isOfFirstPair { workload.excuse(call.token) }
            workload.finish(call.token, .unknown, now: .zero)
        }
        let half = ParsedReply.array([.integer(-1), .integer(0)])
        for number in 0..<2 {
            let read = workload.finalRead(number, session: 2, now: .zero)
            let call = try #require(read)
            workload.finish(call.token, .reply(half), now: .zero)
        }
        let count = workload.check().violations.count
        #expect(count == (isExcused ? 1 : 2))
    }

    @Test func `a balance that cannot be negated is an anomaly`() throws {
        let workload = TransferWorkload(pairs: 1, usesMulti: false)
        let read = workload.finalRead(0, session: 1, now: .zero)
        let call = try #require(read)
        let reply = ParsedReply.array([.integer(0), .integer(Int64.min)])
        workload.finish(call.token, .reply(reply), now: .zero)
        let count = workload.check().violations.count
        #expect(count == 1)
    }

    @Test(arguments: ["-1", "text"])
    func `a job that nobody can have pushed is an anomaly`(job: String) throws {
        let workload = QueueWorkload(keys: 1)
        let read = workload.finalRead(0, session: 1, now: .zero)
        let call = try #require(read)
        let reply = ParsedReply.array([.bulk(Array(job.utf8))])
        workload.finish(call.token, .reply(reply), now: .zero)
        let count = workload.check().violations.count
        #expect(count == 1)
    }

    @Test func `a change without its fields is an anomaly`() {
        var follower = ChangesFollower(prefix: "k:")
        let change = ParsedReply.array([.null])
        follower.take(.array([.bulk([]), .array([change])]))
        let count = follower.problems.count
        #expect(count == 1)
    }
}
