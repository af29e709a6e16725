internal import Bytes

/// SKEIN.ETCD on several tenants: `EtcdClients` draws the requests, and `EtcdChecker` judges them.
final class EtcdWorkload: Workload {
    let name = "etcd"
    private(set) var tenants: [EtcdClients] = []
    /// By token, the calls in flight.
    private var calls: [Int: (tenant: Int, position: Int)] = [:]
    private var nextToken = 0
    private var epoch = 0
    private var clock = EtcdLeases.Clock()
    private var verdict = WorkloadVerdict()
    private let largeChance: Double
    /// No other workload minds if its keys vanish.
    private let mayFlush: Bool

    init(_ options: SwarmOptions) {
        largeChance = options.largeChance
        mayFlush = options.workloads.allSatisfy { $0 == .etcd || $0 == .evictable }
        // Corrections of the wall clocks by less than a second show in the cluster's clock.
        let hasTrueWalls =
            options.wallOffset == 0 && options.clockRatePPM <= 200
            && !options.faults.disasters.contains { $0 == .wallJump || $0 == .wallJumpEverywhere }
            && !options.faults.disasters.contains(.pauseMachine)
        clock.tolerance = .milliseconds(hasTrueWalls ? 100 : 1500)
        beginAnew()
    }

    func beginAnew() {
        tenants = ["a", "b", "c"].map {
            EtcdClients(tenant: "\($0)-\(epoch)", largeChance: largeChance)
        }
        calls = [:]
        epoch += 1
    }

    func clocksStarted(at now: Moment) { clock.starts.append(now) }

    func step(session: Int, now: Moment, random: inout SeededGenerator) -> Call {
        let tenant = random.pick([0, 0, 0, 1, 1, 2])
        var call = call(tenants[tenant].draw(&random), to: tenant, now: now)
        if random.happens(0.05) {
            call.behind.append(Self.script(beside: tenants[tenant].tenant))
        } else if mayFlush, random.happens(0.01) {
            call.behind.append(ClientCommand("FLUSHALL"))
        }
        return call
    }

    /// A script in a tenant's group. The leader executes the commands around it speculatively, and rolls them back.
    static func script(beside tenant: String) -> ClientCommand {
        ClientCommand("EVAL", "return redis.call('INCR', KEYS[1])", "1", tenant)
    }

    /// Records a request, which must then be sent.
    func call(_ request: EtcdRequest, to tenant: Int, now: Moment) -> Call {
        nextToken += 1
        calls[nextToken] = (tenant, tenants[tenant].begin(request, now: now))
        var call = Call(request.command(for: tenants[tenant].tenant), token: nextToken)
        if case .transaction(_, isStale: true) = request {
            call.behind = [ClientCommand("SKEIN.CONSISTENCY", "EVENTUAL")]
            call.ahead = [ClientCommand("SKEIN.CONSISTENCY", "LINEARIZABLE")]
        }
        return call
    }

    func finish(_ token: Int, _ outcome: Outcome, now: Moment) {
        switch outcome {
        case .reply: verdict.replied += 1
        case .rejected: verdict.rejected += 1
        case .unknown: verdict.unknown += 1
        }
        guard let (tenant, position) = calls.removeValue(forKey: token) else { return }
        tenants[tenant].finish(position, outcome, now: now)
    }

    /// Reads each tenant's keys, and then its changes to the end. A store that needs 100 slices for that is stuck.
    func finalRead(_ number: Int, session: Int, now: Moment) -> Call? {
        if number < tenants.count {
            return call(.run(.range(.all, limit: 20)), to: number, now: now)
        }
        guard number < 100, let behind = tenants.firstIndex(where: { !$0.history.isCaughtUp })
        else { return nil }
        return call(tenants[behind].history.catchUp, to: behind, now: now)
    }

    func check() -> WorkloadVerdict {
        var verdict = verdict
        for clients in tenants {
            do {
                for (kind, count) in try EtcdChecker.check(clients.history, clock: clock) {
                    verdict.occurrences[kind.rawValue, default: 0] += count
                }
            } catch {
                verdict.violations.append(
                    Violation("\(name) \(error.rule)", "tenant \(clients.tenant): \(error.text)"))
            }
        }
        return verdict
    }
}
