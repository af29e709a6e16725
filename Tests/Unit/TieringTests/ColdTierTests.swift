import Bytes
import Simulator
import Testing
import Tiering

@Suite struct ColdTierTests {
    private let store = SimulatedStore()
    private let tier: ColdTier
    private let start = Instant(nanoseconds: 0)

    init() { tier = ColdTier(simulated: store) }

    private func add(_ text: String) -> StoredValue { tier.add { $0.append(text) } }
    private func text(_ value: StoredValue) -> String { tier.withBytes(of: value) { $0.text } }

    private func commands() -> [StoreCommand] {
        var commands: [StoreCommand] = []
        tier.takeCommands(into: &commands, now: start)
        return commands
    }

    @Test func `only a value that nobody has requested blocks`() throws {
        let (one, two) = (add("one"), add("two"))
        #expect(tier.request(one) && text(one) == "one")
        try tier.executeCommands()
        #expect(!tier.request(one) && tier.completedTicket < tier.lastTicket)
        try tier.executeCommands()
        #expect(tier.completedTicket == tier.lastTicket && text(one) == "one")
        #expect(tier.statistics.blockingLoads == 0)
        #expect(text(two) == "two" && tier.statistics.blockingLoads == 1)
    }

    @Test func `a ticket is complete only when all earlier loads are`() throws {
        let values = (0..<20).map { add("\($0)") }
        try tier.executeCommands()
        for value in values { tier.request(value) }
        let loads = commands()
        #expect(loads.count > 1)
        for command in loads.reversed() {
            #expect(tier.completedTicket == 0)
            try tier.handle(command.execute(on: store), now: start)
        }
        #expect(tier.completedTicket == 20)
    }

    @Test func `a value is deleted with its last owner, and never before it is written`() throws {
        let (shared, brief) = (add("shared"), add("brief"))
        tier.retain(shared)
        let put = commands()
        tier.release(shared)
        tier.release(brief)
        #expect(commands().isEmpty)
        for command in put { try tier.handle(command.execute(on: store), now: start) }
        try tier.executeCommands()
        #expect(store.count == 1 && text(shared) == "shared")
        // Its load finds nothing, which is no damage.
        tier.request(shared)
        let load = commands()
        tier.release(shared)
        try tier.executeCommands()
        for command in load { try tier.handle(command.execute(on: store), now: start) }
        #expect(store.count == 0 && tier.storedBytes == 0 && tier.bufferBytes == 0)
    }

    @Test(arguments: SimulatedStore.Damage.allCases)
    func `damage stops the node`(damage: SimulatedStore.Damage) throws {
        let values = [add("one"), add("two")]
        try tier.executeCommands()
        store.nextDamage = damage
        tier.request(values[1])
        #expect(throws: ValueStoreError.self) { try tier.executeCommands() }
        #expect(tier.bufferBytes == 0)
    }

    @Test func `a full disk has the space of earlier deletions reclaimed`() throws {
        tier.release(add("garbage"))
        try tier.executeCommands()
        store.isFull = true
        _ = add("more")
        for command in commands() { try tier.handle(command.execute(on: store), now: start) }
        #expect(commands().contains { if case .delete(_, true) = $0 { true } else { false } })
    }

    @Test func `a reclamation that fails for lack of space is retried`() throws {
        tier.release(add("garbage"))
        try tier.executeCommands()
        store.isFull = true
        _ = add("more")
        for command in commands() { try tier.handle(command.execute(on: store), now: start) }
        try #require(commands().count == 1)
        try tier.handle(.deleted(.full), now: start)
        var later: [StoreCommand] = []
        tier.takeCommands(into: &later, now: start + .seconds(10))
        #expect(later.contains { if case .delete(_, true) = $0 { true } else { false } })
    }

    @Test func `a full disk loses nothing`() throws {
        store.isFull = true
        let values = [add("one"), add("two")]
        #expect(throws: ValueStoreError.full) { try tier.executeCommands() }
        #expect(tier.fullSince == start)
        #expect(values.map(text) == ["one", "two"] && tier.statistics.blockingLoads == 0)
        store.isFull = false
        try tier.executeCommands(now: tier.deadline)
        #expect(tier.fullSince == nil && store.count == 2 && tier.bufferBytes == 0)
    }
}
