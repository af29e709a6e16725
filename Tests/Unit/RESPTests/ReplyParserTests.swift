import RESP
import Testing

@Suite struct ReplyParserTests {
    @Test func `replies are parsed however the stream is split`() throws {
        let text =
            "+OK\r\n-CLUSTERDOWN no leader\r\n:42\r\n$5\r\na\r\nbc\r\n$-1\r\n*2\r\n:1\r\n*0\r\n*-1\r\n_\r\n%1\r\n+k\r\n:1\r\n"
        let bytes = Array(text.utf8)
        let expected: [ParsedReply] = [
            .simple("OK"), .error("CLUSTERDOWN no leader"), .integer(42),
            .bulk(Array("a\r\nbc".utf8)), .null, .array([.integer(1), .array([])]), .null, .null,
            .array([.simple("k"), .integer(1)]),
        ]
        for cut in 0...bytes.count {
            var parser = ReplyParser()
            var replies: [ParsedReply] = []
            for part in [Array(bytes[..<cut]), Array(bytes[cut...])] {
                parser.append(part)
                while let reply = try parser.next() { replies.append(reply) }
            }
            #expect(replies == expected)
            #expect(parser.pendingBytes == 0)
        }
    }

    @Test func `what Redis would never send is refused`() {
        var parser = ReplyParser()
        parser.append(Array("?\r\n".utf8))
        #expect(throws: ReplyParser.Failure.self) { _ = try parser.next() }
    }
}
