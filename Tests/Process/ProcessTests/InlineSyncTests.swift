import Foundation
import TestSupport
import Testing

/// A node without peers whose main thread hangs in the sync of an INCR of `n`.
private struct StalledNode {
    /// Syncs take no time, but one on the main thread turns the file `armed` into `stalled`, and lasts until that is gone.
    private static let disk = """
        #define _GNU_SOURCE
        #include <errno.h>
        #include <stdio.h>
        #include <unistd.h>
        int fdatasync(int descriptor) {
            if (gettid() != getpid() || rename(FOLDER "/armed", FOLDER "/stalled")) return 0;
            while (access(FOLDER "/stalled", F_OK) == 0) usleep(1000);
            if (access(FOLDER "/failed", F_OK)) return 0;
            errno = EIO;
            return -1;
        }
        """

    private let folder = TestFolder()
    private let cluster: TestCluster
    let node: NodeProcess
    let writer: RESPClient
    /// The increments before the stalled one.
    let acknowledged: Int

    init() throws {
        let path = folder.url.path
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
        try "#define FOLDER \"\(path)\"\n\(Self.disk)\n"
            .write(toFile: path + "/disk.c", atomically: true, encoding: .utf8)
        let (code, output) = try shell("cd '\(path)' && clang -shared -fPIC -o disk.so disk.c")
        try #require(code == 0, "\(output)")
        let cluster = try TestCluster(nodes: 1)
        let node = cluster.nodes[0]
        try node.start(environment: ["LD_PRELOAD": path + "/disk.so"])
        try #require(eventually(within: .seconds(10)) { try cluster.acceptsWrites(node) })
        self.cluster = cluster
        self.node = node
        writer = try node.client(timeout: .seconds(1) * Binary.slowdown)
        var count = 0
        // Until a reply times out. Armed under load, so that the sync is that of an increment.
        while count < 50_000, (try? writer.call("INCR", "n")) == .integer(count + 1) {
            count += 1
            if count == 100 { try Data().write(to: URL(filePath: path + "/armed")) }
        }
        acknowledged = count
        try #require(access(path + "/stalled", F_OK) == 0, "the main thread does not sync")
    }

    func endStall(failing: Bool = false) {
        rename(folder.url.path + "/stalled", folder.url.path + (failing ? "/failed" : "/ended"))
    }

    /// A new client that has sent a command.
    func send(_ words: String...) throws -> RESPClient {
        let client = try node.client()
        try client.send(client.encoded(words.map { Array($0.utf8) }))
        usleep(200_000)
        return client
    }
}

extension ProcessTests {
    @Suite(.enabled(if: isInstalled("clang"), "no C compiler for a stalling disk"))
    struct InlineSyncs {
        @Test func `a stalled sync holds up no read, and later writes stay behind it`() throws {
            let stalled = try StalledNode()
            let count = stalled.acknowledged
            let second = try stalled.send("INCR", "n")
            #expect(try stalled.node.client().call("GET", "n") == .text("\(count)"))
            let script = try stalled.send(
                "EVAL", "for i = 1, 1e7 do end return redis.call('INCR', 'n')", "0")
            stalled.endStall()
            #expect(try second.reply() == .integer(count + 2))
            #expect(try script.reply() == .integer(count + 3))
            #expect(try stalled.writer.reply() == .integer(count + 1))
            #expect(stalled.node.stop() == 0)
        }

        @Test func `after a failed sync nothing is acknowledged`() throws {
            let stalled = try StalledNode()
            let second = try stalled.send("INCR", "n")
            stalled.endStall(failing: true)
            #expect(stalled.node.exitCode(within: .seconds(10)) == 1)
            #expect(try stalled.writer.untilClosed() == [])
            #expect(try second.untilClosed() == [])
        }

        @Test func `a node that is stopped during the stall exits after it`() throws {
            let stalled = try StalledNode()
            stalled.node.signal(SIGTERM)
            #expect(eventually(within: .seconds(5)) { stalled.node.log.contains("reason=SIGTERM") })
            stalled.endStall()
            #expect(stalled.node.exitCode(within: .seconds(10)) == 0)
        }
    }
}
