internal import Bytes
internal import RESP
internal import Slots

/// Makes groups large or busy, and watches what the cluster does about it. Client 1 must be connected.
extension Stage {
    /// One key in each of so many equal parts of the slots.
    func keys(inParts parts: Int) -> [String] {
        SlotRange.even(groups: parts).map { slots in
            var number = 0
            while !slots.contains(HashSlot.of(key: Array("part:\(number)".utf8).span)) {
                number += 1
            }
            return "part:\(number)"
        }
    }

    func fill(_ keys: [String], bytes: Int) throws(ScenarioError) {
        for key in keys {
            let reply = try call(1, ClientCommand("SET", key, String(repeating: "x", count: bytes)))
            try expect(!reply.isError, "SET \(key): \(reply.summary)")
        }
    }

    /// Reads each of the keys about so many times a second.
    func read(_ keys: [String], times: Int, seconds: Int, inScripts: Bool = false)
        throws(ScenarioError)
    {
        let words = inScripts ? ["EVAL", "return redis.call('STRLEN', KEYS[1])", "1"] : ["STRLEN"]
        for _ in 0..<seconds {
            send(1, keys.flatMap { Array(repeating: ClientCommand(words + [$0]), count: times) })
            let error = try awaitReplies(1).first(where: \.isError)
            try expect(error == nil, "a read: \(error?.summary ?? "")")
            pass(.seconds(1))
        }
    }

    /// Where each group is, and is to be.
    var placements: [String] { simulation.nodes[1].process?.placements ?? [] }

    /// Waits until SKEIN.BALANCE lists nothing.
    func awaitBalance() throws(ScenarioError) {
        for _ in 0..<60 {
            pass(.seconds(3))
            if try call(1, ClientCommand("SKEIN.BALANCE")) == .array([]) { return }
        }
        throw .broken("the moves do not end: \(placements)")
    }

    /// The running nodes that have a replica of a group.
    func holders(of group: UInt32? = nil) -> [Int] { nodes.filter { reading($0, group) != nil } }

    /// Waits until the subject is on these nodes, and nothing moves.
    func awaitHolders(_ wanted: [Int], within: Interval) throws(ScenarioError) {
        try wait("the group to be on the nodes \(wanted)", within: within) {
            holders() == wanted && placements.allSatisfy { !$0.contains(" to ") }
        }
    }

    /// SKEIN.DRAIN, by client 1 through node 2.
    func drain(_ node: Int, _ mode: String = "ON") throws(ScenarioError) {
        let reply = try call(1, to: 2, ClientCommand("SKEIN.DRAIN", "\(node)", mode))
        try expect(!reply.isError, "SKEIN.DRAIN: \(reply.summary)")
    }
}
