import Bytes
import Foundation
import NodeCore
import ObjectStorage
import Snapshot
import Testing

@testable import ArchiveFormat
@testable import Archiver

/// Runs real archivers, in one thread and in simulated time, against storage that loses, damages, delays and refuses objects,
/// while they crash, freeze, compete with a clone and rotate their keys. It checks that
///
/// 1. no restore ever yields wrong keys;
/// 2. every point that a verification has just accepted can be restored;
/// 3. soon after the faults end, new writes can be restored, and the archiver reports no error.
///
/// Left out is what nothing can survive: the loss of both copies of the identity, which hold the archive's key.
final class ArchiveSimulation: ArchiveRuntime, @unchecked Sendable {
    /// One process of `skein archive run`.
    fileprivate final class Process: @unchecked Sendable {
        let cluster: ModelCluster
        var archiver: Archiver?
        var workers: [(step: Archiver.Worker, dueAt: Int64)] = []
        var (isRunning, isDead) = (false, false)
        var frozenUntil: Int64 = 0

        init(_ cluster: ModelCluster) { self.cluster = cluster }
    }

    private(set) var now: Int64 = 0
    /// How often each fault and check has occurred.
    private(set) var counts: [String: Int] = [:]
    let store = MemoryStore()

    private let seed: UInt64
    private var generator: SeededGenerator
    private let cluster = ModelCluster()
    private let schedule: Archiver.Schedule
    private var keys: [[UInt8]] = []
    private var processes: [Process] = []
    /// Writes that have failed for their caller, and take effect later.
    private var lateWrites: [(at: Int64, write: () -> Void)] = []
    private var failsOneIn = 0
    private var (downUntil, fullUntil): (Int64, Int64) = (0, 0)

    init(seed: UInt64) {
        self.seed = seed
        generator = SeededGenerator(seed: seed)
        schedule = .init(
            baseSeconds: [5, 20, 86_400].randomElement(using: &generator)!,
            windowSeconds: [5, 30, 86_400].randomElement(using: &generator)!,
            verifySeconds: [10, 86_400].randomElement(using: &generator)!)
        if chance(oneIn: 2) { keys = [newKey()] }
    }

    func random() -> UInt64 { generator.next() }
    func sleep(milliseconds: Int64) { run(until: now + milliseconds) }

    private func number(below limit: Int) -> Int { Int(random() % UInt64(limit)) }
    private func chance(oneIn odds: Int) -> Bool { odds > 0 && number(below: odds) == 0 }
    private func newKey() -> [UInt8] { (0..<32).map { _ in UInt8(number(below: 256)) } }
    private func count(_ event: String) { counts[event, default: 0] += 1 }

