import Bytes
import Glibc
import RESP
import Store
import TestSupport
import Testing

@testable import Commands

/// These tests run in child processes, because the counter patches the whole process, and other
/// suites use it, too.
@Suite struct `Heap allocations` {
    @Test func `do not happen in a GET or an overwriting SET`() async {
        let result = await #expect(
            processExitsWith: .success, observing: [\.standardErrorContent]
        ) {
            let runner = Runner()
            let long = String(repeating: "x", count: 600)
            for key in ["int", "short", "long"] {
                _ = runner("SET", key, key == "int" ? "12345" : key == "short" ? "hello" : long)
            }
            let commands = [
                ["GET", "int"], ["GET", "short"], ["GET", "long"], ["GET", "none"],
                ["MGET", "int", "none", "short"], ["EXISTS", "short"], ["TTL", "short"],
                ["STRLEN", "long"], ["INCR", "int"], ["SET", "short", "HELLO"],
                ["SET", "int", "7"],
                ["SET", "long", long],
            ]
            // Unoptimised code allocates for SipHash's four state words; -O does not.
            let order = runner.context.keyspace.order
            let key = Array("short".utf8)
            let hashing = AllocationCounter.count { _ = order.hash(key.span) }
            for words in commands {
                _ = allocations(of: words, runner, times: 1)
                let keys = words[0] == "MGET" ? 3 : 1
                let counted =
                    allocations(of: words, runner, times: 100) - 100 * keys * hashing
                if counted != 0 {
                    let line = "\(words[0]) \(words[1]): \(counted) allocations in 100 runs\n"
                    _ = line.withCString { unsafe write(2, $0, strlen($0)) }
                }
            }
            // Check that the counter works.
            if allocations(of: ["SET", "new", "value"], runner, times: 1) == 0 { exit(2) }
            exit(0)
        }
        // The testing library writes to standard error, too.
        let lines = result.map { String(decoding: $0.standardErrorContent, as: UTF8.self) } ?? ""
        let isClean = !lines.contains("allocations in")
        #expect(isClean, "\(lines.filter(\.isASCII))")
    }
}

/// The number of allocations when a command is looked up and run `times` times; replies are
/// discarded.
private func allocations(of words: [String], _ runner: Runner, times: Int) -> Int {
    var bytes: [UInt8] = []
    var ranges: [ArgumentRange] = []
    for word in words {
        ranges.append(ArgumentRange(offset: bytes.count, count: word.utf8.count))
        bytes += Array(word.utf8)
    }
    let text = bytes
    let places = ranges
    return AllocationCounter.count {
        for _ in 0..<times {
            let request = Request(bytes: text.span, ranges: places.span)
            guard case .found(let spec) = CommandTable.resolve(request) else { exit(3) }
            runner.context.reply.bytes.removeAll()
            runner.context.mode = spec.isWrite ? .apply : .read
            guard spec.run(&runner.context, request) == .done else { exit(4) }
        }
    }
}
