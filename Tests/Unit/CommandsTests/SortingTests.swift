import Cluster
import Slots
import Testing

@testable import Commands

@Suite struct `SORT in one of several groups` {
    @Test func `looks up only keys that the group is sure to have`() {
        let half = SlotRange(HashSlot(0), HashSlot(8191))
        let run = Runner(ranges: [half])
        // {b} has slot 3300, {a} slot 15495.
        _ = run("RPUSH", "{b}l", "2", "1")
        _ = run("MSET", "{b}1", "x", "{b}2", "y")
        #expect(run("SORT", "{b}l", "GET", "{b}*") == "*2\r\n$1\r\nx\r\n$1\r\ny\r\n")
        #expect(run("SORT", "{b}l", "GET", "#") == "*2\r\n$1\r\n1\r\n$1\r\n2\r\n")
        let refusal =
            "option of SORT denied in cluster mode when keys formed by the pattern may be in different slots.\r\n"
        for pattern in ["*", "w_*", "{a}*", "*{b}", "{*}b", "{}*"] {
            #expect(run("SORT", "{b}l", "GET", pattern) == "-ERR GET \(refusal)", "\(pattern)")
            #expect(run("SORT_RO", "{b}l", "BY", pattern) == "-ERR BY \(refusal)", "\(pattern)")
        }
    }
}