    func run() throws {
        defer { for process in processes { kill(process) } }
        work(seconds: 5)
        let odds = [0, 20, 200][number(below: 3)]
        for _ in 0..<8 {
            failsOneIn = odds
            injectFault()
            work(seconds: 1 + number(below: 12))
            checkRestores()
        }
        (failsOneIn, downUntil, fullUntil) = (0, 0, 0)
        // Late writes and frozen processes end within ten seconds. Then only one archiver is left.
        work(seconds: 10)
        for process in processes.dropLast() { kill(process) }
        work(seconds: 30)
        run(until: now + 3000)
        let archive = try ArchiveReader(store, keys: keys)
        let restored = try archive.values(at: archive.point(named: "latest"))
        #expect(
            restored == cluster.live.flatMap { cluster.groups[$0].values }.sorted(), "seed \(seed)")
        #expect(processes.first?.archiver?.report.error == "", "seed \(seed)")
        checkRestores()
    }

    // MARK: The cluster and its archivers

    private func work(seconds: Int) {
        for _ in 0..<seconds {
            if !processes.contains(where: { $0.cluster === cluster }) { start(for: cluster) }
            let value = UInt8(number(below: 256))
            switch number(below: 24) {
            case 0 where cluster.live.count < 4: cluster.split(at: value)
            case 1: cluster.merge(at: value)
            case 2: cluster.term += 1
            default: cluster.write(value)
            }
            cluster.cut()
            run(until: now + 1000)
        }
    }

    private func start(for cluster: ModelCluster) {
        let process = Process(cluster)
        var environment = Archiver.Environment(
            connect: { cluster }, openStore: { FaultyStore(simulation: self, process: process) },
            readKeys: { self.keys },
            verify: { try self.verify($0) })
        environment.runtime = self
        let archiver = Archiver(url: store.url, schedule, environment)
        process.archiver = archiver
        process.workers = Archiver.ThreadRole.allCases.map { (archiver.worker(for: $0), now) }
        processes.append(process)
    }

    private func kill(_ process: Process) {
        (process.isDead, process.workers, process.archiver) = (true, [], nil)
        processes.removeAll { $0 === process }
    }

    /// A worker that sleeps or waits for the storage calls this again, so that other processes run in the middle of its step.
    private func run(until end: Int64) {
        while now < end {
            now += 250
            for late in lateWrites where late.at <= now { late.write() }
            lateWrites.removeAll { $0.at <= now }
            for process in processes where !process.isRunning && process.frozenUntil <= now {
                process.isRunning = true
                for at in process.workers.indices.shuffled(using: &generator) {
                    for _ in 0..<8 where !process.isDead && process.workers[at].dueAt <= now {
                        let step = process.workers[at].step
                        let pause = step()
                        if !process.isDead { process.workers[at].dueAt = now + pause }
                    }
                }
                if let report = process.archiver?.report { process.cluster.report(report) }
                process.isRunning = false
            }
        }
    }

    // MARK: Faults

    private func injectFault() {
        let fault = [
            "flip", "flip", "loss", "loss", "outage", "full", "crash", "rival", "clone", "rotation",
            "gap", "prune",
        ][number(below: 12)]
        count(fault)
        let end = now + Int64(number(below: 10_000))
        switch fault {
        case "flip", "loss": for _ in 0...number(below: 3) { damageObject(isLost: fault == "loss") }
        case "outage": downUntil = end
        case "full": fullUntil = end
        case "crash": for process in processes { kill(process) }
        case "rival":
            processes.first?.frozenUntil = end
            start(for: cluster)
        case "clone": startClone()
        case "rotation": rotateKeys()
        case "gap":
            cluster.write(0)
            cluster.groups[cluster.live[0]].log = [:]
        default:
            // As `skein archive prune` does.
            guard let archive = try? ArchiveReader(store, keys: keys, runtime: self),
                (try? archive.replayProblems(newestOnly: true)) == []
            else { return }
            try? archive.prune(
                to: Retention(windowMilliseconds: 3000, backupsMin: 1, baseMilliseconds: 3000))
        }
    }

    private func damageObject(isLost: Bool) {
        let needed = (try? ArchiveReader(store, keys: keys).catalog.latestObjects) ?? []
        let all = store.objects.keys.sorted()
        let kinds: [[String]] = [
            all, needed, all.filter { !$0.contains("/") },
            all.filter { $0.hasPrefix("manifests/") }.suffix(3),
        ]
        let names = kinds[number(below: 4)]
        guard let name = names.randomElement(using: &generator), var object = store.objects[name]
        else { return }
        if name.hasPrefix(ArchiveFolder.identity),
            store.objects[ArchiveFolder.identity] != store.objects[ArchiveFolder.identityCopy]
        {
            return
        }
        object[number(below: object.count)] ^= 1 << number(below: 8)
        store.objects[name] = isLost ? nil : object
    }

    /// A cluster with the same id and other data. Only a live owner tells it from a restart, so that gets no other faults.
    private func startClone() {
        (failsOneIn, downUntil, fullUntil) = (0, 0, 0)
        for process in processes.dropLast() { kill(process) }
        work(seconds: 20)
        let clone = ModelCluster()
        clone.process = "clone"
        clone.write(255)
        while clone.groups[0].end.index < cluster.groups[0].end.index + 20 { clone.cut() }
        start(for: clone)
        work(seconds: 6)
        for process in processes where process.cluster === clone {
            #expect(
                process.archiver?.report.error == OwnerProbe.refusal.description, "seed \(seed)")
            kill(process)
        }
    }

    /// As `skein secret` does, which retires a key only if the other one opens the archive.
    private func rotateKeys() {
        guard !keys.isEmpty else { return }
        let key = newKey()
        keys.insert(key, at: 0)
        work(seconds: 3)
        guard lateWrites.isEmpty,
            (try? ArchiveReader.identity(in: store)?.envelope(keys: [key])) != nil
        else { return }
        keys = [key]
        count("retirement")
    }

    fileprivate func call<Value>(
        by process: Process, adds: Bool = false, _ body: @escaping (MemoryStore) throws -> Value
    ) throws(ObjectStoreError) -> Value {
        guard !process.isDead, now >= downUntil else { throw ObjectStoreError("no connection") }
        guard !adds || now >= fullUntil else { throw ObjectStoreError("No space left on device") }
        if chance(oneIn: failsOneIn) {
            let fault = [
                "refusal", "lost reply", "late write", "delay", "delay", "crash in a call",
            ][number(below: 6)]
            count(fault)
            switch fault {
            case "delay": sleep(milliseconds: Int64(number(below: 2000)))
            case "lost reply": _ = try? body(store)
            case "late write":
                lateWrites.append(
                    (now + Int64(number(below: 10_000)), { [store] in _ = try? body(store) }))
            case "crash in a call": kill(process)
            default: break
            }
            guard fault == "delay" else { throw ObjectStoreError(fault) }
        }
        return try! body(store)
    }

    // MARK: Checks

    private func verify(_ archive: ArchiveReader) throws -> [String] {
        let problems = try archive.replayProblems(newestOnly: true)
        #expect(
            problems.allSatisfy { DamageList.object(in: $0) != nil }, "seed \(seed): \(problems)")
        if problems.isEmpty, let latest = archive.catalog.latest {
            count("scheduled verification")
            let values = try archive.values(at: latest)
            #expect(values == cluster.history[latest.cut.time], "seed \(seed)")
        }
        return problems
    }

    /// Restores all points if `skein archive verify` would accept the archive, and otherwise tries some.
    private func checkRestores() {
        guard let archive = try? ArchiveReader(store, keys: keys, salvages: true) else { return }
        let isAccepted =
            (try? archive.reopened(keys: keys).checkObjects { _, _ in }.problems) == []
            && (try? archive.replayProblems(newestOnly: false)) == []
        let ranges = archive.catalog.timelines.compactMap(\.times)
        let times = cluster.history.keys.sorted().filter { time in ranges.contains { $0 ~= time } }
        for time in times where isAccepted || chance(oneIn: 8) {
            count(isAccepted ? "accepted point" : "doubtful point")
            do {
                let values = try archive.values(at: archive.point(at: time))
                #expect(values == cluster.history[time], "seed \(seed)")
            } catch { #expect(!isAccepted, "seed \(seed): \(error)") }
        }
    }
}

