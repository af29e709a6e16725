internal import Bytes
internal import RESP

@testable import Simulator

/// An importer whose import has ended changes nothing.
extension Scenario {
    static let importScenarios: [Scenario] = [1, 16].map { groups in
        Scenario(
            groups == 1 ? "import-ended" : "import-ended-groups",
            "an importer writes through a node that has missed the end of its import; groups: \(groups)",
            options: { weighing(nodes: 3, groups: groups) }, play: endedImportIsRefused)
    }

    private static func beginImport(_ stage: Stage, client: Int) throws(ScenarioError) -> String {
        guard
            case .integer(let id) = try stage.call(
                client, to: 1, ClientCommand("SKEIN.IMPORT", "BEGIN"))
        else { throw .broken("SKEIN.IMPORT BEGIN has failed") }
        // Until every group has logged it.
        stage.pass(.milliseconds(500))
        return "\(id)"
    }

    private static func expectRefusal(_ stage: Stage, of client: Int) throws(ScenarioError) {
        let reply = try stage.awaitReplies(client).last
        try stage.expect(
            reply?.isError == true && reply?.summary.contains("NOIMPORT") == true,
            "the old importer's client \(client) got \(reply?.summary ?? "nothing")")
    }

    private static func endedImportIsRefused(_ stage: Stage) throws(ScenarioError) {
        let keys = stage.keys(inParts: 16)
        let library = "#!lua name=old\nredis.register_function('f', function() return 1 end)"
        let attacks = [
            [ClientCommand("FLUSHALL")],
            [ClientCommand("MULTI"), ClientCommand(["DEL"] + keys), ClientCommand("EXEC")],
            [ClientCommand("FUNCTION", "LOAD", library)],
            [ClientCommand("CONFIG", "SET", "import-mode", "yes")],
        ]
        let old = try beginImport(stage, client: 1)
        try stage.fill(keys, bytes: 10)
        for client in 2..<2 + attacks.count {
            try stage.connect(client, to: 3)
            stage.send(
                client, ClientCommand("CLIENT", "IMPORT-SOURCE", old),
                ClientCommand("PERSIST", keys[0]),
                // Or the isolated node would close the connection.
                ClientCommand("SKEIN.CONSISTENCY", "EVENTUAL"))
            let replies = try stage.awaitReplies(client)
            try stage.expect(
                !replies.contains(where: \.isError), "the importer is refused: \(replies)")
        }

        stage.isolate(3)
        stage.pass(.seconds(3))
        let new = try beginImport(stage, client: 1)
        let ended = try stage.call(1, to: 1, ClientCommand("SKEIN.IMPORT", "END", new))
        try stage.expect(!ended.isError, "SKEIN.IMPORT END: \(ended.summary)")
        // Node 3 admits them, and passes them on when it is back.
        for (at, attack) in attacks.enumerated() { stage.send(2 + at, attack) }
        stage.pass(.milliseconds(100))
        stage.met(
            "commands that waited on the cut-off node",
            times: (2..<2 + attacks.count).count { client in
                !stage.replies(client).contains(where: \.isError)
            })
        stage.rejoin(3)
        for client in 2..<2 + attacks.count { try expectRefusal(stage, of: client) }

        for node in 1...3 { try stage.call(1, to: node, ClientCommand("BGSAVE")) }
        stage.pass(.seconds(5))
        for node in 1...3 { stage.kill(node, powerCut: true) }
        for node in 1...3 { stage.start(node) }
        _ = try stage.waitForLeader()
        for id in [old, new] {
            for attack in attacks {
                try stage.connect(2, to: 3)
                stage.send(2, [ClientCommand("CLIENT", "IMPORT-SOURCE", id)] + attack)
                let replies = try stage.awaitReplies(2)
                try stage.expect(replies.last?.isError == true, "after a restart: \(replies)")
            }
        }
        let count = try stage.call(1, to: 1, ClientCommand(["TOUCH"] + keys))
        try stage.expect(count == .integer(16), "keys that are left: \(count.summary)")
        let write = try stage.call(1, to: 3, ClientCommand("SET", keys[0], "mine"))
        try stage.expect(!write.isError, "a write: \(write.summary)")
    }
}
