import Testing

@testable import Skein

@Suite struct `Pages of keys` {
    @Test func `a cursor names any key in plain letters`() {
        for key: [UInt8] in [[], [0], [255, 0, 13], Array("user:grün & co".utf8)] {
            let text = ListPosition.behind(key).text
            #expect(text.allSatisfy { $0.isLetter || $0.isNumber })
            #expect(ListPosition(text) == .behind(key))
        }
        #expect(ListPosition("0") == .scan("0"))
        for text in ["", "-1", "k1", "kxx", "key"] { #expect(!KeyPage.isCursor(text)) }
    }
}
