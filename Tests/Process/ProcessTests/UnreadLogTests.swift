import Foundation
import Testing

extension ProcessTests {
    /// `skein-server FILE | something that does not read`.
    @Suite struct UnreadLog {
        @Test func `a node serves while nobody reads its log, and prints it later`()
            throws
        {
            let cluster = try TestCluster()
            let node = cluster.nodes[0]
            let pipe = node.folder.appending(path: "pipe").path
            try #require(mkfifo(pipe, 0o600) == 0)
            let reader = open(pipe, O_RDONLY | O_NONBLOCK | O_CLOEXEC)
            defer { close(reader) }
            node.launcher = ["/bin/sh", "-c", "exec \"$0\" \"$@\" > \(pipe) 2>&1"]
            try cluster.start()

            // Each command logs two lines of 130 to 200 bytes; a pipe holds 64 KiB.
            let client = try node.client(timeout: .seconds(5))
            let host = String(repeating: "x", count: 60) + ".invalid"
            for port in 1...600 {
                let reply = try client.call("SKEIN.MEET", host, "\(port)", "1")
                try #require(!reply.isError, "\(reply)")
            }
            #expect(try cluster.acceptsWrites(node))

            var log = ""
            var chunk = [UInt8](repeating: 0, count: 65536)
            let isTold = eventually(within: .seconds(10)) {
                let count = read(reader, &chunk, chunk.count)
                if count > 0 { log += String(decoding: chunk[..<count], as: UTF8.self) }
                // The node writes at most 500 log lines per second.
                return log.split(separator: "\n").count { $0.contains(".inv") } >= 450
            }
            #expect(isTold, "\(log.suffix(1000))")
            #expect(node.stop() == 0)
        }
    }
}
