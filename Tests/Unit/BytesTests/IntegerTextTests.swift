import Bytes
import Testing

@Suite struct IntegerTextTests {
    @Test func `integers print and parse as they are`() {
        for value in [0, 1, 9, 10, -1, -10, 99, 100, .max, .min, 1_234_567_890_123_456_789]
            as [Int64]
        {
            var buffer = ByteBuffer()
            buffer.append(decimal: value)
            let text = buffer.copyBytes()
            #expect(text == Array(String(value).utf8))
            #expect(IntegerText.parse(text.span) == value)
            #expect(IntegerText.decimalCount(value) == text.count)
        }
    }

    @Test(arguments: [
        "", "-", "+1", "01", "-0", "00", " 1", "1 ", "9223372036854775808", "-9223372036854775809",
        "9999999999999999999", "-9999999999999999999", "18446744073709551617",
        "99999999999999999999", "-99999999999999999999", "1a", "-01", "--1", "1-", "/", ":",
    ])
    func `anything else is no integer`(_ text: String) {
        #expect(IntegerText.parse(Array(text.utf8).span) == nil)
    }

    @Test func `hexadecimal texts are as long as their type`() {
        #expect(IntegerText.hexadecimal(0 as UInt8) == "00")
        #expect(IntegerText.hexadecimal(0xbeef as UInt32) == "0000beef")
        #expect(IntegerText.hexadecimal(UInt64.max) == "ffffffffffffffff")
    }
}
