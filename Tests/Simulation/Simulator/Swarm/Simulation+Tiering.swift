internal import Bytes
internal import Tiering

/// How the nodes of a run use tiering. Each process draws its own limits, so replicas differ in what is cold, and a
/// node changes its engine at restarts.
struct TieringOptions: Sendable {
    /// The chance that a process has a value store.
    var chance = 0.0
    /// For all of them; nil to draw them.
    var limits: ColdTier.Limits?
    var latency: ClosedRange<Interval> = .microseconds(20) ... .microseconds(500)
    /// The chance that a command's loads meet damage.
    var damageChance = 0.0
    /// `storage-max-size`.
    var maxBytes = 0

    init() {}

    init(seed: UInt64, hasFaults: Bool) {
        var random = SeededGenerator(seed: seed ^ 0x7469_6572)
        chance = random.pick([0, 0, 0.5, 0.8, 1])
        if random.happens(0.3) { latency = .microseconds(20) ... .milliseconds(20) }
        if hasFaults, random.happens(0.3) { damageChance = 0.002 }
    }

    /// The limits of a new process; nil if it keeps everything in memory.
    func limits(seed: UInt64) -> ColdTier.Limits? {
        var random = SeededGenerator(seed: seed)
        guard chance > 0, random.happens(chance) else { return nil }
        if let limits { return limits }
        var limits = ColdTier.Limits.spillingEverything
        limits.spillsEverything = random.happens(0.3)
        limits.eagerVisits = random.pick([1, 5, 100])
        limits.writeBufferBytes = random.pick([1, 1000, limits.writeBufferBytes])
        limits.readBufferBytes = random.pick([1, 1000, limits.readBufferBytes])
        limits.readAheadBytes = random.pick([1, 300, limits.readAheadBytes])
        return limits
    }
}

/// The threads of the value stores. Commands end in any order.
extension Simulation {
    func startStoreCommands(_ commands: [StoreCommand], on node: SimulatedNode) {
        for command in commands {
            let latency = node.random.interval(options.tiering.latency)
            schedule(
                .storeCommand(node: node.number, life: node.life, command),
                after: Interval(nanoseconds: latency.nanoseconds * node.diskSlowness))
        }
    }

    func finish(_ command: StoreCommand, on number: Int, life: Int) {
        let node = nodes[number]
        guard let store = process(number, life: life)?.store else { return }
        let free = max(node.diskStalledUntil, node.pausedUntil, now)
        guard free == now else {
            return queue.schedule(.storeCommand(node: number, life: life, command), at: free)
        }
        store.isFull = max(node.diskFullUntil, node.storeFullUntil) > now
        if case .get = command {
            counts.add(.coldLoad)
            if node.damagesNextLoad
                || phase == .safety && node.random.happens(options.tiering.damageChance)
            {
                store.nextDamage = node.random.pick(SimulatedStore.Damage.allCases)
                node.damagesNextLoad = false
            }
        }
        let event = command.execute(on: store)
        // A blocking load would end the simulator's own process.
        store.nextDamage = nil
        deliver(.store(event), to: number, life: life)
    }
}