private struct FaultyStore: ObjectStore {
    let simulation: ArchiveSimulation
    let process: ArchiveSimulation.Process

    var url: String { simulation.store.url }

    func get(_ name: String) throws(ObjectStoreError) -> [UInt8]? {
        try simulation.call(by: process) { $0.objects[name] }
    }
    func put(_ name: String, _ bytes: [UInt8]) throws(ObjectStoreError) {
        try simulation.call(by: process, adds: true) { try $0.put(name, bytes) }
    }
    func create(_ name: String, _ bytes: [UInt8]) throws(ObjectStoreError) -> Bool {
        try simulation.call(by: process, adds: true) { try $0.create(name, bytes) }
    }
    func delete(_ name: String) throws(ObjectStoreError) {
        try simulation.call(by: process) { try $0.delete(name) }
    }
    func list(_ prefix: String, after: String?) throws(ObjectStoreError) -> [ObjectInfo] {
        try simulation.call(by: process) { $0.list(prefix, after: after) }
    }
}

@Suite struct ArchiveSimulationTests {
    /// `SKEIN_ARCHIVE_SEEDS=FIRST-LAST` chooses others.
    @Test func `the archive stays exact, and heals`() {
        let ends = (ProcessInfo.processInfo.environment["SKEIN_ARCHIVE_SEEDS"] ?? "1-100").split(
            separator: "-"
        ).compactMap { UInt64($0) }
        var counts: [String: Int] = [:]
        for seed in ends[0]...ends[ends.count - 1] {
            let simulation = ArchiveSimulation(seed: seed)
            #expect(throws: Never.self, "seed \(seed)") { try simulation.run() }
            counts.merge(simulation.counts, uniquingKeysWith: +)
        }
        print(
            "measured: archive simulation, "
                + counts.map { "\($0) \($1)" }.sorted().joined(separator: ", "))
        #expect(counts["scheduled verification", default: 0] > 0)
    }

    @Test func `a seed repeats its run`() throws {
        let runs = [ArchiveSimulation(seed: 1), ArchiveSimulation(seed: 1)]
        for run in runs { try run.run() }
        #expect(
            runs[0].counts == runs[1].counts
                && runs[0].store.objects.keys.sorted() == runs[1].store.objects.keys.sorted())
    }
}
