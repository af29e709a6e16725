import NIOCore
import Testing

@testable import RPC

@Suite struct MessageReaderTests {
    private func messages(in text: String, isGRPC: Bool, partBytes: Int = 1) throws -> [String] {
        var reader = MessageReader(isGRPC: isGRPC)
        var input = ByteBuffer(string: text)
        var found: [String] = []
        while input.readableBytes > 0,
            let part = input.readSlice(length: min(partBytes, input.readableBytes))
        {
            reader.append(part)
            while let message = try reader.next(bytesMax: 1000) {
                found.append(String(buffer: message))
            }
        }
        return found
    }

    @Test(arguments: [1, 2, 7, 100]) func `finds messages in parts of any size`(bytes: Int) throws {
        let objects = [#"{"a":"}\"{\\"}"#, "{}", #"{"b":[{}]}"#]
        #expect(
            try messages(in: objects.joined(separator: " \n"), isGRPC: false, partBytes: bytes)
                == objects)
        #expect(
            try messages(in: "\0\0\0\0\u{2}ab\0\0\0\0\0\0\0", isGRPC: true, partBytes: bytes) == [
                "ab", "",
            ])
    }

    @Test func `refuses a message before its end`() {
        for text in ["\0\u{1}\0\0\0", "\u{1}\0\0\0\u{1}"] {
            #expect(throws: Status.self) { try messages(in: text, isGRPC: true) }
        }
        let (deep, long) = (String(repeating: "[", count: 500), String(repeating: " ", count: 2000))
        for text in ["]", "{" + deep, "{" + long] {
            #expect(throws: Status.self) { try messages(in: text, isGRPC: false) }
        }
    }

    @Test func `a timeout cannot overflow`() {
        #expect(CallHead.timeout("15m") == .milliseconds(15))
        for text in ["", "S", "-1S", "99999999H", "\(Int64.max)n"] {
            #expect(CallHead.timeout(text) == nil)
        }
    }
}
