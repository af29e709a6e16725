import Bytes
import Dispatch
import Glibc
import RESP
import Synchronization
internal import ToolSupport
import Verification

/// One run of `skein verify`: clients that play the workloads on real connections, each on its own thread.
///
/// A call is entered into its history before it is sent, and its reply after it has arrived, by one monotonic clock. So the
/// recorded interval contains the real one, and no delay in this process can produce an anomaly.
final class VerifyRun: @unchecked Sendable {
    /// A connection, whose calls take effect in order.
    private struct Session {
        let number: Int
        let link: VerifyTarget.Link
    }

    static let commonPrefix = "skein:verify:"

    /// How long the final reads, and then the deletions, may go without progress.
    private static let recoveryTimeout = Interval.seconds(60)
    /// Errors of Redis that, like those which `Outcome` knows, mean that the command was not executed.
    private static let refusals = [
        "READONLY", "MASTERDOWN", "NOREPLICAS", "UNBLOCKED", "EXECABORT",
    ]

    let prefix = commonPrefix + String(UInt32.random(in: 1 << 28 ... .max), radix: 16) + ":"
    private let target: VerifyTarget
    private let clientsPerWorkload: Int
    private let rate: Int
    private let duration: Interval
    private let began = ContinuousClock.now
    private let running = DispatchGroup()
    private let sessionCount = Atomic(0)

    /// Guards the properties below it while the clients run.
    private let lock = Mutex(())
    private let workloads: [any PrefixedWorkload]
    private var timeline: VerifyTimeline
    private var coverage = VerifyCoverage()
    /// Why the run cannot continue.
    private var abortReason: String?

    init(_ target: VerifyTarget, clientsPerWorkload: Int, rate: Int, duration: Interval) {
        self.target = target
        (self.clientsPerWorkload, self.rate, self.duration) = (clientsPerWorkload, rate, duration)
        workloads =
            [
                RegisterWorkload(keys: 2, prefix: prefix),
                TransferWorkload(pairs: 2, usesMulti: true, prefix: prefix),
                QueueWorkload(keys: 1, spansGroups: true, prefix: prefix),
            ] + (target.isSkein ? [ChangesWorkload(prefix: prefix)] : [])
        timeline = VerifyTimeline(
            outageMin: max(.milliseconds(200), .milliseconds(Int64(40_000 / rate))))
    }

    private var now: Moment { Moment(nanoseconds: Int64((.now - began) / .nanoseconds(1))) }

    private var isOver: Bool {
        now >= .zero + duration || Interruption.isRequested
            || lock.withLock { _ in abortReason != nil }
    }

    func start() {
        for number in 0..<clientsPerWorkload * workloads.count {
            DispatchQueue(label: "client").async(group: running) { self.runClient(number) }
        }
    }

    /// Sleeps. Returns false, possibly earlier, if the run is over.
    @discardableResult
    func wait(_ interval: Interval) -> Bool {
        let end = now + interval
        while !isOver, now < end { usleep(10_000) }
        return !isOver
    }

    /// Adds a fault to the timeline, and prints it.
    func note(fault: String) {
        let time = now
        lock.withLock { _ in timeline.note(event: fault, at: time) }
        say("\(time.tenths) s: \(fault)")
    }

    // MARK: Clients

    /// Every second client has connections to two nodes, and uses the second one as soon as the first has replied. That is
    /// when a read would miss a write. The others keep up the load while one node hangs.
    private func runClient(_ number: Int) {
        var random = SeededGenerator(seed: .random(in: 0 ... .max))
        let (workload, width) = (workloads[number / clientsPerWorkload], 2 - number % 2)
        let pauseMax = width * 2_000_000 * clientsPerWorkload * workloads.count / rate
        // It moves on from address to address, so that a node which has come back gets clients again.
        for turn in number... {
            guard !isOver else { return lock.withLock { _ in timeline.noteStop(at: now) } }
            let sessions = (turn..<turn + width).compactMap(beginSession)
            for _ in 0..<random.integer(100...400) {
                guard !isOver, !sessions.isEmpty,
                    sessions.allSatisfy({ call(workload, in: $0, &random) })
                else { break }
                usleep(UInt32(random.integer(0...pauseMax)))
            }
            usleep(UInt32(max(20_000, pauseMax / 2)))
        }
    }

    /// Nil if the server cannot be reached.
    private func beginSession(_ turn: Int) -> Session? {
        do {
            let link = try target.connect(turn, isClient: true)
            return Session(number: newSessionNumber(), link: link)
        } catch {
            note(error, of: target.address(turn))
            return nil
        }
    }

    private func newSessionNumber() -> Int { sessionCount.add(1, ordering: .relaxed).newValue }

    /// Makes the workload's next call. Returns whether it has succeeded.
    private func call(
        _ workload: any Workload, in session: Session, _ random: inout SeededGenerator
    ) -> Bool {
        let (call, sent) = lock.withLock { _ in
            let now = now
            return (workload.step(session: session.number, now: now, random: &random), now)
        }
        do { return try perform(call, of: workload, sent: sent, on: session.link) } catch {
            note(error, of: session.link.address)
            return false
        }
    }

