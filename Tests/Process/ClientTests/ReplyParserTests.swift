import NIOCore
import Testing

@testable import Skein

@Suite struct ReplyParserTests {
    private static let text =
        "+OK\r\n:-5\r\n$3\r\na\r\n\r\n$-1\r\n_\r\n#t\r\n,1.5\r\n=7\r\ntxt:abc\r\n*2\r\n:1\r\n*1\r\n$0\r\n\r\n%1\r\n+a\r\n~1\r\n:2\r\n-ERR no\r\n*0\r\n!5\r\nERR x\r\n"
    private static let replies: [Reply] = [
        .bytes(Array("OK".utf8)), .integer(-5), .bytes(Array("a\r\n".utf8)), .null, .null,
        .boolean(true), .double(1.5), .bytes(Array("abc".utf8)),
        .array([.integer(1), .array([.bytes([])])]),
        .map([Reply.Field(name: .bytes(Array("a".utf8)), value: .array([.integer(2)]))]),
        .error(ServerError(message: "ERR no")), .array([]), .error(ServerError(message: "ERR x")),
    ]

    @Test(arguments: [1, 2, 3, 7, 1000]) func `reads replies in parts of any size`(size: Int) throws
    {
        var parser = ReplyParser()
        var input = ByteBuffer()
        var replies: [Reply] = []
        let bytes = Array(Self.text.utf8)
        for start in stride(from: 0, to: bytes.count, by: size) {
            input.writeBytes(bytes[start..<min(start + size, bytes.count)])
            while let reply = try parser.next(&input) { replies.append(reply) }
        }
        #expect(replies == Self.replies)
        #expect(input.readableBytes == 0)
    }

    @Test(arguments: ["x\r\n", ":a\r\n", "\r\n", "$z\r\n", ",one\r\n"])
    func `refuses what is not RESP`(text: String) {
        var parser = ReplyParser()
        var input = ByteBuffer(string: text)
        #expect(throws: ReplyParser.Malformed.self) { try parser.next(&input) }
    }
}
