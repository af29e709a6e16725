import Bytes
import Raft
import Testing

@testable import Sessions

@Suite struct GatherTests {
    private func merged(
        _ merge: Gather.Merge, _ parts: [String]
    ) -> String {
        String(decoding: Self.gather(merge, parts).merged(), as: UTF8.self)
    }

    private static func gather(_ merge: Gather.Merge, _ parts: [String]) -> Gather {
        let groups = parts.indices.map { GroupID(UInt32($0 + 1)) }
        var gather = Gather(merge: merge, groups: groups)
        for (group, part) in zip(groups, parts) { gather.add(Array(part.utf8), of: group) }
        return gather
    }

    @Test func `counts add up and arrays follow each other`() {
        #expect(merged(.sum, [":3\r\n", ":0\r\n", ":39\r\n"]) == ":42\r\n")
        #expect(
            merged(
                .concatenate, ["*1\r\n$1\r\na\r\n", "*0\r\n", "*2\r\n$1\r\nb\r\n$2\r\n\r\n\r\n"])
                == "*3\r\n$1\r\na\r\n$1\r\nb\r\n$2\r\n\r\n\r\n")
        #expect(merged(.first, ["+OK\r\n", "+OK\r\n"]) == "+OK\r\n")
    }

    @Test func `an error from any group is the reply`() {
        #expect(merged(.sum, [":3\r\n", "-CLUSTERDOWN x\r\n"]) == "-CLUSTERDOWN x\r\n")
    }

    @Test func `a write that any group executed is never reported as not executed`() {
        let uncertain = "-\(Gather.partialError)\r\n"
        #expect(merged(.first, ["-CLUSTERDOWN x\r\n", "+OK\r\n"]) == uncertain)
        #expect(merged(.first, ["+OK\r\n", "-UNCERTAIN x\r\n"]) == uncertain)
        #expect(merged(.first, ["-CLUSTERDOWN x\r\n", "-UNCERTAIN x\r\n"]) == uncertain)
        #expect(
            merged(.first, ["-CLUSTERDOWN x\r\n", "-CLUSTERDOWN x\r\n"]) == "-CLUSTERDOWN x\r\n")
    }

    @Test func `a rank determines the group`() {
        let gather = Self.gather(.pick, [":0\r\n", ":2\r\n", ":1\r\n"])
        #expect(gather.remaining == 0)
        #expect(gather.total == 3)
        #expect(gather.group(holding: 0) == GroupID(2))
        #expect(gather.group(holding: 1) == GroupID(2))
        #expect(gather.group(holding: 2) == GroupID(3))
        #expect(gather.group(holding: 3) == nil)
    }
}
