internal import Bytes
internal import RESP

/// Jobs whose replies are too long for the deduplication table's fixed share, taken in every way that leaves no other copy.
///
/// It checks that a job arrives whole and at most once. `Simulation.checkDelivery` checks that no reply is lost.
final class LongReplyWorkload: Workload {
    let name = "longReplies"
    private static let padding = String(repeating: "j", count: 66_000)
    private var lastJob = 0
    private var delivered: Set<[UInt8]> = []
    private var verdict = WorkloadVerdict()
    private let usesMulti: Bool

    /// - Parameter usesMulti: false beside a workload that uses WATCH, because any EXEC ends its watches.
    init(usesMulti: Bool) { self.usesMulti = usesMulti }

    private func nextJob() -> String {
        lastJob += 1
        return "\(lastJob)" + Self.padding
    }

    func step(session: Int, now: Moment, random: inout SeededGenerator) -> Call {
        let pop = ClientCommand("LPOP", "jobs")
        let command: ClientCommand
        switch random.below(16) {
        case 0: command = ClientCommand("RPUSH", "jobs", nextJob())
        case 1: command = ClientCommand("SET", "job", nextJob(), "GET")
        case 2...4: command = ClientCommand("GETDEL", "job")
        case 5...7: command = ClientCommand("BLPOP", "jobs", "0.05")
        case 8...9:
            command = ClientCommand("EVAL", "return redis.call('LPOP', KEYS[1])", "1", "jobs")
        case 10...11 where usesMulti:
            return Call(ClientCommand("EXEC"), token: 0, behind: [ClientCommand("MULTI"), pop])
        default: command = pop
        }
        return Call(command, token: 0)
    }

    func finish(_ token: Int, _ outcome: Outcome, now: Moment) {
        switch outcome {
        case .rejected: verdict.rejected += 1
        case .unknown: verdict.unknown += 1
        case .reply(var reply):
            verdict.replied += 1
            if case .array(let parts) = reply, let last = parts.last { reply = last }
            guard case .bulk(let job) = reply else { return }
            let number = Array(job.dropLast(Self.padding.utf8.count))
            let text = String(decoding: number, as: UTF8.self)
            if Int(text) == nil || !job.dropFirst(number.count).elementsEqual(Self.padding.utf8) {
                verdict.violations.append(Violation(name, "a job of \(job.count) bytes is damaged"))
            } else if !delivered.insert(number).inserted {
                verdict.violations.append(
                    Violation("exactly once", "job \(text) was delivered twice"))
            }
            verdict.occurrences["long replies", default: 0] += 1
        }
    }

    func beginAnew() { delivered = [] }

    func finalRead(_ number: Int, session: Int, now: Moment) -> Call? { nil }

    func check() -> WorkloadVerdict { verdict }
}
