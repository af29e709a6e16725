import Testing

@testable import RESP

@Suite struct KeyScannerTests {
    private func keys(in text: String) -> [String] {
        let input = Array(text.utf8)
        var (scanner, keys) = (KeyScanner(offset: 0), [String]())
        while let key = scanner.next(in: input.span) {
            keys.append(String(decoding: input[key], as: UTF8.self))
        }
        return keys
    }

    @Test func `finds the first argument of each complete request`() {
        let (get, set) = (
            "*2\r\n$3\r\nGET\r\n$2\r\nab\r\n", "*3\r\n$3\r\nSET\r\n$10\r\n0123456789\r\n$0\r\n\r\n"
        )
        #expect(keys(in: get + set + get) == ["ab", "0123456789", "ab"])
        for length in 0..<set.utf8.count {
            #expect(
                keys(in: get + String(decoding: set.utf8.prefix(length), as: UTF8.self)) == ["ab"])
        }
    }

    @Test(arguments: [
        "GET a\r\n", "*1\r\n$4\r\nPING\r\n", "*2\r\n$-1\r\n", "*2\r\n$99999999999999999999\r\n",
    ])
    func `stops at anything else`(text: String) { #expect(keys(in: text).isEmpty) }
}
