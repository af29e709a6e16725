import Testing

@testable import Replication

@Suite struct ApplyAllowanceTests {
    /// How many entries of `bytes` the rest of a turn applies.
    private static func entries(_ allowance: inout ApplyAllowance, of bytes: Int) -> Int {
        var count = 0
        while allowance.take(bytes) { count += 1 }
        return count
    }

    @Test func `a turn applies a limited number of bytes, and at least one entry`() {
        var allowance = ApplyAllowance(bytesPerTurn: 1000)
        #expect(Self.entries(&allowance, of: 300) == 3)
        allowance.renew(groups: 2)
        #expect(Self.entries(&allowance, of: 5000) == 1)
        allowance.renew(groups: 2)
        #expect(Self.entries(&allowance, of: 1000) == 1)
    }

    @Test func `a turn that receives more commands applies more entries`() {
        let step = ReplicationLimits.applyInputStep
        var allowance = ApplyAllowance(bytesPerTurn: 1000)
        allowance.noteInput(step - 1)
        #expect(Self.entries(&allowance, of: 100) == 10)
        allowance.noteInput(1)
        #expect(Self.entries(&allowance, of: 100) == 10)
        allowance.renew(groups: 2)
        // In several steps, before anything is applied.
        for _ in 0..<6 { allowance.noteInput(step / 2) }
        #expect(Self.entries(&allowance, of: 100) == 40)
        allowance.renew(groups: 2)
        #expect(Self.entries(&allowance, of: 100) == 10)
    }
}
