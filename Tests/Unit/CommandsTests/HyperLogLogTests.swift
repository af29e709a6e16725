import Testing

@testable import Commands

/// What the comparison with redis-server leaves out: values that a client has damaged or copied.
@Suite struct `HyperLogLog` {
    let call = Runner()

    @Test func `refuses damaged values and leaves them as they are`() {
        // One run of 64 registers instead of 16384.
        let short =
            Array("HYLL".utf8) + [1, 0, 0, 0] + Array(repeating: 0, count: 7) + [0x80, 0x3F]
        #expect(call.run([Array("SET".utf8), Array("k".utf8), short]) == "+OK\r\n")
        let error = "-INVALIDOBJ Corrupted HLL object detected\r\n"
        #expect(call("PFCOUNT", "k") == error)
        #expect(call("PFMERGE", "other", "k") == error)
        #expect(call("EXISTS", "other") == ":0\r\n")
        let elements = (0..<50).map { Array("e\($0)".utf8) }
        #expect(call.run([Array("PFADD".utf8), Array("k".utf8)] + elements) == error)
        #expect(call("STRLEN", "k") == ":17\r\n")
        #expect(call("SETRANGE", "k", "4", "\u{2}") == ":17\r\n")
        #expect(
            call("PFCOUNT", "k")
                == "-WRONGTYPE Key is not a valid HyperLogLog string value.\r\n")
    }

    @Test func `counts registers that no element can have set`() {
        let full =
            Array("HYLL".utf8) + Array(repeating: 0, count: 11) + [0x80]
            + Array(repeating: 0xFF, count: 12_288)
        #expect(call.run([Array("SET".utf8), Array("k".utf8), full]) == "+OK\r\n")
        #expect(call("PFCOUNT", "k") == ":9223372036854775807\r\n")
    }

    @Test func `believes an estimate that another server has stored`() {
        let stored =
            Array("HYLL".utf8) + [1, 0, 0, 0] + [42] + Array(repeating: 0, count: 7)
            + [0x7F, 0xFF]
        #expect(call.run([Array("SET".utf8), Array("k".utf8), stored]) == "+OK\r\n")
        #expect(call("PFCOUNT", "k") == ":42\r\n")
        #expect(call("PFADD", "k", "a") == ":1\r\n")
        #expect(call("PFCOUNT", "k") == ":1\r\n")
    }
}
