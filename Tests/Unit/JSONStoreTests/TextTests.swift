import Bytes
import JSONStore
import Testing

// These fixtures pin what the libraries accept and produce. Replicas that differed in one of them would diverge.

/// The value as `printer` prints it, or the error.
private func reprinted(
    _ input: [UInt8], isCBOR: Bool = false, with printer: JSONPrinter = JSONPrinter()
) -> String {
    var builder = JSONBuilder()
    do {
        if isCBOR {
            try CBORParser.parse(input.span, into: &builder)
        } else {
            try JSONParser.parse(input.span, into: &builder)
        }
    } catch { return error.message }
    var printer = printer
    var output = ByteBuffer()
    printer.print(builder.root, to: &output)
    extendLifetime(builder)
    return printer.isOverLimit ? "over at \(output.count)" : output.readable.text
}

private func reprinted(_ text: String, with printer: JSONPrinter = JSONPrinter()) -> String {
    reprinted(Array(text.utf8), with: printer)
}

private func unhex(_ text: String) -> [UInt8] {
    let digits = text.compactMap(\.hexDigitValue)
    return stride(from: 0, to: digits.count, by: 2).map { UInt8(digits[$0] * 16 + digits[$0 + 1]) }
}

@Suite struct `JSON text` {
    static let valid: [(String, String)] = [
        (" { \"a\" :\t[ true,\r\nfalse , null,{},[] ] } ", #"{"a":[true,false,null,{},[]]}"#),
        (#"{"a":1,"b":2,"\u0061":3}"#, #"{"a":3,"b":2}"#),
        (#""\/\b\f\n\r\t\"\\\u0000\u001F""#, #""/\b\f\n\r\t\"\\\u0000\u001f""#),
        (#""\u00e9é\ud83d\ude00\u007f""#, "\"éé😀\u{7f}\""),
        ("[0,-0,0.0,1.0,1E2,0.10]", "[0,-0.0,0.0,1.0,100.0,0.1]"),
        ("[1e15,1e16,1e-5,1e-6,-1.5e-10]", "[1000000000000000.0,1e16,0.00001,1e-6,-1.5e-10]"),
        ("-9223372036854775808", "-9223372036854775808"),
        ("-9223372036854775809", "-9.223372036854776e18"),
        ("18446744073709551615", "18446744073709551615"),
        ("18446744073709551616", "1.8446744073709552e19"),
        ("9007199254740993.0", "9007199254740992.0"),
        ("9007199254740993.00000000000000000000001", "9007199254740994.0"),
        ("[1e23,1.7976931348623158e308]", "[1e23,1.7976931348623157e308]"),
        ("[3e-324,2e-324,-1e-99999999999999999999]", "[5e-324,0.0,-0.0]"),
    ]

    @Test(arguments: valid) func `is normalized`(text: String, expected: String) {
        #expect(reprinted(text) == expected)
    }

    static let invalid: [(String, String)] = [
        ("", "EOF while parsing a value at line 1 column 0"),
        ("[1,\n \"a", "EOF while parsing a value at line 2 column 3"),
        ("hello", "expected value at line 1 column 1"), ("NaN", "expected value"),
        ("[1,]", "expected value"), ("+1", "expected value"), (".5", "expected value"),
        ("\u{feff}1", "expected value"), ("/**/1", "expected value"),
        ("01", "trailing characters"), ("1\0", "trailing characters"), ("{}{}", "trailing"),
        ("{a:1}", "key must be"), (#"{"a":1,}"#, "key must be"), (#"{"a"}"#, "expected `:`"),
        ("[1}", "expected `,` or `]`"), ("[1.]", "invalid number"), ("[1e]", "invalid number"),
        ("1.8e308", "number out of range"), ("-1e309", "number out of range"),
        ("0e309", "number out of range"), (#""\x""#, "invalid escape"),
        (#""\ud800""#, "invalid unicode"), (#""\udc00""#, "invalid unicode"),
        (#""\ud800\u0041""#, "invalid unicode"), (#""\udc00"#, "EOF"),
    ]

    @Test(arguments: invalid) func `is refused`(text: String, reason: String) {
        #expect(reprinted(text).hasPrefix("ERR " + reason))
    }

    @Test(arguments: ["00", "1f", "80", "c080", "e08080", "eda080", "f4908080", "e282", "ff"])
    func `has no invalid bytes at any offset of a string`(hex: String) {
        for count in 0..<35 {
            let run = [UInt8](repeating: 0x61, count: count)
            #expect(reprinted([0x22] + run + unhex(hex + "22")).hasPrefix("ERR invalid"))
        }
    }

    @Test(arguments: [#"\""#, #"\\"#, #"\u001f"#, "é", " "])
    func `keeps a special character at any offset`(special: String) {
        for before in Array(0..<20) + [4070] {
            for after in 0..<20 {
                let runs = [before, after].map { String(repeating: "a", count: $0) }
                let text = "\"" + runs.joined(separator: special) + "\""
                #expect(reprinted(text) == text)
            }
        }
    }

    @Test func `keeps every double`() {
        var generator = SeededGenerator(seed: 1)
        for _ in 0..<5000 {
            let number = Double(bitPattern: generator.next())
            if number.isFinite { #expect(Double(reprinted("\(number)")) == number) }
        }
    }

    @Test func `nests 128 deep`() {
        let deepest =
            String(repeating: #"[{"a":"#, count: 64) + "1" + String(repeating: "}]", count: 64)
        #expect(reprinted(deepest) == deepest)
        #expect(reprinted("[\(deepest)]").hasPrefix("ERR recursion limit"))
    }

    @Test func `stays within a budget`() {
        func parses(_ budget: ParseBudget) -> Bool {
            let text = Array(#"{"a":"0123456789"}"#.utf8)
            var budget = budget
            var builder = JSONBuilder()
            return (try? JSONParser.parse(text.span, into: &builder, budget: &budget)) != nil
        }
        #expect(parses(ParseBudget(tokensMax: 4, bytesMax: 30)))
        #expect(!parses(ParseBudget(tokensMax: 3)))
        #expect(!parses(ParseBudget(bytesMax: 10)))
    }

    @Test func `is formatted up to its limit`() {
        let expected = #"{/>>"a":_[/>>>>1,/>>>>{}/>>],/>>"b":_"\n"/}"#
        for limit in 0...expected.count {
            let printer = JSONPrinter(
                indent: [0x3e, 0x3e], newline: [0x2f], space: [0x5f], limit: limit)
            let text = reprinted(#"{"a":[1,{}],"b":"\n"}"#, with: printer)
            #expect(limit == expected.count ? text == expected : text.hasPrefix("over"))
        }
    }

    @Test func `stops before a long indent or string`() {
        let long = String(repeating: "a", count: 1000)
        let printer = JSONPrinter(indent: Array(long.utf8), limit: 100)
        #expect(reprinted("[1]", with: printer) == "over at 2")
        #expect(reprinted("\"\(long)\"", with: printer) == "over at 1")
    }
}

@Suite struct `CBOR of RedisJSON` {
    static let valid: [(String, String)] = [
        ("a2 6161 83f4f5f6 62c3a9 a0", #"{"a":[false,true,null],"é":{}}"#),
        ("85 17 1818 190100 3a00010000 60", #"[23,24,256,-65537,""]"#),
        ("1bffffffffffffffff", "18446744073709551615"),
        ("3b7fffffffffffffff", "-9223372036854775808"),
        ("83 f93c00 fa3e99999a fb3fb999999999999a", "[1.0,0.30000001192092896,0.1]"),
        ("d840 4201ff", "[1,255]"), ("d848 4201ff", "[1,-1]"), ("d840 40", "[]"),
        ("d845 42feff", "[65534]"), ("d84d 42feff", "[-2]"),
        ("d846 44feffffff", "[4294967294]"), ("d84e 44feffffff", "[-2]"),
        ("d847 48feffffffffffffff", "[18446744073709551614]"), ("d84f 48feffffffffffffff", "[-2]"),
        ("d854 46 003e 0080 0100", "[1.5,-0.0,5.9604645e-8]"), ("d855 449a99993e", "[0.3]"),
        ("d856 489a9999999999b93f", "[0.1]"), ("da00010000 42c0bf", "[-1.5]"),
    ]

    @Test(arguments: valid) func `is read only whole`(hex: String, expected: String) {
        let bytes = unhex(hex)
        #expect(reprinted(bytes, isCBOR: true) == expected)
        #expect(reprinted(bytes + [0], isCBOR: true).hasPrefix("ERR trailing"))
        for count in bytes.indices {
            #expect(reprinted(Array(bytes.prefix(count)), isCBOR: true).hasPrefix("ERR invalid"))
        }
    }

    @Test(arguments: [
        "3b8000000000000000", "f97c00", "f97e00", "d855 440000807f", "d854 42007e", "f7", "ff",
        "1c",
        "4100", "61ff", "61c3", "a10101", "9fff", "c101", "d840 80", "d845 4100", "d841 420000",
        "7bffffffffffffffff00", "d840 5bfffffffffffffff800", "9bffffffffffffffff00",
    ])
    func `is refused`(hex: String) {
        #expect(reprinted(unhex(hex), isCBOR: true).hasPrefix("ERR"))
    }

    @Test(arguments: ["80", "d84040"]) func `nests 128 deep`(innermost: String) {
        let deepest = [UInt8](repeating: 0x81, count: 127) + unhex(innermost)
        #expect(reprinted(deepest, isCBOR: true).count == 256)
        #expect(reprinted([0x81] + deepest, isCBOR: true).hasPrefix("ERR recursion limit"))
    }
}