    private func note(_ error: any Error, of address: String) {
        lock.withLock { _ in
            if error is VerifyTarget.UnsupportedTarget {
                abortReason = abortReason ?? "\(error)"
            } else {
                timeline.note(failure: "\(error)", of: address, at: now)
            }
        }
    }

    /// Sends a call, and tells its workload how it has ended. Returns whether it has succeeded.
    ///
    /// - Parameter sent: nil if it is no part of the timeline.
    private func perform(
        _ call: Call, of workload: any Workload, sent: Moment?,
        on connection: VerifyTarget.Link
    ) throws -> Bool {
        var (outcome, error) = (Outcome.unknown, String?.none)
        var hasRunInPart = false
        // The time that a blocking pop takes says nothing about the servers.
        let blocks = call.command.arguments[0].starts(with: "BL".utf8)
        defer {
            lock.withLock { _ in
                let now = now
                workload.finish(call.token, outcome, now: now)
                if hasRunInPart, let transfers = workload as? TransferWorkload {
                    transfers.excuse(call.token)
                }
                guard let sent else { return }
                if case .reply = outcome {
                    coverage.note(successOf: call.command)
                    if !blocks { timeline.note(successOf: connection.address, from: sent, to: now) }
                } else {
                    coverage.note(failureOf: call.command, error: error)
                    timeline.note(error: error, at: now)
                }
            }
        }
        let commands = call.behind + [call.command] + call.ahead
        let replies = try connection.node.call(all: commands.map(\.arguments))
        let reply = replies[call.behind.count]
        // EXEC has the errors of its commands as elements.
        let errorTexts: [String] = (replies + reply.elements).compactMap { $0.errorText }
        if let text = errorTexts.first(where: VerifyTarget.isPermanent) {
            // If MULTI is denied, the commands after it are not queued, but run.
            let wasUnqueued = replies.prefix(call.behind.count).contains { $0.number != nil }
            hasRunInPart =
                wasUnqueued || reply.errorText == nil || VerifyTarget.isDenialInScript(text)
            outcome = hasRunInPart ? .unknown : .rejected(text)
            error = text
            throw VerifyTarget.UnsupportedTarget(connection.address, text)
        }
        (outcome, error) = (Outcome(of: reply), reply.errorText)
        // Any other error may have come after a part of the command took effect.
        if let error, case .reply = outcome {
            outcome = Self.refusals.contains(where: error.hasPrefix) ? .rejected(error) : .unknown
        }
        return error == nil
    }

    // MARK: The end

    /// Waits for the clients, reads every object once more, deletes the keys, and checks the histories.
    func finish() -> VerifyReport {
        running.wait()
        var report = VerifyReport(title: target.title, timeline: timeline)
        if let abortReason { report.inconclusiveReasons.append(abortReason) }
        say("reading all keys once more")
        do { if abortReason == nil { try readAll() } } catch {
            report.inconclusiveReasons.append(
                "the final reads fail, so lost writes may have gone unnoticed: \(error)")
        }
        do { try deleteKeys() } catch {
            report.warnings.append("keys below \(prefix) may be left: \(error)")
        }
        if abortReason == nil, let shortfall = coverage.shortfall {
            report.inconclusiveReasons.append(shortfall)
        }
        say("checking the histories")
        for workload in workloads {
            report.add(workload.check(), of: workload.name, keyCount: workload.keys.count)
            if let watch = workload as? ChangesWorkload, watch.deliveredCount == 0,
                abortReason == nil
            {
                report.warnings.append("the watch has delivered no change")
            }
        }
        return report
    }

    private func readAll() throws {
        var (place, object) = (0, 0)
        try repeatUntilDone { connection in
            while place < workloads.count {
                guard
                    let call = workloads[place].finalRead(
                        object, session: newSessionNumber(), now: now)
                else {
                    (place, object) = (place + 1, 0)
                    continue
                }
                guard try perform(call, of: workloads[place], sent: nil, on: connection) else {
                    throw ConnectionError("\(connection.address) refuses \(call.command.summary)")
                }
                object += 1
                return false
            }
            return true
        }
    }

    private func deleteKeys() throws {
        var keys = workloads.flatMap(\.keys)[...]
        try repeatUntilDone { connection in
            let replies = try connection.node.call(all: keys.prefix(200).map { words("DEL", $0) })
            if let error = replies.compactMap(\.errorText).first {
                guard VerifyTarget.isPermanent(error) else { throw ConnectionError(error) }
                throw VerifyTarget.UnsupportedTarget(connection.address, error)
            }
            keys = keys.dropFirst(replies.count)
            return keys.isEmpty
        }
    }

    /// Calls `step` until it returns true. After a `ConnectionError` it continues at the next address.
    private func repeatUntilDone(_ step: (VerifyTarget.Link) throws -> Bool)
        throws
    {
        var progressAt = now
        for turn in 0... {
            do {
                let connection = try target.connect(turn)
                while !(try step(connection)) { progressAt = now }
                return
            } catch let error as ConnectionError {
                guard now - progressAt < Self.recoveryTimeout, !error.isAboutPassword else {
                    throw error
                }
                usleep(200_000)
            }
        }
    }
}

extension Moment {
    var seconds: Double { Double(nanoseconds) / 1e9 }
    /// The seconds, with one decimal.
    var tenths: String { "\(nanoseconds / 1_000_000_000).\(nanoseconds / 100_000_000 % 10)" }
}
