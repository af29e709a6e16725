import RESP
import Testing

@testable import Simulator

@Suite struct OutcomeTests {
    @Test func `errors say whether a call was executed`() {
        let down = ParsedReply.error("CLUSTERDOWN no leader")
        #expect(Outcome(of: down) == .rejected("CLUSTERDOWN no leader"))
        #expect(Outcome(of: .error("UNCERTAIN timed out")) == .unknown)
        let wrong = ParsedReply.error("WRONGTYPE Operation against a key")
        #expect(Outcome(of: wrong) == .reply(wrong))
    }
}
