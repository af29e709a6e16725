import Commands
import Testing

@Suite struct CrossGroupKindTests {
    @Test func `every command that can name keys of several groups says how it is divided`() {
        for spec in CommandTable.all where spec.script == nil && spec.handler != nil {
            guard case .keyed = spec.scope, !spec.traits.contains(.followerOnly) else { continue }
            let hasSeveralKeys = spec.firstKey != spec.lastKey || spec.flags.contains(.movablekeys)
            #expect((spec.crossGroup != nil) == hasSeveralKeys, "\(spec.name)")
        }
    }
}
